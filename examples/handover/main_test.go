package main

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

var errBroken = errors.New("broken")

// fixture is a worker that records the jobs it finishes.
type fixture struct {
	*fakelock.Fake
	worker
	t        *testing.T
	finished []string
	during   func() error // if set, runs within the next export and decides its result
}

func (f *fixture) record(_ context.Context, id string) error {
	if during := f.during; during != nil {
		f.during = nil
		if err := during(); err != nil {
			return err
		}
	}
	f.finished = append(f.finished, id)
	return nil
}

// submit returns the job that was passed to a queue, which answers with result.
func (f *fixture) submit(id string, result error) (queued job) {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	err := submit(ctx, f.client, id, func(j job) error {
		queued = j
		cancel() // the request has ended
		return result
	})
	if !errors.Is(err, result) {
		f.t.Fatalf("submit %s: error %v, want %v", id, err, result)
	}
	return queued
}

func (f *fixture) deliver(j job, want error) {
	f.t.Helper()
	if err := f.process(f.t.Context(), j); !errors.Is(err, want) {
		f.t.Errorf("deliver %s: error %v, want %v", j.id, err, want)
	}
}

func TestHandover_FinishesEachJobOnce(t *testing.T) {
	tests := []struct {
		name string
		play func(f *fixture)
		want []string
	}{
		{"delivered twice", func(f *fixture) {
			a := f.submit("a", nil)
			f.deliver(a, nil)
			f.deliver(a, nil)
		}, []string{"a"}},
		{"late", func(f *fixture) {
			a := f.submit("a", nil)
			time.Sleep(2 * time.Minute)
			f.deliver(a, nil)
			f.deliver(a, nil)
		}, []string{"a"}},
		{"held by a duplicate that fails", func(f *fixture) {
			a := f.submit("a", nil)
			f.during = func() error {
				time.Sleep(time.Minute) // longer than the worker's TTL
				f.deliver(a, redlock.ErrHeld)
				return errBroken
			}
			f.deliver(a, errBroken)
			f.deliver(a, nil)
		}, []string{"a"}},
		{"panics", func(f *fixture) {
			a := f.submit("a", nil)
			f.during = func() error { panic(errBroken) }
			defer func() {
				_ = recover() // as a queue does before it delivers the job again
				f.deliver(a, nil)
			}()
			f.deliver(a, nil)
		}, []string{"a"}},
		{"held by another job", func(f *fixture) {
			a := f.submit("a", nil)
			time.Sleep(2 * time.Minute)
			b := f.submit("b", nil)
			f.deliver(a, redlock.ErrHeld)
			f.deliver(b, nil)
			f.deliver(a, nil)
		}, []string{"b", "a"}},
		{"outage", func(f *fixture) {
			a := f.submit("a", nil)
			f.Node(0).Stop()
			f.Node(1).Stop()
			f.deliver(a, redlock.ErrNoQuorum)
			f.Node(0).Start()
			f.Node(1).Start()
			time.Sleep(2 * time.Minute) // the failed call may have spent the handle
			f.deliver(a, nil)
		}, []string{"a"}},
		{"enqueue fails", func(f *fixture) {
			f.submit("a", errBroken)
			f.deliver(f.submit("b", nil), nil)
		}, []string{"b"}},
		{"enqueue fails, but the job arrives", func(f *fixture) {
			f.deliver(f.submit("a", errBroken), nil)
		}, []string{"a"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fixture{Fake: fakelock.New(t), t: t}
				f.client, f.export = f.Client(), f.record
				test.play(f)
				if !slices.Equal(f.finished, test.want) {
					t.Errorf("finished %q, want %q", f.finished, test.want)
				}
			})
		})
	}
}
