package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// waitNoticeDelay is how long an outage may last before redlock says that it waits.
const waitNoticeDelay = time.Second

// runOptions are the flags and arguments of redlock run.
type runOptions struct {
	clientConfig
	wait         time.Duration // negative: no limit
	maxHold      time.Duration // 0: no limit
	killAfter    time.Duration
	conflictCode int  // the exit code if somebody else holds the lock
	quiet        bool // print nothing then

	permits int // of a semaphore; 0: it is not a semaphore
	shared  bool
	writer  bool
	fair    bool
	minHold time.Duration // 0: none

	names  []string
	argv   []string
	stderr io.Writer
}

func newRunCommand() *cobra.Command {
	o := &runOptions{}
	cmd := &cobra.Command{
		Use:                   runUse,
		Short:                 "Run a command while holding a lock",
		Long:                  runLong,
		Example:               runExample,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     completeRun,
		Args:                  func(cmd *cobra.Command, args []string) error { return o.parseArgs(cmd, args) },
		RunE:                  func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	o.registerFlags(cmd)
	f := cmd.Flags()
	f.Var(newDurationFlag(&o.TTL, 10*time.Second), "ttl", "how long the lock stays taken if redlock dies")
	f.Var(newDurationFlag(&o.MaxTTL, o.MaxTTL), "max-ttl", "how long a restarted master does not vote, if the other masters cannot tell")
	f.Var(newDurationFlag(&o.wait, 0), "wait", "how long to wait for the lock; 0: do not wait (default: as long as it takes)")
	f.Var(newDurationFlag(&o.maxHold, 0), "max-hold", "end the command before it has held the lock for this long; TERM comes --kill-after earlier (default: no limit)")
	f.Var(newDurationFlag(&o.minHold, 0), "min-hold", "keep the lock taken for at least this long, even if the command ends sooner (default: no minimum)")
	f.Var(newDurationFlag(&o.killAfter, 5*time.Second), "kill-after", "time between TERM and KILL if the command has to end, and for leftover processes to finish; less if the lease ends sooner")
	f.IntVar(&o.permits, "permits", 0, "let up to `K` commands run at a time")
	f.BoolVar(&o.shared, "shared", false, "share the lock with all others that use --shared")
	f.BoolVar(&o.writer, "writer", false, "hold the lock alone, without any --shared")
	f.BoolVar(&o.fair, "fair", false, "get the lock strictly in the order of arrival")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "print nothing if somebody else holds the lock, and no advice")
	f.StringVar(&o.Label, "label", "", "the name that others see while you hold the lock (default: host and process)")
	f.IntVarP(&o.conflictCode, "conflict-exit-code", "E", exitNotAcquired, "exit `CODE` if somebody else holds the lock")
	for _, name := range []string{"ttl", "max-ttl", "wait", "max-hold", "min-hold", "kill-after", "permits", "conflict-exit-code", "label"} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions) // fails only for a flag that is not there
	}
	return cmd
}

// completeRun completes the command and its arguments with file names. Names of locks cannot be completed.
func completeRun(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return nil, cobra.ShellCompDirectiveDefault
}

// run runs the command under the lock. Its error has the exit code.
func (o *runOptions) run(ctx context.Context) error {
	path, err := exec.LookPath(o.argv[0]) // first, so that no lock is taken if there is no such command
	if err != nil {
		return commandError(o.argv, err)
	}
	client, err := o.openLockClient()
	if err != nil {
		return err
	}
	// The error is of no interest: Release has already returned what went wrong with the lock.
	defer func() { _ = client.Close() }()
	if !o.quiet {
		printError(o.stderr, evenCountWarning(len(o.URLs)))
	}

	signals := make(chan os.Signal, 16)
	notifyUnlessIgnored(signals, terminationSignals)
	lease, err := o.acquireUntilSignal(ctx, client, signals)
	if err != nil {
		return err
	}
	acquired := time.Now()
	notifyUnlessIgnored(signals, userSignals) // not earlier, as they must not end the wait for the lock
	c, err := startChild(path, o.argv, childEnv(lease))
	if err != nil {
		printError(o.stderr, o.releaseUnused(client, lease))
		return commandError(o.argv, err)
	}
	w := watchdog{lease: lease, child: c, policy: newStopPolicy(o.TTL, o.killAfter, o.maxHold), acquired: acquired}
	status := w.wait(filterBroadcasts(signals))
	hadLeftovers := c.cleanUp() // before the release: nothing of the command may run beside the next holder
	if hadLeftovers && !w.signaled && w.cause == nil && status.signal == 0 {
		printError(o.stderr, errors.New("killed the processes that the command had left running, as they would go on without the lock. If they should, start them with setsid; if they need more time, raise --kill-after"))
	}
	err = lease.Release(context.Background())
	if w.cause != nil {
		return &exitError{code: exitLeaseLost, err: withReleaseError(w.cause, err)}
	}
	printError(o.stderr, err) // it does not change the exit code: the work is done, and the lock ends with its TTL
	if status.code != 0 {
		return &exitError{code: status.code, signal: status.signal}
	}
	return nil
}

