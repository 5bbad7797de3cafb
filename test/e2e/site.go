// Package e2e is the harness of the end-to-end scenarios: real firmware, kernels and systemd in the lab, driven by the
// roost command as an operator would drive it. The scenarios are the tests of the packages below this one, by area.
// This package holds the steps that several areas share.
//
// Promises: all scenarios of a run use one roost, one key set and the same releases ([Fixture]). A step fails when the
// lab makes no progress, however long it has taken ([Site.Step]). The lab is taken down at the end, also after a
// failure or an interrupt.
//
// Rejected: a time limit for each wait (a busy computer exceeds any that finds a hang soon), and one installed site
// that scenarios share in turn (a failure would depend on which ran before).
package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/scenario"
)

// SiteName is the name of the site of every scenario.
const SiteName = "demo"

// Site is the site of one scenario, with its lab.
type Site struct {
	BackupsAsOf time.Time // time of the backups that a restore reads; zero: the newest

	T       *testing.T
	Name    string    // name of the lab, which differs between runs
	Out     io.Writer // progress for a person
	Fixture *Fixture
	Virtual bool // components run in a virtual machine, not in a container

	Lab        *lab.Lab
	Controller *lab.Machine   // the first
	Worker     *lab.Machine   // nil in a site of one host
	Fleet      []*lab.Machine // further machines

	ctx      context.Context // ends with the test, at an interrupt, or when there is no progress
	dir      string
	logs     string // directory for the logs of a failure, which outlives the run
	watchdog *watchdog
	cpu      *cpuMeter
	watched  atomic.Pointer[lab.Lab] // lab whose consoles show progress
	releases map[string]Release      // releases by the number that the scenario gives them
	seed     *exec.Cmd
	hub      *exec.Cmd
	tree     string // directory where the release's root is mounted, for its programs
	steps    int
	endStep  atomic.Pointer[context.CancelCauseFunc] // cancels the context of the running step
	logins   logins

	timeFactor int // time factor of the only machine; see lab.Spec
}

// Main is the TestMain of a package of scenarios.
func Main(m *testing.M) {
	if status, done := lab.Helper(os.Args); done {
		os.Exit(status)
	}
	os.Exit(m.Run())
}

// New starts the named scenario, or skips the test if another is selected.
func New(t *testing.T, name string) *Site {
	t.Helper()
	scenario.Require(t, name)
	run := os.Getenv(scenario.DirVariable)
	if run == "" {
		run = t.TempDir()
	}
	return newSite(t, name, run, cmp.Or(os.Getenv(scenario.FixtureVariable), run))
}

// newSite starts a scenario that keeps its files in the directory run, and its fixture in the directory shared.
func newSite(t *testing.T, name, run, shared string) *Site {
	t.Helper()
	s := &Site{
		T:        t,
		Name:     fmt.Sprintf("t%07x", crc32.ChecksumIEEE([]byte(run+name))>>4),
		Out:      t.Output(),
		dir:      filepath.Join(run, name),
		watchdog: newWatchdog(),
		releases: map[string]Release{},
	}
	source, err := filepath.Abs(filepath.Join("..", "..", ".."))
	s.logs = filepath.Join(source, "out", "logs", name)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.logs); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(s.Path("access"), 0o700); err != nil {
		t.Fatal(err)
	}
	s.Fixture = &Fixture{Source: source, Dir: filepath.Join(shared, "fixture"), Keys: filepath.Join(shared, "keys")}
	s.cpu = newCPUMeter(s.Name)

	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	ctx, cancel := context.WithCancelCause(ctx)
	s.ctx = ctx
	var background sync.WaitGroup
	background.Go(func() {
		for ctx.Err() == nil {
			err := s.watchProgress(ctx)
			end := cancel
			if step := s.endStep.Swap(nil); step != nil && os.Getenv("ROOST_HOLD") != "" {
				end = *step // the lab stays up
				s.watchdog.reset(IdleLimit)
			}
			end(err)
		}
	})
	t.Cleanup(func() {
		defer stop()
		background.Wait()
		defer s.close()
		t.Attr(scenario.ContainerCPUKey, s.cpu.containers().String())
		if os.Getenv("ROOST_HOLD") == "end" && !t.Failed() {
			s.ctx, stop = signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
			defer stop()
			s.hold()
		}
	})
	return s
}

