package docs_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// readmeOptions are those of the README's client for one Redis.
var readmeOptions = []redlock.ClientOption{
	redlock.WithKeyPrefix(""),
	redlock.WithTTL(8 * time.Second),
	redlock.WithWait(15 * time.Second),
}

// eachClient calls f in a bubble with each client that the README shows.
func eachClient(t *testing.T, f func(t *testing.T, fake *fakelock.Fake)) {
	t.Helper()
	for name, options := range map[string][]fakelock.Option{
		"three masters": nil,
		"one Redis":     {fakelock.WithNodes(1), fakelock.WithClientOptions(readmeOptions...)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, fakelock.New(t, options...)) })
		})
	}
}

// eachFleet calls f in a bubble for each client that the README shows. Each call of newProcess returns another such client.
func eachFleet(t *testing.T, f func(t *testing.T, newProcess func() *locktest.Client)) {
	t.Helper()
	for masters, options := range map[int][]redlock.ClientOption{3: nil, 1: readmeOptions} {
		t.Run(fmt.Sprint(masters, " masters"), func(t *testing.T) {
			locktest.RunWithDefaultMaxTTL(t, masters, func(t *testing.T, cl *locktest.Cluster) {
				f(t, func() *locktest.Client { return cl.Client(options...) })
			})
		})
	}
}

func stopMasters(fake *fakelock.Fake) {
	for i := range fake.Client().Nodes() {
		fake.Node(i).Stop()
	}
}

func TestReadme_OptionsAreTested(t *testing.T) {
	options := func(path string) (found []string) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, option := range regexp.MustCompile(`(?m)^\tredlock\.With.*`).FindAllString(string(text), -1) {
			found = append(found, goTokens(option))
		}
		return found
	}
	if shown, tested := options("../README.md"), options("clients_test.go"); !slices.Equal(shown, tested) {
		t.Errorf("the README shows %q, but readmeOptions has %q", shown, tested)
	}
}
