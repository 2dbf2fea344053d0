package manual_test

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// A service plays the jobs of the pipeline recipe as GitHub Actions or GitLab would.
type service interface {
	// play runs a job of b in dir, and returns its exit code.
	play(b *ciBuild, job, dir string) int
	// runsAlways reports whether a job runs after an earlier one has failed.
	runsAlways(job string) bool
	// stopsAtCancel reports whether even such a job is skipped after a canceled one.
	stopsAtCancel() bool
	// cleansWorkspace reports whether a job loses the files that an earlier one has left on its runner.
	cleansWorkspace() bool
}

func services(t *testing.T) map[string]service {
	t.Helper()
	blocks := page(t, "docs/recipes.md").find(t, "(?s)```yaml\n(.*?)```")
	hub, lab := new(gitHub), new(gitLab)
	must(t, yaml.Unmarshal([]byte(blocks[0]), hub))
	must(t, yaml.Unmarshal([]byte(blocks[1]), lab))
	return map[string]service{"GitHub": hub, "GitLab": lab}
}

type gitHub struct {
	Env  map[string]string
	Jobs map[string]struct {
		If           string
		Env, Outputs map[string]string
		Steps        []struct{ ID, If, Run string }
	}
}

var expression = regexp.MustCompile(`\$\{\{ \S+ }}`)

func (w *gitHub) runsAlways(job string) bool { return w.Jobs[job].If == "always()" }
func (*gitHub) stopsAtCancel() bool          { return false }
func (*gitHub) cleansWorkspace() bool        { return false }

func (w *gitHub) play(b *ciBuild, name, dir string) (code int) {
	b.stored["github.run_id"] = b.id
	expand := func(value string) string {
		return expression.ReplaceAllStringFunc(value, func(e string) string { return b.stored[strings.Fields(e)[1]] })
	}
	job, env := w.Jobs[name], []string(nil)
	for _, variables := range []map[string]string{w.Env, job.Env} {
		for key, value := range variables {
			env = append(env, key+"="+expand(value))
		}
	}
	for _, step := range job.Steps {
		if code != 0 && step.If != "always()" {
			continue
		}
		file := filepath.Join(b.t.TempDir(), "output")
		code = cmp.Or(code, b.shell(dir, step.Run, append(env, "GITHUB_OUTPUT="+file)))
		output, _ := os.ReadFile(file) // most steps have none
		key, value, _ := strings.Cut(strings.TrimSpace(string(output)), "=")
		b.stored["steps."+step.ID+".outputs."+key] = value
	}
	for key, value := range job.Outputs {
		b.stored["needs."+name+".outputs."+key] = expand(value)
	}
	return code
}

type gitLab struct {
	Stages    []string
	Variables map[string]string
	Jobs      map[string]struct {
		When, Script string
		AfterScript  string `yaml:"after_script"`
		Artifacts    struct{ Paths []string }
	} `yaml:",inline"`
}

func (p *gitLab) runsAlways(job string) bool { return p.Jobs[job].When == "always" }
func (*gitLab) stopsAtCancel() bool          { return true }
func (*gitLab) cleansWorkspace() bool        { return true }

func (p *gitLab) play(b *ciBuild, name, dir string) int {
	if name == p.Stages[0] { // a retry replaces the artifacts
		clear(b.stored)
	}
	for path, content := range b.stored {
		must(b.t, os.WriteFile(filepath.Join(dir, path), []byte(content), 0o600))
	}
	label := strings.ReplaceAll(p.Variables["BUILD"], "$CI_PIPELINE_ID", b.id)
	defer b.shell(dir, p.Jobs[name].AfterScript, []string{"BUILD=" + label})
	if code := b.shell(dir, p.Jobs[name].Script, []string{"BUILD=" + label}); code != 0 {
		return code
	}
	for _, path := range p.Jobs[name].Artifacts.Paths {
		path = strings.ReplaceAll(path, "$BUILD", label)
		content, err := os.ReadFile(filepath.Join(dir, path))
		must(b.t, err)
		b.stored[path] = string(content)
	}
	return 0
}
