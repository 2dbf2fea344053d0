package manual_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A lock stays held while each master in turn loses its data. To a client, a replacement is a restart without data.
func TestRestartAndReplacement_KeepLock(t *testing.T) {
	t.Parallel()
	for _, heading := range []string{"Restarts", "Replacing a master"} {
		t.Run(heading, func(t *testing.T) {
			t.Parallel()
			procedure, servers := section(t, heading), startMasters(t, 3)
			d := deployment{urls: redistest.URLs(servers)}
			holder := d.await(t, procedure)
			lease := acquire(t, holder.Mutex("job"))
			if long { // makes the first quarantine as long as it gets
				acquire(t, holder.Mutex("other", redlock.WithTTL(maxTTL())))
			}
			for _, s := range servers {
				s.Kill()
				s.Restart()
				wantHeld(t, d.await(t, procedure).Mutex("job"))
			}
			redistest.Eventually(t, "the lease is extended", func() bool { return lease.Extend(t.Context(), time.Hour) == nil })
		})
	}
}

// Each row of the table is a series of deployments. During each of them, old and new processes exclude each other.
func TestChangingMasters_KeepsMutualExclusion(t *testing.T) {
	t.Parallel()
	procedure := section(t, "Adding and removing masters")
	for _, row := range procedure.find(t, `(?m)^\| (.* → .*) \|$`) {
		goal, steps, _ := strings.Cut(row, " | ")
		t.Run(goal, func(t *testing.T) {
			t.Parallel()
			servers := startMasters(t, 4) // A to D
			deploy := func(list string) *redlock.Client {
				d := deployment{env: procedure.find(t, "`(REDLOCK_\\w+=\\w+)`")}
				for _, letter := range list {
					d.urls = append(d.urls, redistest.URLs(servers)[letter-'A'])
				}
				return d.await(t, procedure)
			}
			lists := text(steps).find(t, `([A-D]+)`)
			before := deploy(lists[0])
			if dead := regexp.MustCompile(`([A-D]) is dead`).FindStringSubmatch(goal); dead != nil {
				servers[dead[1][0]-'A'].Kill()
			}
			for i, list := range lists[1:] {
				if !majoritiesIntersect(lists[i], list) {
					t.Fatalf("%s and %s have disjoint majorities", lists[i], list)
				}
				oldName, newName := fmt.Sprint("old", i), fmt.Sprint("new", i)
				acquire(t, before.Mutex(oldName))
				after := deploy(list)
				wantHeld(t, after.Mutex(oldName))
				acquire(t, after.Mutex(newName))
				// Acquire returns at a quorum. A try that overtakes its last request could leave a split vote.
				for _, letter := range list {
					redistest.Eventually(t, "master "+string(letter)+" has the lock", func() bool {
						return len(servers[letter-'A'].Keys("*"+newName+"*")) > 0
					})
				}
				if len(list) == 1 { // for the old processes, a lock on one of two masters is a split vote
					wantRefused(t, before.Mutex(newName), redlock.ErrUndecided)
				} else {
					wantHeld(t, before.Mutex(newName))
				}
				before = after
			}
		})
	}
}

// majoritiesIntersect reports whether any two majorities of two lists of masters share a master.
func majoritiesIntersect(a, b string) bool {
	shared := slices.DeleteFunc([]rune(a), func(master rune) bool { return !strings.ContainsRune(b, master) })
	return len(shared) > (len(a)-1)/2+(len(b)-1)/2
}

// A minimum hold beyond WithMaxTTL does not survive the restart of a single master, but the lease is still waited out.
func TestOneMaster_RestartLosesOnlyLongMinHold(t *testing.T) {
	t.Parallel()
	server := startMasters(t, 1)[0]
	d := deployment{urls: []string{"redis://" + server.Addr}}
	holder, minHold := d.open(t), redlock.WithMinHold(time.Hour)
	must(t, acquire(t, holder.Mutex("finished", minHold)).Release(t.Context()))
	wantHeld(t, holder.Mutex("finished"))
	shortLived := d.open(t, redlock.WithTTL(maxTTL()), redlock.WithNodeTimeout(time.Second))
	running := acquire(t, shortLived.Mutex("running", minHold))
	server.Kill()
	server.Restart()

	acquire(t, d.open(t).Mutex("finished"))
	if left := running.Validity(); left > 0 {
		t.Errorf("the master grants locks, but a lease that it has lost is valid for %v", left)
	}
}

