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

	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// waitNoticeDelay is how long redlock waits for a lock before printing the reason.
const waitNoticeDelay = time.Second

// runOptions are the flags and arguments of redlock run.
type runOptions struct {
	clientConfig
	wait         time.Duration // negative: no limit
	maxHold      time.Duration // 0: no limit
	killAfter    time.Duration
	conflictCode int  // exit code if the lock is held elsewhere
	quiet        bool // suppresses contention messages and advice
	keepEnv      bool // the command inherits the masters' addresses and password

	permits int // 0: not a semaphore
	shared  bool
	writer  bool
	fair    bool
	minHold time.Duration // 0: none

	releaseOnFailure bool // the minimum hold applies only after success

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
		Args: func(cmd *cobra.Command, args []string) error {
			discardSignals(outputSignals) // before the first warning
			return o.parseArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	o.registerFlags(cmd)
	f := cmd.Flags()
	f.Var(durationflag.New(&o.TTL, 10*time.Second), "ttl", "time until the lock expires if redlock dies")
	f.Var(durationflag.New(&o.MaxTTL, o.MaxTTL), "max-ttl",
		"quarantine of a restarted master if the other masters cannot determine it")
	f.Var(durationflag.New(&o.wait, 0), "wait",
		"timeout for acquiring the lock; 0 waits only for a quarantine, not for other holders (default: no limit)")
	f.Var(durationflag.New(&o.maxHold, 0), "max-hold",
		"stop the command before it has held the lock this long (default: no limit)")
	f.Var(durationflag.New(&o.minHold, 0), "min-hold",
		"keep the lock at least this long, even if the command exits sooner")
	f.BoolVar(&o.releaseOnFailure, "release-on-failure", false,
		"skip --min-hold if the command fails, so that a retry can run")
	f.Var(durationflag.New(&o.killAfter, 5*time.Second), "kill-after",
		"grace period before KILL, also for leftover processes; limited by the lease")
	f.IntVar(&o.permits, "permits", 0, "use a semaphore with `K` permits")
	f.BoolVar(&o.shared, "shared", false, "acquire a read-write lock for reading")
	f.BoolVar(&o.writer, "writer", false, "acquire a read-write lock for writing")
	f.BoolVar(&o.fair, "fair", false, "acquire the lock in FIFO order")
	f.BoolVarP(&o.quiet, "quiet", "q", false,
		"omit contention messages and advice; print only errors and dangers")
	f.BoolVar(&o.keepEnv, "keep-env", false, "pass REDLOCK_NODES and REDLOCK_PASSWORD on to the command")
	f.StringVar(&o.Label, "label", "", "holder name shown to other clients (default: host and PID)")
	f.IntVarP(&o.conflictCode, "conflict-exit-code", "E", exitNotAcquired, "exit `CODE` if the lock is held elsewhere")
	disableFileCompletion(cmd,
		"ttl", "max-ttl", "wait", "max-hold", "min-hold", "kill-after", "permits", "conflict-exit-code", "label")
	return cmd
}

// completeRun offers file name completion for everything after the first lock name.
func completeRun(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return nil, cobra.ShellCompDirectiveDefault
}

// run runs the command under the lock. The error carries the exit code.
func (o *runOptions) run(ctx context.Context) error {
	path, err := exec.LookPath(o.argv[0]) // fail before acquiring the lock
	if err != nil {
		return commandError(o.argv, err)
	}
	o.logger = newWarningLogger(o.stderr, o.quiet)
	client, err := o.openLockClient()
	if err != nil {
		return err
	}
	// Close prints the pending warnings. Its error can only repeat one that Release has reported.
	defer func() { _ = client.Close() }()

	signals := make(chan os.Signal, 16)
	notifyUnlessIgnored(signals, terminationSignals)
	lease, err := o.acquireUntilSignal(ctx, client, signals)
	if err != nil {
		return err
	}
	notifyUnlessIgnored(signals, userSignals) // only now, because they must not interrupt the wait
	c, err := startChild(path, o.argv, o.childEnv(lease))
	if err != nil {
		printError(o.stderr, o.releaseNow(client, lease))
		return commandError(o.argv, err)
	}
	w := watchdog{lease: lease, child: c, policy: newStopPolicy(o.TTL, o.killAfter, o.maxHold)}
	status := w.wait(filterBroadcasts(signals))
	hadLeftovers := c.cleanUp() // before the release, so that no process overlaps with the next holder
	if hadLeftovers && !w.signaled && w.cause == nil && status.signal == 0 {
		printError(o.stderr, errors.New("killed the processes that the command had left running, "+
			"as they would go on without the lock. If they should, start them with setsid; "+
			"if they need more time, raise --kill-after"))
	}
	if o.releaseOnFailure && (status.code != 0 || w.cause != nil) {
		err = o.releaseNow(client, lease)
	} else {
		err = lease.Release(context.Background())
	}
	if w.cause != nil {
		return &exitError{code: exitLeaseLost, err: withReleaseError(w.cause, err)}
	}
	printError(o.stderr, err) // the exit code is unaffected: the work is done, and the lock will expire
	if status.code != 0 {
		return &exitError{code: status.code, signal: status.signal}
	}
	return nil
}

// releaseNow releases a lease without its minimum hold, so that a job that was not done can be run again.
func (o *runOptions) releaseNow(client *redlock.Client, lease *redlock.Lease) error {
	ctx := context.Background()
	if o.minHold == 0 {
		return lease.Release(ctx)
	}
	err := client.Group(o.names).ForceRelease(ctx, lease.Holder()) // a mutex is a group of one
	_ = lease.Release(ctx)                                         // stops the renewals; the lock is already gone
	return err
}

// withReleaseError appends releaseErr to cause, so that the message includes each master's reply.
func withReleaseError(cause, releaseErr error) error {
	if releaseErr == nil || errors.Is(cause, redlock.ErrLeaseLost) { // a loss already lists the replies
		return cause
	}
	return fmt.Errorf("%w: %s", cause, strings.TrimPrefix(releaseErr.Error(), "redlock: "))
}

func (o *runOptions) openLockClient() (*redlock.Client, error) {
	return o.openClient(redlock.WithAutoExtend(true), redlock.WithFair(o.fair),
		redlock.WithMaxHold(o.maxHold), redlock.WithMinHold(o.minHold))
}

// acquireUntilSignal acquires the lock, unless a signal interrupts the wait.
func (o *runOptions) acquireUntilSignal(
	ctx context.Context, client *redlock.Client, signals <-chan os.Signal,
) (*redlock.Lease, error) {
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
		if r := <-results; r.lease != nil { // the acquisition raced with the signal
			printError(o.stderr, o.releaseNow(client, r.lease))
		}
		number, _ := sig.(syscall.Signal)
		err := fmt.Errorf("ended while waiting for %q: %v", strings.Join(o.names, ","), sig)
		return nil, &exitError{code: exitSignal + int(number), signal: number, err: err}
	}
}

