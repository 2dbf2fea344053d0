package doctor

const (
	MinimalACL       = minimalACL
	LatencyThreshold = latencyThreshold
	ExitWarnings     = int(warning)
	ExitFailures     = int(failure)
)

var ACLForPrefix = aclForPrefix
