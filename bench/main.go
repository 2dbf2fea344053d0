// Command bench compares redlock with other lock libraries for Go. It starts its own redis-server processes, and all
// libraries use the same ones. They take turns, so that whatever disturbs the machine disturbs all of them alike.
//
// Masters and callers share the machine, so times depend on it. Only the ratios within one run count.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	if runLimiter() {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := bench(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func bench(ctx context.Context, args []string) error {
	plan, err := parse(args)
	if err != nil {
		return err
	}
	err = plan.run(ctx, os.Stdout)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// run measures what the flags select. Timings are only reported.
func (p *plan) run(ctx context.Context, out io.Writer) error {
	if p.check {
		return checkCounts(ctx, out)
	}
	if p.waiters > 0 {
		return drainQueues(ctx, out, p.waiters)
	}
	if p.overload {
		return p.compareOverload(ctx, out)
	}
	if p.kinds {
		return p.compareKinds(ctx, out)
	}
	if p.longPermits {
		return measureLongPermits(ctx, out)
	}
	if p.semaphores {
		return p.compareSemaphores(ctx, out)
	}
	results, err := p.execute(ctx, out)
	if err != nil {
		return err
	}
	if err := p.compareKinds(ctx, out); err != nil {
		return err
	}
	if err := p.contend(ctx, out, 1); err != nil {
		return err
	}
	if err := p.contend(ctx, out, rivalMasters); err != nil {
		return err
	}
	if p.plot != "" {
		if err := p.draw(results.ratios()); err != nil {
			return err
		}
	}
	if err := takePermits(ctx, out); err != nil {
		return err
	}
	if err := p.look(ctx, out); err != nil {
		return err
	}
	return errors.Join(fail(ctx, out), hold(ctx, out), crowd(ctx, out), holdFarAway(ctx, out), drainQueues(ctx, out, 3),
		p.compareOverload(ctx, out))
}

// A plan has the settings from the command line.
type plan struct {
	nodes    numbers
	callers  numbers
	duration time.Duration
	reps     int
	check    bool
	plot     string
	waiters  int
	kinds    bool

	semaphores   bool
	longPermits  bool
	overload     bool
	overloadPlot string
}

func parse(args []string) (*plan, error) {
	p := &plan{nodes: numbers{1, 3, 5}, callers: numbers{1, 16, 128}}
	flags := flag.NewFlagSet("bench", flag.ExitOnError)
	flags.Var(&p.nodes, "n", "numbers of masters, a `list` with commas")
	flags.Var(&p.callers, "c", "numbers of concurrent callers, a `list` with commas")
	flags.DurationVar(&p.duration, "d", time.Second, "length of one repetition")
	flags.IntVar(&p.reps, "reps", 5, "number of repetitions; the table has their medians")
	flags.BoolVar(&p.check, "check", false, "measure only counts, and exit with 1 if one exceeds its limit; requires valgrind")
	flags.StringVar(&p.plot, "plot", "", "write an SVG of the most important figures to `FILE`")
	flags.IntVar(&p.waiters, "waiters", 0, "measure only the wait queues, on `N` masters")
	flags.BoolVar(&p.kinds, "kinds", false, "measure only Do, with each kind of lock and at several stack depths")
	flags.BoolVar(&p.semaphores, "semaphores", false, "measure only a busy semaphore, beside redis-semaphore; see make bench-semaphore")
	flags.BoolVar(&p.longPermits, "long-permits", false, "measure only what long permits cost after a rollout")
	flags.BoolVar(&p.overload, "overload", false, "measure only throughput against offered load")
	flags.StringVar(&p.overloadPlot, "overload-plot", "", "write an SVG of throughput against offered load to `FILE`")
	_ = flags.Parse(args) // ends the program if it fails
	if p.check && flags.NFlag() > 1 {
		return nil, errors.New("-check takes no other flags")
	}
	if err := p.problem(flags.Args()); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *plan) problem(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %q", rest[0])
	case p.duration < 10*time.Millisecond || p.duration >= lockTTL:
		// Keys that are left behind are counted at the end of a repetition. They must not have expired by then.
		return fmt.Errorf("-d %v is outside 10ms to %v", p.duration, lockTTL)
	case p.reps < 1:
		return fmt.Errorf("-reps %d: the least is 1", p.reps)
	}
	return nil
}

// A setting is one group of rows in the table.
type setting struct {
	nodes, callers int
	away           time.Duration // a round trip to the masters; 0: they are on this machine
}

func (s setting) String() string {
	name := fmt.Sprintf("N=%d c=%d", s.nodes, s.callers)
	if s.away > 0 {
		name += " " + s.away.String()
	}
	return name
}

// overNetwork is how most people use locks: the masters are on other hosts.
var overNetwork = []setting{
	{1, 1, 200 * time.Microsecond}, {1, 1, 500 * time.Microsecond}, {1, 1, time.Millisecond},
	{3, 1, 200 * time.Microsecond}, {3, 1, 500 * time.Microsecond}, {3, 1, time.Millisecond},
	{3, 16, 2 * time.Millisecond},
}

// results has the medians, by setting and by name of the contestant.
type results map[setting]map[string]figures

