package manual_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// configCommand matches the commands for a server in the command's output and in the manual.
const configCommand = `(CONFIG (?:SET [\w-]+ \w+|REWRITE))`

func runOn(t *testing.T, s *redistest.Server, command string) {
	t.Helper()
	deployment{}.run(t, "redis-cli -u redis://"+s.Addr+" "+command+" | grep -x OK")
}

func addToFile(s *redistest.Server, line string) {
	s.EditConfig(func(file string) string { return file + line + "\n" })
}

// follow runs the CONFIG commands of advice on s, and waits as the manual says. It returns the setting for the startup
// configuration.
func follow(t *testing.T, s *redistest.Server, advice text) (setting string) {
	t.Helper()
	for _, command := range advice.find(t, configCommand) {
		runOn(t, s, command)
	}
	fields := section(t, "Turning persistence on").find(t, "`(aof_.*?)`")
	redistest.Eventually(t, "the append-only file is written", func() bool {
		info := s.DB.Info(t.Context(), "persistence").Val()
		return !slices.ContainsFunc(fields, func(field string) bool { return !strings.Contains(info, field) })
	})
	return advice.find(t, `(?s)CONFIG SET ([\w-]+ \w+).*configuration`)[0]
}

// buildModule returns the path of a module. The official image of Redis 8 passes its modules as arguments.
func buildModule(t *testing.T) string {
	t.Helper()
	redistest.Tool(t, "cc")
	module := filepath.Join(t.TempDir(), "empty.so")
	if out, err := exec.Command("cc", "-shared", "-fPIC", "-o", module, "testdata/module.c").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return module
}

func TestPersistenceAdvice_KeepsLongLockThroughRestart(t *testing.T) {
	t.Parallel()
	module := buildModule(t)
	for name, startup := range map[string]struct {
		hasFile bool
		args    []string
	}{
		"file":               {true, nil},
		"arguments":          {false, []string{"--appendonly", "no"}},
		"file and arguments": {true, []string{"--appendonly", "no"}},
		"file and module":    {true, []string{"--loadmodule", module}},
	} {
		for source, command := range map[string]string{
			"warning": "redlock doctor --restart-guard off",
			"note":    "redlock doctor --restart-guard on",
			"lock":    "redlock lock --for 1h staging",
			"manual":  "",
		} {
			t.Run(name+"/"+source, func(t *testing.T) {
				t.Parallel()
				var s *redistest.Server
				if startup.hasFile {
					s = redistest.StartConfigured(t, "appendonly no", startup.args...)
				} else {
					s = redistest.Start(t, 1, append([]string{"--dir", t.TempDir()}, startup.args...)...)[0]
				}
				d, advice := deployment{urls: []string{"redis://" + s.Addr}}, section(t, "Turning persistence on")
				if command != "" {
					_, out := d.try(t, command)
					advice = text(out)
				}
				d.run(t, "redlock run --min-hold 1h job -- true")
				if setting := follow(t, s, advice); slices.Contains(startup.args, "--appendonly") {
					s.Reboot(strings.Fields("--" + setting)...)
				} else {
					addToFile(s, setting)
					s.Reboot()
				}
				if code, out := d.try(t, "redlock run --wait 0 job -- true"); code != exitHeld {
					t.Errorf("exit code %d, want that of a held lock:\n%s", code, out)
				}
			})
		}
	}
}

func TestReplicaAdvice_SurvivesRestart(t *testing.T) {
	t.Parallel()
	s := redistest.StartConfigured(t, "appendonly yes", "--loadmodule", buildModule(t))
	redistest.StartConfigured(t, "replicaof "+strings.Replace(s.Addr, ":", " ", 1))
	s.AwaitReplication(t, "connected_slaves:1")
	_, out := deployment{urls: []string{"redis://" + s.Addr}}.try(t, "redlock doctor")
	addToFile(s, follow(t, s, text(out)))
	s.Reboot()
	const setting = "min-replicas-to-write"
	if got := s.DB.ConfigGet(t.Context(), setting).Val()[setting]; got != "1" {
		t.Errorf("%s is %q after this advice:\n%s", setting, got, out)
	}
}

// The edits are those of docs/upgrading.md.
func TestUpgrading_RepairsRewrittenConfiguration(t *testing.T) {
	t.Parallel()
	module := buildModule(t)
	for name, edit := range map[string]struct{ pattern, replacement, valid string }{
		"user unchanged":    {`^$`, "", "old"},
		"user deleted":      {`user default .*\n`, "", "new"},
		"password replaced": {`(user default .*)#\w+`, "$1>new", "new"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := redistest.StartConfigured(t, "", "--loadmodule", module, "--requirepass", "old")
			login := func(password string) *redis.Client {
				client := redis.NewClient(&redis.Options{Addr: s.Addr, Password: password})
				t.Cleanup(func() { _ = client.Close() })
				return client
			}
			must(t, login("old").ConfigRewrite(t.Context()).Err())
			s.EditConfig(func(file string) string {
				file = regexp.MustCompile(`loadmodule .*\n`).ReplaceAllString(file, "")
				return regexp.MustCompile(edit.pattern).ReplaceAllString(file, edit.replacement)
			})
			s.Reboot("--requirepass", "new")
			for _, password := range []string{"old", "new"} {
				if err := login(password).ClientID(t.Context()).Err(); (err == nil) != (password == edit.valid) {
					t.Errorf("the %s password gives %v, but only the %s one should work", password, err, edit.valid)
				}
			}
		})
	}
}
