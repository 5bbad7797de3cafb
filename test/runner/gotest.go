package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"roost/test/scenario"
	"roost/test/scenario/cgroup"
)

// run is one call of the runner, and what its tests have reported.
type run struct {
	table   Table
	dir     string // directory that its tests share
	fixture string // directory for the releases that several runs share; empty: dir
	sources string // digest of the sources, in a run that is recorded
	seed    uint64
	stderr  io.Writer // standard error of the go command; nil: none

	aptUpdated bool

	mu      sync.Mutex // guards the fields below
	out     io.Writer
	results []result
	figures []Figure
	cpu     time.Duration
}

// test runs go test for a scenario. Lines of its output begin with prefix.
func (r *run) test(ctx context.Context, s Scenario, prefix string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if s.Limit > 0 {
		go func() { cancel(exceed(ctx, s.Limit)) }()
	}

	cmd := exec.CommandContext(ctx, "go", s.arguments()...)
	cmd.Env = append(os.Environ(), scenario.NameVariable+"="+s.Name, scenario.DirVariable+"="+r.dir,
		fmt.Sprint(scenario.SeedVariable, "=", r.seed), scenario.SourcesVariable+"="+r.sources,
		scenario.FixtureVariable+"="+cmp.Or(r.fixture, r.dir))
	if s.Race {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
	}
	if s.Name == packagesName { // trade memory for CPU time in the compiler, the linker and the tests
		cmd.Env = append(cmd.Env, "GOGC=400", "GOMEMLIMIT=3GiB")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	release := confine(cmd.SysProcAttr)
	cmd.Cancel = func() error { // at either signal, end-to-end scenarios take their labs down
		if errors.Is(context.Cause(ctx), errLimit) {
			return syscall.Kill(-cmd.Process.Pid, syscall.SIGQUIT) // other tests print their goroutines
		}
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
	}
	cmd.WaitDelay = 3 * time.Minute
	cmd.Stderr = r.stderr
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		_, cleanup := release()
		return errors.Join(fmt.Errorf("cannot start go test: %w", err), cleanup)
	}
	report := newReport(r.table, s, func(text string) { r.print(prefix, text) })
	read := report.read(events)
	exit := cmd.Wait()
	cpu, cleanup := release()

	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = append(r.results, report.results...)
	r.figures = append(r.figures, report.figures...)
	r.cpu += cpu + report.containerCPU
	if err := cmp.Or(context.Cause(ctx), errors.Join(read, report.verdict()), exit, cleanup); err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	return nil
}

// confine makes a process start in a cgroup of its own, if this user may create one. The returned function reports the
// CPU time of the process and all its descendants, and ends those that it has left behind.
func confine(attributes *syscall.SysProcAttr) (release func() (time.Duration, error)) {
	dir, err := cgroup.Create("roost-test-")
	if err != nil {
		return func() (time.Duration, error) { return 0, nil }
	}
	attributes.UseCgroupFD = true
	attributes.CgroupFD = int(dir.Fd())
	return func() (time.Duration, error) {
		cpu, err := cgroup.CPUTime(dir.Name())
		return cpu, errors.Join(err, dir.Close(), cgroup.Remove(dir.Name()))
	}
}

// arguments are those of the go command. make lint runs go vet.
func (s Scenario) arguments() []string {
	args := []string{"test", "-json", "-count=1", "-vet=off"}
	if s.Race {
		args = append(args, "-race") // the detector makes all tests CPU-bound
	} else {
		args = append(args, "-p=4", "-parallel=8")
	}
	timeout := time.Duration(0)
	if s.Name == packagesName { // one package that hangs must not use up the limit of all
		timeout = scenario.Stretch(20 * time.Minute)
	}
	args = append(args, "-timeout="+timeout.String())
	if len(s.Tests) > 0 {
		args = append(args, "-run=^"+strings.ReplaceAll(strings.Join(s.Tests, "$|^"), "/", "$/^")+"$")
	}
	return append(args, s.Packages...)
}

var errLimit = errors.New("the time limit has passed")

// exceed returns an error once the limit has passed. On a busy computer the time counts less.
func exceed(ctx context.Context, limit time.Duration) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for used := time.Duration(0); used < limit; used += time.Duration(float64(time.Second) / scenario.Slowdown()) {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
	return fmt.Errorf("%w: %s", errLimit, limit)
}

func (r *run) print(prefix, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for line := range strings.Lines(text) {
		fmt.Fprintln(r.out, prefix+strings.TrimSuffix(line, "\n"))
	}
}

// summarize prints the figures of the run, its slowest packages and tests, and the counts.
func (r *run) summarize(took time.Duration) {
	if len(r.figures) > 0 {
		fmt.Fprintln(r.out)
	}
	for _, f := range r.figures {
		fmt.Fprintf(r.out, "  %-96s %s\n", f.Name, f.Value)
	}
	counts := map[string]int{}
	var packages, tests []result
	for _, t := range r.results {
		if t.Test == "" {
			packages = append(packages, t)
			continue
		}
		counts[t.Action]++
		if !strings.Contains(t.Test, "/") {
			tests = append(tests, t)
		}
	}
	r.printSlowest("packages", packages)
	r.printSlowest("tests", tests)
	fmt.Fprintf(r.out, "\n%s in all.\n%d passed, %d failed, %d skipped\n", took.Round(time.Second),
		counts["pass"], counts["fail"], counts["skip"])
}

// printSlowest prints the ten slowest results, if there are more.
func (r *run) printSlowest(kind string, list []result) {
	if len(list) <= 10 {
		return
	}
	slices.SortFunc(list, func(a, b result) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintf(r.out, "\nThe slowest %s:\n", kind)
	for _, t := range list[:10] {
		fmt.Fprintf(r.out, "  %6.1f s  %s\n", t.Elapsed, strings.TrimSpace(t.Package+" "+t.Test))
	}
}