// releaseUnused releases a lease whose command never started. It skips the minimum hold, so that another host can run
// the job.
func (o *runOptions) releaseUnused(client *redlock.Client, lease *redlock.Lease) error {
	ctx := context.Background()
	if o.minHold == 0 {
		return lease.Release(ctx)
	}
	err := client.Group(o.names).ForceRelease(ctx, lease.Holder()) // a mutex is a group of one
	_ = lease.Release(ctx)                                         // stops the renewals; the lock is already gone
	return err
}

// withReleaseError adds what the masters answered to the release, if the reason for the end does not have their answers.
func withReleaseError(cause, releaseErr error) error {
	if releaseErr == nil || errors.Is(cause, redlock.ErrLeaseLost) { // a loss has their answers already
		return cause
	}
	return fmt.Errorf("%w: %s", cause, strings.TrimPrefix(releaseErr.Error(), "redlock: "))
}

func (o *runOptions) openLockClient() (*redlock.Client, error) {
	return o.clientConfig.openClient(redlock.WithAutoExtend(true), redlock.WithFair(o.fair), redlock.WithMaxHold(o.maxHold), redlock.WithMinHold(o.minHold))
}

// acquireUntilSignal acquires the lock, unless a signal ends the wait first.
func (o *runOptions) acquireUntilSignal(ctx context.Context, client *redlock.Client, signals <-chan os.Signal) (*redlock.Lease, error) {
	type result struct {
		lease *redlock.Lease
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, 1)
	go func() {
		lease, err := o.acquireLock(ctx, client)
		results <- result{lease, err}
	}()
	select {
	case r := <-results:
		if r.err != nil {
			return nil, o.acquireError(r.err)
		}
		return r.lease, nil
	case sig := <-signals:
		cancel()
		if r := <-results; r.lease != nil { // acquired at the same moment
			printError(o.stderr, o.releaseUnused(client, r.lease))
		}
		number, _ := sig.(syscall.Signal)
		return nil, &exitError{code: exitSignal + int(number), signal: number, err: fmt.Errorf("ended while waiting for %q: %v", strings.Join(o.names, ","), sig)}
	}
}

// acquireError is the error if redlock did not get the lock.
func (o *runOptions) acquireError(err error) error {
	if o.quiet && errors.Is(err, redlock.ErrNotAcquired) && !errors.Is(err, redlock.ErrUndecided) {
		return &exitError{code: o.conflictCode}
	}
	return lockError(err, o.conflictCode)
}

// acquireLock tries to get the acquireLock once, and then waits if it may. While it waits, it says why.
func (o *runOptions) acquireLock(ctx context.Context, client *redlock.Client) (*redlock.Lease, error) {
	start := time.Now()
	locker := o.locker(client)
	lease, err := locker.TryAcquire(ctx)
	outage := errors.Is(err, redlock.ErrNoQuorum)
	if o.wait == 0 || !outage && !errors.Is(err, redlock.ErrNotAcquired) {
		return lease, err
	}
	if !outage && o.wouldDeadlock(ctx, locker) {
		return nil, fmt.Errorf("%w: the command that runs this redlock holds %q itself, so waiting would never end", err, strings.Join(o.names, ","))
	}
	if outage || !o.quiet { // also with --quiet: a mistake in the masters' addresses looks like an outage
		line := fmt.Errorf("waiting: %s", strings.TrimPrefix(withAuthAdvice(err).Error(), "redlock: "))
		timer := time.AfterFunc(waitNoticeDelay, func() { printError(o.stderr, line) })
		defer timer.Stop()
	}
	var opts []redlock.Option
	if o.wait > 0 {
		opts = append(opts, redlock.WithWait(max(redlock.MinDuration, o.wait-time.Since(start))))
	}
	return o.locker(client, opts...).Acquire(ctx)
}

// outerVariable has the ids of all leases that the command runs under. There may be several, if redlock runs redlock.
const outerVariable = "REDLOCK_OUTER"

// wouldDeadlock reports whether this redlock runs under the lock that it wants.
func (o *runOptions) wouldDeadlock(ctx context.Context, l redlock.Locker) bool {
	outer := strings.Fields(os.Getenv(outerVariable))
	lock, ok := l.(interface {
		Inspect(ctx context.Context) (*redlock.Status, error)
	})
	if len(outer) == 0 || !ok {
		return false
	}
	status, err := lock.Inspect(ctx)
	if err != nil {
		return false
	}
	own := 0
	for _, h := range status.Holders {
		if slices.Contains(outer, h.ID) {
			own++
		}
	}
	return own > 0 && own >= o.permits // otherwise somebody else may release a permit
}

// childEnv returns the environment of the command. It does not have the masters and their password, which the command
// does not need. If a name is there twice, exec uses the last entry, so the innermost lock wins.
func childEnv(lease *redlock.Lease) []string {
	own := slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.EqualFold(name, nodesVariable) || strings.EqualFold(name, env.Password) // on Windows, names ignore case
	})
	own = append(own,
		"REDLOCK_NAME="+lease.Name(),
		fmt.Sprintf("REDLOCK_TOKEN=%d", lease.Token()),
		"REDLOCK_HOLDER="+lease.Holder(),
		outerVariable+"="+strings.TrimSpace(os.Getenv(outerVariable)+" "+node.PublicID(lease.Holder())),
	)
	if permit := lease.Permit(); permit >= 0 {
		own = append(own, fmt.Sprintf("REDLOCK_PERMIT=%d", permit))
	}
	return own
}