func (p *plan) execute(ctx context.Context, out io.Writer) (results, error) {
	fmt.Fprintf(out, "Uncontended acquire+release, medians of %d repetitions of %v; ×: ratio to the fastest of the others; %s, %d CPUs\n\n",
		p.reps, p.duration, runtime.Version(), runtime.NumCPU())
	printHeader(out)
	all := results{}
	for _, n := range p.nodes {
		if err := p.onMasters(ctx, out, n, 0, p.callers, all); err != nil {
			return nil, err
		}
	}
	for _, s := range overNetwork {
		if err := p.onMasters(ctx, out, s.nodes, s.away, numbers{s.callers}, all); err != nil {
			return nil, err
		}
	}
	printLegend(out)
	return all, nil
}

// onMasters measures n masters that are this far away, with each number of callers.
func (p *plan) onMasters(ctx context.Context, out io.Writer, n int, away time.Duration, callers numbers, all results) (err error) {
	m, err := startMasters(ctx, n)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	if away > 0 {
		measured, err := m.moveAway(ctx, away)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "measured round trip: %v\n", measured.Round(time.Microsecond))
	}
	for _, c := range callers {
		s := setting{n, c, away}
		if all[s], err = p.byTurns(ctx, m, on(n), c); err != nil {
			return err
		}
		printRows(out, s, all[s])
	}
	return nil
}

// byTurns measures the contestants one after the other, in as many rounds as there are repetitions.
func (p *plan) byTurns(ctx context.Context, m *masters, contestants []contestant, callers int) (map[string]figures, error) {
	runs := map[string][]figures{}
	for range p.reps {
		for _, c := range contestants {
			f, err := measure(ctx, m, c, callers, p.duration)
			if err != nil {
				return nil, err
			}
			runs[c.name] = append(runs[c.name], f)
		}
	}
	result := map[string]figures{}
	for name, rs := range runs {
		result[name] = medians(rs)
	}
	return result, nil
}

// numbers is a flag with positive numbers, separated by commas.
type numbers []int

func (n *numbers) String() string {
	words := make([]string, len(*n))
	for i, v := range *n {
		words[i] = strconv.Itoa(v)
	}
	return strings.Join(words, ",")
}

// Set replaces the numbers.
func (n *numbers) Set(list string) error {
	*n = nil
	for word := range strings.SplitSeq(list, ",") {
		v, err := strconv.Atoi(word)
		if err != nil || v < 1 {
			return fmt.Errorf("%q is not a positive number", word)
		}
		*n = append(*n, v)
	}
	return nil
}

// columns are the figures, in the order of the table. Rows are printed at once, so the widths are fixed.
var columns = []struct {
	title  string
	figure figure
	width  int
	digits int
	ratio  bool // followed by the ratio to the reference
}{
	{"p50 µs", p50, 9, 0, true},
	{"p99 µs", p99, 9, 0, true},
	{"ops/s", rate, 9, 0, true},
	{"range %", rateRange, 9, 0, false},
	{"CPU µs/op", cpu, 11, 1, true},
	{"allocs/op", allocs, 11, 1, true},
	{"goroutines", goroutines, 12, 0, false},
	{"commands/op", commands, 13, 2, false},
	{"left/1000", left, 11, 2, false},
}

const (
	settingWidth = 15
	nameWidth    = 18
	ratioWidth   = 7
)

func printHeader(out io.Writer) {
	fmt.Fprint(out, pad("", settingWidth+nameWidth))
	for _, c := range columns {
		fmt.Fprintf(out, "%*s", c.width, c.title)
		if c.ratio {
			fmt.Fprintf(out, "%*s", ratioWidth, "×")
		}
	}
	fmt.Fprintln(out)
}

// printRows prints the results of one setting.
func printRows(out io.Writer, s setting, by map[string]figures) {
	label, base := s.String(), by[fastest(by)]
	for _, c := range on(s.nodes) {
		fmt.Fprintln(out, pad(label, settingWidth)+pad(c.name, nameWidth)+row(by[c.name], base))
		label = "" // only in the first row
	}
	fmt.Fprintln(out)
}

// fastest returns the name of the other library with the most locks per second.
func fastest(by map[string]figures) (name string) {
	for other, f := range by {
		if !strings.HasPrefix(other, ours) && (name == "" || f[rate] > by[name][rate]) {
			name = other
		}
	}
	return name
}

func row(f, base figures) string {
	var line strings.Builder
	for _, c := range columns {
		fmt.Fprintf(&line, "%*.*f", c.width, c.digits, f[c.figure])
		if c.ratio {
			fmt.Fprintf(&line, "%*.2f", ratioWidth, f[c.figure]/base[c.figure])
		}
	}
	return line.String()
}

func printLegend(out io.Writer) {
	fmt.Fprintln(out, `CPU µs/op    user and system time of the client process; with a round trip time, it includes the simulated links
goroutines   the most at any time, beside the callers' own
commands/op  sent to all masters together, by their own count; what scripts call is not counted
left/1000    lock keys on all masters together at the end, for every 1000 operations`)
}

func pad(s string, width int) string { return fmt.Sprintf("%-*s", width, s) }
