package redlock_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

const verifyEachHost = "&verify_each_host=true"

// tlsServer has the TLS port and the configuration of a server with its own certificate.
type tlsServer struct{ port, config string }

// ownCertificates prepares one server for each list of hosts, and returns a file that trusts them all.
func ownCertificates(t *testing.T, hostLists ...string) (servers []tlsServer, ca string) {
	t.Helper()
	ca = filepath.Join(t.TempDir(), "ca.pem")
	var trusted []byte
	for _, hosts := range hostLists {
		cert, key := redistest.CertificateFor(t, strings.Fields(hosts)...)
		text, err := os.ReadFile(cert)
		locktest.WantErr(t, err, nil)
		trusted = append(trusted, text...)
		port := redistest.FreePort(t)
		servers = append(servers, tlsServer{port, fmt.Sprintf(
			"tls-port %s\ntls-cert-file %q\ntls-key-file %q\ntls-ca-cert-file %q\ntls-auth-clients no\ntls-replication yes\n",
			port, cert, key, ca)})
	}
	locktest.WantErr(t, os.WriteFile(ca, trusted, 0o600), nil)
	return servers, ca
}

func openTLS(t *testing.T, url, ca string) *redlock.Client {
	t.Helper()
	c, err := bridge.Redlock.Open(&env.Settings{URLs: []string{url}, CA: ca, Prefix: "lock"}, redlock.WithTTL(time.Hour),
		redlock.WithWait(time.Minute), redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	locktest.WantErr(t, err, nil)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// wantBadCertificate checks that a certificate is refused, and whether the error suggests verify_each_host.
func wantBadCertificate(t *testing.T, c *redlock.Client, suggestsParameter bool) {
	t.Helper()
	_, err := c.Mutex("refused").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum)
	if !strings.Contains(err.Error(), "x509") || strings.Contains(err.Error(), "verify_each_host") != suggestsParameter {
		t.Errorf("got %v, want an error about the certificate; with the parameter's name: %t", err, suggestsParameter)
	}
}

// testTLSFailover checks a URL whose host is in the certificate of neither the master nor its replica.
func testTLSFailover(t *testing.T, url, ca string, replica *redistest.Server, isReplicaValid bool, failOver func()) {
	t.Helper()
	wantBadCertificate(t, openTLS(t, url, ca), true)
	otherCA, _ := redistest.Certificate(t)
	wantBadCertificate(t, openTLS(t, url+verifyEachHost, otherCA), false)

	c := openTLS(t, url+verifyEachHost, ca)
	lease := locktest.Acquire(t, c.Mutex("job"))
	redistest.Eventually(t, "the replica has the lock", func() bool { return len(replica.Keys("lock:job")) > 0 })
	failOver()
	if !isReplicaValid {
		wantBadCertificate(t, openTLS(t, url, ca), true)
		wantBadCertificate(t, openTLS(t, url+verifyEachHost, ca), false)
		return
	}
	locktest.Acquire(t, c.Mutex("next"))
	locktest.Release(t, lease)
	if left := replica.Keys("lock:*"); len(left) != 1 || left[0] != "lock:next" {
		t.Errorf("the new master has the locks %q", left)
	}
}

// replicaHosts says for which hosts the certificate of a replica is valid.
var replicaHosts = map[string]bool{"127.0.0.1": true, "other.test": false}

func TestVerifyEachHost_SentinelFailover(t *testing.T) {
	t.Parallel()
	for host, isValid := range replicaHosts {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			tls, ca := ownCertificates(t, "localhost", "127.0.0.1", host)
			master := redistest.StartConfigured(t, tls[1].config+"repl-diskless-sync-delay 0")
			replica := redistest.StartConfigured(t, tls[2].config+"replicaof 127.0.0.1 "+tls[1].port)
			replica.AwaitReplication(t, "master_link_status:up")
			sentinel := redistest.StartConfigured(t, tls[0].config+"sentinel monitor m 127.0.0.1 "+tls[1].port+" 1", "--sentinel")
			testTLSFailover(t, "rediss+sentinel://localhost:"+tls[0].port+"?master_name=m", ca, replica, isValid, func() {
				ctx := t.Context()
				redistest.Eventually(t, "the failover starts", func() bool { return sentinel.DB.Do(ctx, "sentinel", "failover", "m").Err() == nil })
				redistest.Eventually(t, "the Sentinel names the replica", func() bool {
					return strings.Contains(sentinel.DB.Do(ctx, "sentinel", "get-master-addr-by-name", "m").String(), tls[2].port)
				})
				master.Kill()
			})
		})
	}
}

func TestVerifyEachHost_ClusterFailover(t *testing.T) {
	t.Parallel()
	for host, isValid := range replicaHosts {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			tls, ca := ownCertificates(t, "localhost 127.0.0.1", "127.0.0.1", host)
			var members []*redistest.Server
			for i, s := range tls {
				members = append(members, redistest.StartConfigured(t, s.config+
					"cluster-enabled yes\ntls-cluster yes\ncluster-announce-ip 127.0.0.1\nrepl-diskless-sync-delay 0"))
				for _, earlier := range tls[:i] {
					locktest.WantErr(t, members[i].DB.ClusterMeet(t.Context(), "127.0.0.1", earlier.port).Err(), nil)
				}
			}
			master, replica := members[1], members[2] // the first is only the seed
			awaitOwner := func(owner *redistest.Server) {
				for _, s := range members {
					redistest.Eventually(t, s.Addr+" knows the owner of the slots", func() bool {
						slots := s.DB.ClusterSlots(t.Context()).Val() //nolint:staticcheck // clients use it too
						return len(slots) == 1 && slots[0].Nodes[0].ID == owner.DB.ClusterMyID(t.Context()).Val() &&
							strings.Contains(s.DB.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
					})
				}
			}
			locktest.WantErr(t, master.DB.ClusterAddSlotsRange(t.Context(), 0, 16383).Err(), nil)
			awaitOwner(master)
			redistest.Replicate(t, master, replica)
			testTLSFailover(t, "rediss+cluster://localhost:"+tls[0].port+"?", ca, replica, isValid, func() {
				redistest.Promote(t, master, replica)
				awaitOwner(replica)
			})
		})
	}
}
