package inspect

type (
	LockJSON   = lockJSON
	MasterJSON = masterJSON
)