func TestChangingMasters_CheckRejectsLargeStep(t *testing.T) {
	t.Parallel()
	procedure, urls := section(t, "Adding and removing masters"), redistest.URLs(startMasters(t, 3))
	service := deployment{urls: urls[:1]}.open(t, redlock.WithLabel("web-1"))
	acquire(t, service.Mutex("job"))
	must(t, service.Close()) // its card is stored by now
	stop := procedure.find(t, "(?s)`redlock doctor`.*?`(.*?)`")[0]
	if code, out := (deployment{urls: urls}).try(t, procedure.commands(t)[1]); code != 2 || !text(out).has(`"web-1" `+stop) {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestLengthenedQuarantine_EndsSafely(t *testing.T) {
	t.Parallel()
	procedure, server := section(t, "Ending a lengthened quarantine"), startMasters(t, 1)[0]
	d := deployment{urls: []string{"redis://" + server.Addr}, env: []string{"REDLOCK_RESTART_GUARD=on"}}
	service := d.open(t, redlock.WithTTL(maxTTL()), redlock.WithNodeTimeout(time.Second))
	lease := acquire(t, service.Mutex("job"))
	must(t, server.DB.FlushAll(t.Context()).Err())
	reporting := d.open(t, redlock.WithMaxTTL(time.Hour))
	redistest.Eventually(t, "doctor points to the procedure", func() bool {
		_, _ = reporting.Health(t.Context())
		_, out := d.try(t, "redlock doctor")
		return strings.Contains(string(out), "operations.md#ending-a-lengthened-quarantine")
	})

	must(t, reporting.Close())
	d.run(t, strings.Replace(procedure.find(t, `(redis-cli .*)`)[0], "redis-cli", "redis-cli -u "+d.urls[0], 1))
	_, err := d.await(t, procedure).Mutex("job").TryAcquire(t.Context())
	must(t, err)
	if left := lease.Validity(); left > 0 {
		t.Errorf("the master grants locks, but a lease that it has lost is valid for %v", left)
	}
}

// A client has used its long TTL, so every master would pass the quarantine on to the next that restarts.
func TestLengthenedQuarantine_EndsOnSeveralMasters(t *testing.T) {
	t.Parallel()
	for _, masters := range []int{2, 3, 5} {
		t.Run(fmt.Sprint(masters), func(t *testing.T) {
			t.Parallel()
			procedure, servers := section(t, "Ending a lengthened quarantine"), startMasters(t, masters)
			d := deployment{urls: redistest.URLs(servers), env: []string{"REDLOCK_RESTART_GUARD=on"}}
			must(t, d.await(t, procedure).Close())
			reporting := d.open(t, redlock.WithMaxTTL(time.Hour))
			must(t, acquire(t, reporting.Mutex("report")).Release(t.Context()))
			servers[0].Kill()
			servers[0].Restart()
			redistest.Eventually(t, "doctor points to the procedure", func() bool {
				_, _ = reporting.Health(t.Context())
				_, out := d.try(t, "redlock doctor")
				return strings.Contains(string(out), "operations.md#ending-a-lengthened-quarantine")
			})

			must(t, reporting.Close())
			command := procedure.find(t, `(redis-cli .*)`)[0]
			for _, url := range d.urls {
				d.run(t, strings.Replace(command, "redis-cli", "redis-cli -u "+url, 1))
			}
			acquire(t, d.await(t, procedure).Mutex("report"))
			servers[1].Kill()
			servers[1].Restart()
			wantHeld(t, d.await(t, procedure).Mutex("report"))
		})
	}
}
