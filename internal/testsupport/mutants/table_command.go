package main

const (
	cli     = "cmd/redlock/internal/cli/"
	cliRoot = "cmd/redlock/internal/root/"
	cliRun  = "cmd/redlock/internal/run/"
)

// commandMutants cover the command line, the checks of redlock doctor, and redlock run.
var commandMutants = []mutant{
	{"usage: a stray argument shows its password", cli + "flags.go",
		"Redact(args[0])", "args[0]",
		test(cli, "TestUsage_HidesPasswordOfMisplacedURL")},
	{"usage: an unknown command shows its password", cliRoot + "root.go",
		"cli.Redact(args[0])", "args[0]",
		test(cli, "TestUsage_HidesPasswordOfMisplacedURL")},
	{"usage: a flag's error shows a password", cliRoot + "root.go",
		"value = cli.Redact(value)", "",
		test(cli, "TestUsage_HidesPasswordOfMisplacedURL")},
	{"usage: a leading zero makes a number octal", cli + "flags.go",
		"strconv.Atoi(text)", "strconv.ParseInt(text, 0, 0)",
		test(cliRun, "TestRun_ReadsNumbersAsDecimal")},

	{"balancer: doctor does not report it", doctor + "finding.go",
		"checkBalancers, ", "",
		test(doctor, "TestDoctor_NamesBalancedAddress")},
	{"balancer: doctor blames the first master", doctor + "balancers.go",
		"s.Nodes[i].Node", "s.Nodes[i*0].Node",
		test(doctor, "TestDoctor_NamesBalancedAddress")},
	{"balancer: only one rival asks for the lock", doctor + "balancers.go",
		"for range rivalCount {", "for range 1 {",
		test(doctor, "TestDoctor_TriesEightRivals")},
	{"balancer: a rival leaves its lock behind", doctor + "balancers.go",
		"_, err = rival.Mutex(name).TryAcquire(ctx)", "l, err := rival.Mutex(name).TryAcquire(ctx); _, _ = l.Detach(ctx)",
		test(doctor, "TestDoctor_NamesBalancedAddress")},
	{"balancer: it hides the master's other findings", doctor + "masters.go",
		"failed := make([]bool, len(s.Nodes))", "failed := append(slices.Clone(s.balanced), make([]bool, len(s.Nodes))...)",
		test(doctor, "TestDoctor_KeepsOtherFindingsOfBalancedAddress")},
	{"balancer: a refusal counts as a grant", doctor + "balancers.go",
		"\t}\n\treturn false\n}", "\t}\n\treturn true\n}",
		test(doctor, "TestDoctor_AcceptsProxyForOneServer")},
	{"balancer: a rival's error counts as a grant", doctor + "balancers.go",
		"err == nil && lease.Verify", "lease.Verify",
		test(doctor, "TestDoctor_BlamesNoBalancerForFault")},
	{"balancer: a lost lock raises a false alarm", doctor + "balancers.go",
		" && lease.Verify(ctx) == nil", "",
		test(doctor, "TestDoctor_BlamesNoBalancerForFault")},
	{"balancer: a Sentinel failover raises a false alarm", doctor + "survey.go",
		"Endpoints[i].Server != nil", "Endpoints[i].Cluster == nil",
		test(doctor, "TestDoctor_BlamesNoBalancerForFailover")},
	{"balancer: a cluster failover raises a false alarm", doctor + "survey.go",
		"Endpoints[i].Server != nil", "Endpoints[i].Sentinel == nil",
		test(doctor, "TestDoctor_BlamesNoBalancerForFailover")},

	{"guardian: its failure is reported before the command starts", supervise + "child.go",
		"c.sessions.track()",
		`if guardianErr != nil { j.Warn(errors.New("would survive if redlock is killed")); guardianErr = nil }; c.sessions.track()`,
		test(supervise, "TestGuardian_FailureIsReportedAfterCommandStarts")},
	{"guardian: its failure is not reported", supervise + "child.go",
		"if guardianErr != nil {", "if false {",
		test(supervise, "TestGuardian_FailureIsReportedAfterCommandStarts")},
}
