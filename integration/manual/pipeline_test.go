package manual_test

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Exit codes.
const (
	exitHeld     = 75
	exitNotHeld  = 124
	exitBySignal = -1
)

// ciBuild is one run of the pipeline recipe.
type ciBuild struct {
	deployment

	t        *testing.T
	service  service
	masters  []*redistest.Server
	id       string
	stored   map[string]string // outputs or artifacts
	printed  string            // by all steps
	canceled bool              // a signal has ended the last job

	lockDir      string // the workspace of the runner for the first job, which builds share
	deploy       string // replaces ./deploy.sh
	cancelWaiter bool   // the lock step waits, and is canceled
}

// shell runs one step, and returns its exit code.
func (b *ciBuild) shell(dir, script string, env []string) int {
	cancel := b.cancelWaiter && strings.Contains(script, "--wait 0")
	if cancel {
		script = strings.ReplaceAll(script, "--wait 0", "--wait 30m")
	}
	var output redistest.Log
	cmd := b.command(b.t, "set -e\n"+strings.ReplaceAll(script, "./deploy.sh", b.deploy))
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, slices.Concat(cmd.Env, env), &output, &output
	cmd.WaitDelay = nodeTimeout // a waiter that survives its shell keeps the output open
	must(b.t, cmd.Start())
	if cancel {
		redistest.Eventually(b.t, "the step waits", func() bool { return len(b.masters[0].Keys("*:line")) > 0 })
		must(b.t, cmd.Process.Signal(syscall.SIGTERM)) // only the shell gets it
	}
	_ = cmd.Wait()
	b.t.Logf("%s\n%s", script, &output)
	b.printed += output.String()
	return cmd.ProcessState.ExitCode()
}

// job runs a job, and checks its exit code. Each job after the first gets a new runner.
func (b *ciBuild) job(name string, want int) {
	b.t.Helper()
	dir := b.t.TempDir()
	if name == "lock" && !b.service.cleansWorkspace() {
		dir = b.lockDir
	}
	if code := b.service.play(b, name, dir); code != want {
		b.t.Fatalf("build %s, job %s: exit code %d, want %d", b.id, name, code, want)
	}
	b.canceled = want == exitBySignal
}

// finish runs the job unlock or, if the service skips it, the manual's remedy.
func (b *ciBuild) finish() {
	b.t.Helper()
	if !b.canceled || !b.service.stopsAtCancel() {
		b.job("unlock", 0)
		return
	}
	release := page(b.t, "docs/recipes.md").find(b.t, "`(redlock release [^`\n]*staging)`")[0]
	_, question := b.try(b.t, release) // without a terminal, it only names the holder
	if strings.HasPrefix(string(question), "shop-"+b.id+" holds") {
		b.run(b.t, release+" --yes")
	}
}

// Each scenario begins when b has the lock, and is followed by b.finish.
var pipelineScenarios = map[string]func(b, rival *ciBuild){
	"success": func(b, _ *ciBuild) {
		b.job("deploy", 0)
		if b.printed != "" {
			b.t.Errorf("a healthy build prints:\n%s", b.printed)
		}
	},
	"failed job": func(b, _ *ciBuild) {
		b.deploy = "false"
		b.job("deploy", 1)
	},
	"canceled job": func(b, rival *ciBuild) {
		b.deploy = "kill -TERM $$"
		b.job("deploy", exitBySignal)
		rival.job("lock", exitHeld)
	},
	"failed lock": func(b, rival *ciBuild) {
		rival.job("lock", exitHeld)
		rival.job("unlock", 0)
		b.job("deploy", 0)
	},
	"canceled lock": func(b, rival *ciBuild) {
		rival.cancelWaiter = true
		rival.job("lock", exitBySignal)
		rival.cancelWaiter = false
		rival.finish()
		b.job("deploy", 0)
		for _, s := range b.masters {
			redistest.Eventually(b.t, "nobody waits", func() bool { return len(s.Keys("*:line")) == 0 })
		}
	},
	"repeated lock": func(b, _ *ciBuild) {
		if b.service.cleansWorkspace() { // the handle is lost, and the remedy is a new pipeline
			b.job("lock", exitHeld)
			b.finish()
			b.id = "18"
		}
		b.job("lock", 0)
		b.job("deploy", 0)
	},
	"repeated lock on another runner, which loses the handle": func(b, _ *ciBuild) {
		b.lockDir = b.t.TempDir()
		b.job("lock", exitHeld)
	},
	"jobs run again after the unlock": func(b, rival *ciBuild) {
		b.job("unlock", 0)
		rival.job("lock", 0)
		b.job("deploy", exitNotHeld)
		b.job("unlock", exitNotHeld)
		rival.job("unlock", 0)
		b.job("lock", 0)
		b.job("deploy", 0)
	},
	"a second attempt loses its handle": func(b, _ *ciBuild) {
		b.job("unlock", 0)
		b.run(b.t, "redlock lock --for 1h --label shop-"+b.id+" staging")
		b.job("unlock", exitNotHeld)
		b.job("lock", 0)
	},
	"rollout without a client": func(b, _ *ciBuild) {
		for _, s := range b.masters {
			s.Reboot()
		}
		b.job("deploy", 0)
		b.run(b.t, "redlock doctor --wait 3m")
	},
}

func TestPipeline_Recipe(t *testing.T) {
	t.Parallel()
	redistest.Tool(t, "jq")
	for serviceName, service := range services(t) {
		if service.runsAlways("deploy") || !service.runsAlways("unlock") {
			t.Errorf("%s: only the job unlock must run after a failure", serviceName)
		}
		for name, scenario := range pipelineScenarios {
			t.Run(serviceName+"/"+name, func(t *testing.T) {
				t.Parallel()
				b := ciBuild{t: t, service: service, id: "17", stored: map[string]string{}, lockDir: t.TempDir(), deploy: "true"}
				for range 3 {
					b.masters = append(b.masters, redistest.StartConfigured(t, "appendonly yes\nappendfsync no"))
				}
				b.urls, b.env = redistest.URLs(b.masters), []string{"REDLOCK_MAX_TTL=" + maxTTL().String()}
				rival := b
				rival.id, rival.stored = "170", map[string]string{}

				b.job("lock", 0)
				scenario(&b, &rival)
				b.finish()
				rival.job("lock", 0)
			})
		}
	}
}

func TestPipeline_ReadmeTask(t *testing.T) {
	t.Parallel()
	script := page(t, "README.md").find(t, "(?s)```sh\n(redlock lock .*?)```")[0]
	d := deployment{urls: redistest.URLs(startMasters(t, 3))}
	if code, out := d.try(t, "set -e\n"+script+"redlock run --wait 0 staging -- echo free"); code != 0 || string(out) != "free\n" {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}
