//go:build unix

package doctor_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/doctor"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const (
	grantedTwice = " granted one lock to two clients"
	unchecked    = " could not be checked for a load balancer"
)

// hasProbeLock reports whether s has one of doctor's temporary mutexes.
func hasProbeLock(s *redistest.Server) bool { return len(s.Keys("lock:"+doctor.ProbePrefix+"*")) > 0 }

// divertRivals returns an address that leads to usual. While doctor holds a lock on holder, new connections go to the
// result of pick instead.
func divertRivals(t *testing.T, holder *redistest.Server, usual string, pick func() string) string {
	t.Helper()
	return redistest.NewBalancer(t, func() string {
		if hasProbeLock(holder) {
			return pick()
		}
		return usual
	}).Addr
}

// expectBalanced checks that doctor fails for the masters at urls, and blames only the given address.
func expectBalanced(t *testing.T, address string, urls ...string) (output string) {
	t.Helper()
	code, output := runDoctor(t, urls...)
	if code != doctor.ExitFailures || !strings.Contains(output, "FAILURE: "+address+grantedTwice) || strings.Count(output, grantedTwice) > 1 {
		t.Errorf("exit code %d, want a failure that names only %s:\n%s", code, address, output)
	}
	return output
}

func expectNoFailure(t *testing.T, url string) (output string) {
	t.Helper()
	code, output := runDoctor(t, url)
	if code >= doctor.ExitFailures {
		t.Errorf("exit code %d, want no failure:\n%s", code, output)
	}
	return output
}

func TestDoctor_NamesBalancedAddress(t *testing.T) {
	t.Parallel()
	for _, n := range []int{2, 3} {
		t.Run(fmt.Sprint(n, " servers"), func(t *testing.T) {
			t.Parallel()
			behind, others := redistest.Start(t, n), redistest.Start(t, 2)
			address := redistest.RoundRobin(t, behind...)
			expectBalanced(t, address, address)
			expectBalanced(t, address, others[0].Addr, address, others[1].Addr)
			if slices.ContainsFunc(slices.Concat(behind, others), hasProbeLock) {
				t.Error("doctor has left a lock behind")
			}
		})
	}
}

// A random balancer can send several clients in a row to the holder's server.
func TestDoctor_TriesEightRivals(t *testing.T) {
	t.Parallel()
	servers, rivals := redistest.Start(t, 2), 0
	address := divertRivals(t, servers[0], servers[0].Addr, func() string {
		rivals++
		if rivals < 8 {
			return servers[0].Addr
		}
		return servers[1].Addr
	})
	expectBalanced(t, address, address)
}

// brokenServers return the address of a server that fails every acquire.
var brokenServers = map[string]func(t *testing.T) string{
	"dead": func(t *testing.T) string { return "127.0.0.1:" + redistest.FreePort(t) },
	"full": func(t *testing.T) string { return redistest.Start(t, 1, "--maxmemory", "1")[0].Addr },
}

func TestDoctor_GoesOnAfterRivalFails(t *testing.T) {
	t.Parallel()
	for name, start := range brokenServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers, broken, connections := redistest.Start(t, 2), start(t), 0
			address := divertRivals(t, servers[0], servers[0].Addr, func() string {
				connections++
				if connections < 6 {
					return broken
				}
				return servers[1].Addr
			})
			expectBalanced(t, address, address)
		})
	}
}

// Apart from the check, the master is flawless. Only the first rivals fail, and the others find the lock held.
func TestDoctor_WarnsIfRivalFails(t *testing.T) {
	t.Parallel()
	for name, start := range brokenServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, broken, connections := redistest.Start(t, 1, "--appendonly", "yes")[0], start(t), 0
			address := divertRivals(t, server, server.Addr, func() string {
				connections++
				if connections < 6 {
					return broken
				}
				return server.Addr
			})
			code, output := runDoctor(t, address)
			if code != doctor.ExitWarnings || !strings.Contains(output, "warning: "+address+unchecked) || strings.Contains(output, "No problems") {
				t.Errorf("exit code %d, want a warning:\n%s", code, output)
			}
		})
	}
}

func TestDoctor_KeepsOtherFindingsOfBalancedAddress(t *testing.T) {
	t.Parallel()
	for policy, finding := range map[string]string{"allkeys-lru": " may evict keys", "noeviction": " writes no append-only file"} {
		address := redistest.RoundRobin(t, redistest.Start(t, 2, "--maxmemory-policy", policy)...)
		if output := expectBalanced(t, address, address); !strings.Contains(output, address+finding) {
			t.Errorf("want%s too:\n%s", finding, output)
		}
	}
}

func TestDoctor_AcceptsProxyForOneServer(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	if output := expectNoFailure(t, redistest.RoundRobin(t, server)); strings.Contains(output, unchecked) {
		t.Errorf("want a complete check:\n%s", output)
	}
	if hasProbeLock(server) {
		t.Error("doctor has left a lock behind")
	}
}

// Each fault occurs between the holder's acquire and that of its first rival.
func TestDoctor_BlamesNoBalancerForFault(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(t *testing.T, s *redistest.Server) (target string){
		"restart": func(_ *testing.T, s *redistest.Server) string {
			s.Reboot()
			return s.Addr
		},
		"flush": func(t *testing.T, s *redistest.Server) string {
			s.DB.FlushAll(t.Context())
			return s.Addr
		},
		"refused connection": func(t *testing.T, _ *redistest.Server) string { return "127.0.0.1:" + redistest.FreePort(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t, 1)[0]
			var occurred atomic.Bool
			output := expectNoFailure(t, divertRivals(t, server, server.Addr, func() string {
				occurred.Store(true)
				return fault(t, server)
			}))
			if !occurred.Load() {
				t.Error("no rival has connected")
			}
			if !strings.Contains(output, unchecked) {
				t.Errorf("want a warning that the check is incomplete:\n%s", output)
			}
		})
	}
}

// During a planned failover, a new client can be sent to the successor while the old master still answers.
func TestDoctor_BlamesNoBalancerForFailover(t *testing.T) {
	t.Parallel()
	t.Run("Sentinel", func(t *testing.T) {
		t.Parallel()
		masters := redistest.Start(t, 2)
		before, _ := redistest.StartSentinel(t, masters[0])
		after, _ := redistest.StartSentinel(t, masters[1])
		expectNoFailure(t, "redis+sentinel://"+divertRivals(t, masters[0], before, func() string { return after })+"?master_name=m0")
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		before, _ := redistest.StartCluster(t, 1)
		after, _ := redistest.StartCluster(t, 1)
		expectNoFailure(t, "redis+cluster://"+divertRivals(t, before[0], before[0].Addr, func() string { return after[0].Addr }))
	})
}
