// Package kubernetes_test checks deploy/kubernetes.yaml without Kubernetes.
package kubernetes_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/redquorum/locks/internal/testsupport/locktest"
)

type (
	labels   = map[string]string
	metadata struct {
		Name   string
		Labels labels
	}
	selector struct {
		MatchLabels labels `yaml:"matchLabels"`
	}
)

// manifest has the fields of the file that the tests use.
type manifest struct {
	text    string
	service struct {
		Metadata metadata
		Spec     struct {
			ClusterIP       string `yaml:"clusterIP"`
			PublishNotReady bool   `yaml:"publishNotReadyAddresses"`
			Selector        labels
		}
	}
	budget struct {
		Spec struct {
			MaxUnavailable int `yaml:"maxUnavailable"`
			Selector       selector
		}
	}
	set struct {
		Metadata metadata
		Spec     struct {
			ServiceName string `yaml:"serviceName"`
			Replicas    int
			Selector    selector
			Template    struct {
				Metadata metadata
				Spec     pod
			}
		}
	}
}

type pod struct {
	Containers []container
	Affinity   struct {
		Anti struct {
			Required []struct {
				Selector selector `yaml:"labelSelector"`
			} `yaml:"requiredDuringSchedulingIgnoredDuringExecution"`
		} `yaml:"podAntiAffinity"`
	}
}

type container struct {
	Args []string
	Env  []struct {
		Name string
		From struct {
			Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Probe struct {
		DelaySeconds int `yaml:"initialDelaySeconds"`
		Exec         struct{ Command []string }
	} `yaml:"readinessProbe"`
}

func readManifest(t *testing.T) *manifest {
	t.Helper()
	text, err := os.ReadFile("../../deploy/kubernetes.yaml")
	locktest.WantErr(t, err, nil)
	m := &manifest{text: string(text)}
	missing := map[string]any{"Service": &m.service, "PodDisruptionBudget": &m.budget, "StatefulSet": &m.set}
	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		locktest.WantErr(t, err, nil)
		var header struct{ Kind string }
		locktest.WantErr(t, document.Decode(&header), nil)
		if missing[header.Kind] == nil {
			t.Fatalf("unexpected %s", header.Kind)
		}
		locktest.WantErr(t, document.Decode(missing[header.Kind]), nil)
		delete(missing, header.Kind)
	}
	if len(missing) > 0 || len(m.pod().Containers) != 1 || len(m.redis().Env) != 1 {
		t.Fatalf("want three objects, and one container with one variable: %+v", m.set)
	}
	return m
}

func (m *manifest) pod() pod         { return m.set.Spec.Template.Spec }
func (m *manifest) redis() container { return m.pod().Containers[0] }

func (m *manifest) readinessDelay() time.Duration {
	return time.Duration(m.redis().Probe.DelaySeconds) * time.Second
}

// defaultMaxTTL measures the library's default, which is the quarantine after a majority has lost its data.
func defaultMaxTTL(t *testing.T) (maxTTL time.Duration) {
	t.Helper()
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Wipe(cl.Majority())
		masters, _ := cl.Client().Health(t.Context())
		maxTTL = masters[0].Silent
	})
	return maxTTL
}

func TestManifest_DisruptsOneVoterAtATime(t *testing.T) {
	m := readManifest(t)
	if got, want := m.readinessDelay(), 2*defaultMaxTTL(t)+5*time.Second; got != want {
		t.Errorf("the readiness delay is %v, want %v", got, want)
	}
	if m.set.Spec.Replicas != 3 || m.budget.Spec.MaxUnavailable != 1 {
		t.Errorf("%d of %d masters may be evicted, want 1 of 3", m.budget.Spec.MaxUnavailable, m.set.Spec.Replicas)
	}
	if !m.service.Spec.PublishNotReady {
		t.Error("clients cannot reach an unready master, so they cannot end its quarantine")
	}
}

func TestManifest_SelectorsMatchPods(t *testing.T) {
	m := readManifest(t)
	rules := m.pod().Affinity.Anti.Required
	if len(rules) != 1 {
		t.Fatalf("%d rules for anti-affinity, want 1", len(rules))
	}
	want := m.set.Spec.Template.Metadata.Labels
	for owner, got := range map[string]labels{
		"Service": m.service.Spec.Selector, "PodDisruptionBudget": m.budget.Spec.Selector.MatchLabels,
		"StatefulSet": m.set.Spec.Selector.MatchLabels, "anti-affinity": rules[0].Selector.MatchLabels,
	} {
		if len(got) == 0 || !maps.Equal(got, want) {
			t.Errorf("the %s selects %v, but the pods have %v", owner, got, want)
		}
	}
}

func TestManifest_HeaderNamesMastersAndSecret(t *testing.T) {
	m := readManifest(t)
	service := m.service.Metadata.Name
	if m.service.Spec.ClusterIP != "None" || m.set.Spec.ServiceName != service {
		t.Errorf("the pods get no DNS names, because %q is not their headless service", m.set.Spec.ServiceName)
	}
	var urls []string
	for i := range m.set.Spec.Replicas {
		urls = append(urls, fmt.Sprintf("redis://%s-%d.%s", m.set.Metadata.Name, i, service))
	}
	secret := m.redis().Env[0].From.Secret
	for _, want := range []string{
		"REDLOCK_NODES=" + strings.Join(urls, ",") + "\n",
		fmt.Sprintf("kubectl create secret generic %s --from-literal=%s=", secret.Name, secret.Key),
	} {
		if !strings.Contains(m.text, "#   "+want) {
			t.Errorf("the header lacks %q", want)
		}
	}
}