// acquireError maps a failed acquisition to its exit code. With --quiet, contention has no message.
func (o *runOptions) acquireError(err error) error {
	if o.quiet && errors.Is(err, redlock.ErrHeld) {
		return &exitError{code: o.conflictCode}
	}
	return lockError(err, o.conflictCode)
}

// acquireLock makes one attempt and then, if --wait allows, blocks and reports why it is waiting.
func (o *runOptions) acquireLock(ctx context.Context, client *redlock.Client) (*redlock.Lease, error) {
	start := time.Now()
	locker := o.locker(client)
	if o.wait == 0 {
		return o.tryAfterQuarantine(ctx, client, locker)
	}
	lease, err := locker.TryAcquire(ctx)
	outage := errors.Is(err, redlock.ErrNoQuorum)
	if !outage && !errors.Is(err, redlock.ErrNotAcquired) {
		return lease, err
	}
	if !outage && o.wouldDeadlock(ctx, locker) {
		return nil, fmt.Errorf("%w: the command that runs this redlock holds %q itself, so waiting would never end",
			err, strings.Join(o.names, ","))
	}
	if outage || !o.quiet { // outages are always reported, because a mistyped address looks like one
		line := fmt.Errorf("waiting: %s", strings.TrimPrefix(withAuthAdvice(err).Error(), "redlock: "))
		timer := time.AfterFunc(waitNoticeDelay, func() { printError(o.stderr, line) })
		defer timer.Stop()
	}
	var opts []redlock.Option
	if o.wait > 0 {
		opts = append(opts, redlock.WithWait(max(redlock.MinDuration, o.wait-time.Since(start))))
	}
	lease, waitErr := o.locker(client, opts...).Acquire(ctx)
	if errors.Is(waitErr, redlock.ErrWaitExpired) && errors.Is(waitErr, quorum.ErrInterrupted) {
		return nil, err // the wait was too short for a reply, so the first attempt knows more
	}
	return lease, waitErr
}

// outerVariable lists the public holder IDs of all enclosing invocations of redlock run.
const outerVariable = "REDLOCK_OUTER"

// wouldDeadlock reports whether an enclosing redlock run holds l.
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
	return own > 0 && own >= o.permits // otherwise another holder may release a permit
}

// childEnv returns the command's environment, by default without the masters' addresses and password. For duplicate
// names os/exec uses the last entry, so the innermost lock wins.
func (o *runOptions) childEnv(lease *redlock.Lease) []string {
	own := os.Environ()
	if !o.keepEnv {
		own = withoutSecrets()
	}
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

// withoutSecrets returns the environment without the masters' addresses and password.
func withoutSecrets() []string {
	own, withheld := os.Environ(), strings.Fields(os.Getenv(env.Withheld))
	for _, variable := range []string{nodesVariable, env.Password} {
		own = slices.DeleteFunc(own, func(entry string) bool {
			name, _, _ := strings.Cut(entry, "=")
			return strings.EqualFold(name, variable) // Windows ignores case
		})
		if os.Getenv(variable) != "" {
			withheld = append(withheld, strings.ToLower(strings.TrimPrefix(variable, "REDLOCK_")))
		}
	}
	if len(withheld) > 0 {
		own = append(own, env.Withheld+"="+strings.Join(withheld, " "))
	}
	return own
}
