package doctor

const (
	MinimalACL       = minimalACL
	LatencyThreshold = latencyThreshold
	ExitWarnings     = exitWarnings
	ExitFailures     = exitFailures
)

var ACLForPrefix = aclForPrefix
