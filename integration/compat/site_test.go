//go:build compat

package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// prelude defines "call KINDS NAME OPERATION...", which performs the operations through the library, on each kind of
// lock in turn. It shows the library's log only after a failure.
const prelude = `call() {
	kinds=$1 name=$2
	shift 2
	log=$(for kind in $kinds; do
		for operation; do printf '%s %s %s\n' "$operation" "$kind" "$name"; done;
	done | worker 2>&1 >/dev/null) || { echo "$log" >&2; return 1; }
}
`

// version is the command and the worker of one source tree.
type version struct {
	name string
	bin  string // the directory of both programs
}

func buildVersion(t *testing.T, tree string) version {
	t.Helper()
	buildWorker(t, tree)
	v := version{name: filepath.Base(tree), bin: filepath.Dir(build(t, tree, "redlock", "./cmd/redlock"))}
	if tree == currentTree {
		v.name = "current"
	}
	return v
}

// site is a set of masters, and a working directory for the scripts that use them.
type site struct {
	t       *testing.T
	setup   setup
	masters []*redistest.Server
	dir     string
}

func newSite(t *testing.T, s setup) *site {
	t.Helper()
	return &site{t: t, setup: s, masters: redistest.Start(t, s.masters, s.serverArgs...), dir: t.TempDir()}
}

// restart restarts the first master without its data.
func (d *site) restart() {
	d.masters[0].Kill()
	d.masters[0].Restart()
	d.masters[0].WaitUp()
}

// failOver replaces the first master with a replica.
func (d *site) failOver() {
	ctx, old := d.t.Context(), d.masters[0]
	must(d.t, old.DB.ConfigSet(ctx, "repl-diskless-sync-delay", "0").Err())
	host, port, _ := net.SplitHostPort(old.Addr)
	replica := redistest.Start(d.t, 1, slices.Concat(d.setup.serverArgs, []string{"--replicaof", host, port})...)[0]
	redistest.Eventually(d.t, "the replica has the data", func() bool {
		return strings.Contains(replica.DB.Info(ctx, "replication").Val(), "master_link_status:up")
	})
	must(d.t, replica.DB.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	old.Kill()
	d.masters[0] = replica
}

// balance puts all masters behind one address, $BALANCED.
func (d *site) balance() { d.setup.env += " BALANCED=" + redistest.RoundRobin(d.t, d.masters...) }

// run runs a script with the programs of v.
func (d *site) run(v version, s script) outcome {
	if s.after != nil {
		s.after(d)
	}
	for tries := 1; ; tries++ {
		o := d.shell(v, s.text)
		if !strings.Contains(o.stdout, "takes 100ms or more") || tries == 20 { // doctor's warning on a busy machine
			return o
		}
	}
}

func (d *site) shell(v version, text string) outcome {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, "sh", "-c", prelude+text)
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = d.environment(v), d.dir, &stdout, &stderr, 10*time.Second
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must(d.t, err)
	}
	return outcome{v.name, cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

func (d *site) environment(v version) []string {
	env := append(strings.Fields(d.setup.env),
		"PATH="+v.bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"REDLOCK_NODES="+strings.Join(redistest.URLs(d.masters), ","),
		"REDLOCK_NODE_TIMEOUT=3s", // tolerates a busy machine
	)
	for i, m := range d.masters {
		env = append(env, fmt.Sprintf("%c=%s", 'A'+i, m.Addr))
	}
	return env
}

// outcome is what a script has done with one version.
type outcome struct {
	version        string
	code           int
	stdout, stderr string
}

func (o outcome) String() string {
	return fmt.Sprintf("%s: exit code %d, stdout %.1000q, stderr %.1000q", o.version, o.code, o.stdout, o.stderr)
}

// jsonKeys returns the sorted paths of the keys in a JSON document, or nil for other text.
func jsonKeys(text string) (paths []string) {
	var visit func(path string, value any)
	visit = func(path string, value any) {
		switch value := value.(type) {
		case []any:
			for _, element := range value {
				visit(path, element)
			}
		case map[string]any:
			for key, field := range value {
				paths = append(paths, path+"."+key)
				visit(path+"."+key, field)
			}
		}
	}
	var document any
	if json.Unmarshal([]byte(text), &document) == nil {
		visit("", document)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
