package fakelock_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// docs/testing.md quotes parts of this file.

// Payments pays invoices, each by one caller at a time.
type Payments struct {
	Locks  *redlock.Client
	Charge func(ctx context.Context, invoice string, token fencing.Token) error // asks the bank
}

// ErrBusy means that another caller is paying the invoice.
var ErrBusy = errors.New("the invoice is being paid")

// Pay charges an invoice, or returns ErrBusy at once.
func (p *Payments) Pay(ctx context.Context, invoice string) error {
	ran, err := redlock.TryDo(ctx, p.Locks.Mutex("invoice:"+invoice), func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return p.Charge(ctx, invoice, lease.Token())
	})
	if err == nil && !ran {
		return ErrBusy
	}
	return err
}

func TestPay_ReturnsErrBusy(t *testing.T) {
	fake := fakelock.New(t)
	charged := 0
	payments := &Payments{Locks: fake.Client(), Charge: func(context.Context, string, fencing.Token) error {
		charged++
		return nil
	}}

	fake.Hold("invoice:42")
	if err := payments.Pay(t.Context(), "42"); !errors.Is(err, ErrBusy) || charged != 0 {
		t.Errorf("held elsewhere: error %v, charged %d times", err, charged)
	}

	fake.Free("invoice:42")
	if err := payments.Pay(t.Context(), "42"); err != nil || charged != 1 {
		t.Errorf("free: error %v, charged %d times", err, charged)
	}
}

func TestPay_StopsOnLeaseLoss(t *testing.T) {
	fake := fakelock.New(t)
	payments := &Payments{Locks: fake.Client(), Charge: func(ctx context.Context, _ string, _ fencing.Token) error {
		fake.Lose("invoice:42") // while the bank is asked
		<-ctx.Done()            // hangs if the service did not pass its context on
		return ctx.Err()
	}}

	if err := payments.Pay(t.Context(), "42"); !errors.Is(err, redlock.ErrLeaseLost) {
		t.Errorf("error %v, want %v", err, redlock.ErrLeaseLost)
	}
}

func TestGuard_RejectsLateWrite(t *testing.T) {
	fake := fakelock.New(t)
	report := fake.Client().Mutex("report")
	guard := fencing.NewMemoryGuard() // production code might use fencing.SQLGuard
	paused, err := report.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	fake.Lose("report")

	err = redlock.Do(t.Context(), report, func(ctx context.Context) error {
		next, _ := redlock.FromContext(ctx)
		return guard.Check(ctx, "report", next.Token()) // and write
	})
	if err != nil {
		t.Errorf("the next holder: %v", err)
	}
	if err := guard.Check(t.Context(), "report", paused.Token()); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("the late write: error %v, want %v", err, fencing.ErrStale)
	}
}

func TestPay_ReportsOutage(t *testing.T) {
	fake := fakelock.New(t)
	payments := &Payments{Locks: fake.Client(), Charge: func(context.Context, string, fencing.Token) error { return nil }}

	fake.Node(0).Stop()
	if err := payments.Pay(t.Context(), "42"); err != nil {
		t.Errorf("one master of three is down: %v", err)
	}

	fake.Node(1).Stop()
	if err := payments.Pay(t.Context(), "42"); !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, ErrBusy) {
		t.Errorf("two are: error %v, want %v", err, redlock.ErrNoQuorum)
	}
}

func TestPay_RenewsDuringSlowCharge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t) // inside the bubble, with its t
		payments := &Payments{Locks: fake.Client(), Charge: func(ctx context.Context, _ string, _ fencing.Token) error {
			time.Sleep(5 * time.Minute) // of the bubble's time
			return ctx.Err()
		}}

		go func() {
			if err := payments.Pay(t.Context(), "42"); err != nil {
				t.Errorf("the first: %v", err)
			}
		}()
		time.Sleep(4 * time.Minute) // many times the TTL: the lease extends itself
		if err := payments.Pay(t.Context(), "42"); !errors.Is(err, ErrBusy) {
			t.Errorf("the second: error %v, want %v", err, ErrBusy)
		}
		time.Sleep(2 * time.Minute)
	})
}

func TestFairMutex_ServesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		till := fake.Client().Mutex("till", redlock.WithFair(true))
		fake.Hold("till")
		var served []string
		for _, name := range []string{"first", "second", "third"} {
			go func() {
				_ = redlock.Do(t.Context(), till, func(context.Context) error {
					served = append(served, name) // guarded by the lock
					return nil
				})
			}()
			synctest.Wait()
		}
		fake.Free("till")
		time.Sleep(time.Second)
		synctest.Wait()
		if !slices.Equal(served, []string{"first", "second", "third"}) {
			t.Errorf("served %v", served)
		}
	})
}

func TestPay_LocksInvoiceNumber(t *testing.T) {
	fake := fakelock.New(t)
	payments := &Payments{Locks: fake.Client(), Charge: func(context.Context, string, fencing.Token) error { return nil }}
	_ = payments.Pay(t.Context(), "42")

	calls := fake.Calls() // a TryAcquire and a Release
	if len(calls) != 2 || calls[0].Name != "invoice:42" || calls[0].Options.TTL != 10*time.Second {
		t.Errorf("calls: %v", calls)
	}
}

func TestWithClientOptions_AllowsLongMinHold(t *testing.T) {
	fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(30*time.Second)))
	report := fake.Client().Mutex("report", redlock.WithMinHold(10*time.Minute))
	if ran, err := redlock.TryDo(t.Context(), report, func(context.Context) error { return nil }); !ran {
		t.Error(err)
	}
}
