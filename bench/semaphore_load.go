package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/redlock"
)

// A semaphoreLoad is a set of callers of one semaphore. Each holds a permit for Hold ± 50%, and asks again at once.
type semaphoreLoad struct {
	Addrs   []string      `json:"addrs"`
	Permits int           `json:"permits"`
	Clients int           `json:"clients"`
	Callers int           `json:"callers"` // of all clients together
	Hold    time.Duration `json:"hold"`
	Length  time.Duration `json:"length"`
}

// A permitUse has the times of one lease since the start of its load. Done precedes the release.
type permitUse struct {
	Asked   time.Duration `json:"asked"`
	Granted time.Duration `json:"granted"`
	Done    time.Duration `json:"done"`
}

// A semaphoreLibrary plays a load.
type semaphoreLibrary struct {
	name string
	play func(ctx context.Context, load semaphoreLoad) ([]permitUse, error)
}

var semaphoreLibraries = []semaphoreLibrary{{ours, playRedlock}, {"redis-semaphore", playRedisSemaphore}}

func playRedlock(ctx context.Context, load semaphoreLoad) (_ []permitUse, err error) {
	var clients []redlockPeer
	defer func() {
		for _, c := range clients {
			err = errors.Join(err, c.close())
		}
	}()
	for range load.Clients {
		c, err := newRedlockPeer(load.Addrs)
		if err != nil {
			return nil, err
		}
		clients = append(clients, c)
		if err := lockOnce(ctx, permits{c, load.Permits}, "connect"); err != nil {
			return nil, err
		}
	}
	byCaller, start := make([][]permitUse, load.Callers), time.Now()
	callers, ctx := errgroup.WithContext(ctx)
	for i := range load.Callers {
		callers.Go(func() (err error) {
			byCaller[i], err = load.runCaller(ctx, clients[i%len(clients)].client, start)
			return err
		})
	}
	err = callers.Wait()
	return slices.Concat(byCaller...), err
}

func (load semaphoreLoad) runCaller(ctx context.Context, c *redlock.Client, start time.Time) (uses []permitUse, err error) {
	for asked := time.Since(start); asked < load.Length && err == nil; asked = time.Since(start) {
		err = asRequest(ctx, serviceFrames, func(ctx context.Context) error {
			return redlock.Do(ctx, c.Semaphore("busy", load.Permits), func(ctx context.Context) error {
				granted := time.Since(start)
				await.Sleep(load.Hold/2+rand.N(load.Hold), ctx.Done(), nil)
				uses = append(uses, permitUse{asked, granted, time.Since(start)})
				return nil
			})
		})
	}
	return uses, err
}

func playRedisSemaphore(ctx context.Context, load semaphoreLoad) (uses []permitUse, _ error) {
	input, err := json.Marshal(load)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "node", "node/semaphore.mjs")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%v, whose packages make bench-semaphore installs: %w", cmd, err)
	}
	err = json.Unmarshal(output, &uses)
	return uses, err
}
