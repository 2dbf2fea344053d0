package main

import "slices"

// mutants lists all mutants. Each name starts with its topic, so that -only can select a topic.
var mutants = slices.Concat(lockMutants, restartMutants, waitMutants, transportMutants)

// Directories, relative to the module root.
const (
	lua       = "internal/node/script/lua/"
	memnode   = "internal/node/memnode/"
	quorum    = "internal/quorum/"
	redisnode = "internal/node/redisnode/"
	redlock   = "redlock/"
	script    = "internal/node/script/"
	waitq     = "internal/waitq/"
)

// Detectors that several mutants share.
var (
	edgeCases      = test(memnode, "TestConformance_EdgeCases")
	batchScripts   = test(memnode, "TestBatch_MatchesGeneralScripts")
	batchTransport = test(redisnode, "TestBatch_.*")
	scriptCost     = test(redisnode, "TestScripts_CostIsIndependentOfQueueLength")
)