// Step runs one step of the scenario, and ends the test if it fails or the lab makes no progress for [IdleLimit].
func (s *Site) Step(name string, run func(context.Context) error) {
	s.T.Helper()
	s.steps++
	fmt.Fprintf(s.Out, "[%d] %s\n", s.steps, name)
	took := s.cpu.start()
	if s.Virtual {
		s.watchdog.reset(time.Duration(max(3, s.timeFactor)) * IdleLimit) // an emulated component starts silently
	} else {
		s.watchdog.reset(IdleLimit)
	}
	ctx, cancel := context.WithCancelCause(s.ctx) // it outlives the step, as do the programs that the step starts
	s.endStep.Store(&cancel)
	err := run(ctx)
	s.endStep.Store(nil)
	if err := errors.Join(context.Cause(ctx), err); err != nil {
		s.T.Errorf("step %d (%s) failed after %s: %v", s.steps, name, took(), err)
		s.hold()
		return
	}
	times := took()
	fmt.Fprintf(s.Out, "      done in %s\n", times)
	s.Figure(fmt.Sprintf("[%d] %s", s.steps, name), times)
}

// hold ends a test that has failed. With HOLD set, it instead keeps the lab up until a person lets the test continue.
func (s *Site) hold() {
	s.T.Helper()
	file := s.Path("hold")
	if os.Getenv("ROOST_HOLD") == "" || s.ctx.Err() != nil || os.WriteFile(file, nil, 0o644) != nil {
		s.T.FailNow()
	}
	fmt.Fprintf(s.Out, "      lab %s is held: remove %s to run the next step, or interrupt\n", s.Name, file)
	s.AllowIdle(time.Hour)
	if s.Eventually(s.ctx, func() error {
		if _, err := os.Stat(file); err == nil {
			return errors.New("the lab is held")
		}
		return nil
	}) != nil {
		s.T.FailNow()
	}
}

// Figure adds a measurement to the summary and the record of the scenario.
func (s *Site) Figure(name, value string) { scenario.Figure(s.T, name, value) }

// Since returns the time since t, for a figure.
func Since(t time.Time) string { return time.Since(t).Round(100 * time.Millisecond).String() }

// Path returns a path in the scenario's work directory.
func (s *Site) Path(elem ...string) string { return filepath.Join(s.dir, filepath.Join(elem...)) }

// CreateLog creates a file among the logs of the scenario, which outlive the run.
func (s *Site) CreateLog(name string) (*os.File, error) {
	if err := os.MkdirAll(s.logs, 0o755); err != nil {
		return nil, err
	}
	return os.Create(filepath.Join(s.logs, name))
}

// Testdata returns the path of a file that scenarios share.
func (s *Site) Testdata(name string) string { return filepath.Join("..", "testdata", name) }

// close takes the lab down. After a failure it first saves the logs of its machines.
func (s *Site) close() {
	s.stopSeed()
	if s.Lab == nil {
		return
	}
	if s.T.Failed() {
		s.saveLogs()
	}
	s.logins.close()
	if s.tree != "" {
		if err := Tool(context.Background(), "umount", s.tree); err != nil {
			s.T.Error(err)
		}
	}
	if err := s.Lab.Down(); err != nil {
		s.T.Error(err)
	}
}

// saveLogs keeps consoles and journals below out/logs, and prints the end of each.
func (s *Site) saveLogs() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	save := func(name, text string) {
		lines := strings.Split(strings.TrimSpace(text), "\n")
		fmt.Fprintln(s.Out, "--- end of", filepath.Join(s.logs, name))
		for _, line := range lines[max(0, len(lines)-12):] {
			fmt.Fprintf(s.Out, "%.200s\n", line)
		}
		if err := os.WriteFile(filepath.Join(s.logs, name), []byte(text), 0o644); err != nil {
			s.T.Error(err)
		}
	}
	machines, err := allMachines(s.Lab)
	if err := errors.Join(err, os.MkdirAll(s.logs, 0o755)); err != nil {
		s.T.Error(err)
	}
	for _, m := range machines {
		if console, err := os.ReadFile(m.ConsoleLog()); err == nil { // a machine that was never on has none
			save(m.Name+".console", string(console))
		}
		if log, _ := os.ReadFile(m.EmulatorLog()); len(log) > 0 { // a container has none
			save(m.Name+".qemu", string(log))
		}
		if journal, err := s.Exec(ctx, m, "journalctl -q -n 20000"); err == nil { // if it has a shell
			save(m.Name+".journal", journal)
		}
	}
	if log, err := os.ReadFile(s.Path("seed.log")); err == nil {
		save("seed.log", string(log))
	}
}
