package redisguard_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing/redisguard"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Each kind of client has its own retry loop.
func TestEval_RunsOnceIfReplyIsLost(t *testing.T) {
	t.Parallel()
	servers, _ := redistest.StartCluster(t, 1)
	addr, dialLossy := servers[0].Addr, redistest.LossyDialer("INCR")
	for name, rdb := range map[string]redis.UniversalClient{
		"client":  redis.NewClient(&redis.Options{Addr: addr, Dialer: dialLossy}),
		"cluster": redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, Dialer: dialLossy}),
		"ring":    redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"only": addr}, Dialer: dialLossy}),
	} {
		t.Run(name, func(t *testing.T) {
			defer rdb.Close()
			servers[0].DB.Del(t.Context(), counter)
			if err := increment(t, redisguard.New(rdb), 34, "a"); !errors.Is(err, io.EOF) {
				t.Errorf("got %v, want EOF", err)
			}
			wantCount(t, servers[0].DB, 1)
		})
	}
}

// go-redis notices that a TLS connection was closed only when a command fails on it.
func TestEval_ReplacesClosedTLSConnection(t *testing.T) {
	t.Parallel()
	server, addr, certFile, keyFile := redistest.StartTLS(t)
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(cert.Leaf)
	rdb := redis.NewClient(&redis.Options{Addr: addr, TLSConfig: config})
	defer rdb.Close()
	for range 2 {
		if err := increment(t, redisguard.New(rdb), 34, "a"); err != nil {
			t.Fatal(err)
		}
		if err := server.DB.ClientKillByFilter(t.Context(), "TYPE", "normal").Err(); err != nil {
			t.Fatal(err)
		}
	}
	wantCount(t, server.DB, 2)
}

// A current and a stale holder keep writing. Any call may fail meanwhile, but writing must resume after each change.
func TestEval_SurvivesFailoverAndMigration(t *testing.T) {
	t.Parallel()
	shards, rdb := redistest.StartCluster(t, 1, "--repl-diskless-sync-delay", "0")
	replica := redistest.JoinCluster(t, shards)
	redistest.Replicate(t, shards[0], replica)
	guard, names, keys := redisguard.New(rdb), []string{"b"}, []string{"{b}:runs"}
	if err := guard.Check(t.Context(), "b", 34); err != nil {
		t.Fatal(err)
	}

	const script = `redis.call('HINCRBY', KEYS[1], ARGV[1], 1)`
	var (
		writer    sync.WaitGroup
		succeeded []string
		progress  atomic.Int64
	)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = guard.Eval(ctx, names, 33, script, keys, "stale")
			if _, err := guard.Eval(ctx, names, 34, script, keys, i); err == nil {
				succeeded = append(succeeded, strconv.Itoa(i))
				progress.Add(1)
			}
		}
	})
	awaitWrites := func() {
		goal := progress.Load() + 10
		redistest.Eventually(t, "writes succeed", func() bool { return progress.Load() >= goal })
	}
	awaitWrites()
	redistest.Promote(t, shards[0], replica)
	awaitWrites()
	redistest.MoveSlot(t, "b", replica, redistest.JoinCluster(t, []*redistest.Server{replica, shards[0]}))
	awaitWrites()
	stop()
	writer.Wait()

	runs := rdb.HGetAll(t.Context(), keys[0]).Val()
	for call, n := range runs {
		if call == "stale" || n != "1" {
			t.Errorf("the call %q has run %s times", call, n)
		}
	}
	for _, call := range succeeded {
		if runs[call] == "" {
			t.Fatalf("the call %q has succeeded without a write", call)
		}
	}
}
