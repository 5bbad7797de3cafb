package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// test is a test of the upstream suite, as in a report of Ginkgo.
type test struct {
	ContainerHierarchyTexts    []string
	LeafNodeType, LeafNodeText string
	State                      string
	Failure                    struct{ Message string }
}

func (t test) name() string {
	return strings.Join(append(slices.Clone(t.ContainerHierarchyTexts), t.LeafNodeText), " ")
}

// selection selects the tests whose name matches focus and none of skip. Both are regular expressions.
type selection struct {
	focus string
	skip  []string
}

func (s selection) flags(prefix string) []string {
	flags := []string{prefix + "focus=" + s.focus}
	for _, skip := range s.skip {
		flags = append(flags, prefix+"skip="+skip)
	}
	return flags
}

func readReport(file string) ([]test, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var suites []struct{ SpecReports []test }
	if err := json.Unmarshal(text, &suites); err != nil || len(suites) != 1 {
		return nil, fmt.Errorf("%s is not the report of one suite: %w", file, err)
	}
	// A test that is not selected is skipped without a message.
	return slices.DeleteFunc(suites[0].SpecReports, func(t test) bool {
		return t.State == "skipped" && t.Failure.Message == "" || t.State == "passed" && t.LeafNodeType != "It"
	}), nil
}

// list returns the names of the selected tests.
func (s *site) list(ctx context.Context, selected selection) (names []string, err error) {
	report := s.Path("list.json")
	args := append(selected.flags("--ginkgo."), "--ginkgo.dry-run", "--ginkgo.json-report="+report)
	out, err := exec.CommandContext(ctx, filepath.Join(s.programs, "e2e.test"), args...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("cannot list the tests: %w: %s", err, out)
	}
	tests, err := readReport(report)
	for _, t := range tests {
		names = append(names, t.name())
	}
	return names, err
}

// suite is one run of the upstream program.
type suite struct {
	selection
	name      string
	processes int
	flags     []string // of e2e.test
	maySkip   []string // regular expressions for the reasons with which a test may skip itself
}

// run is the step that runs a suite. Its output and report are kept with the logs of the scenario.
func (s *site) run(run suite) {
	s.T.Helper()
	s.Step("upstream tests: "+run.name, func(ctx context.Context) error {
		s.AllowIdle(15 * time.Minute) // some tests wait that long
		s.suites++
		log, err := s.CreateLog(fmt.Sprintf("suite-%d.log", s.suites))
		if err != nil {
			return err
		}
		defer log.Close()
		report := strings.TrimSuffix(log.Name(), "log") + "json"
		cmd, err := s.ginkgo(ctx, run, report)
		if err != nil {
			return err
		}
		cmd.Stdout = &progressLog{s, log, 0}
		cmd.Stderr = cmd.Stdout
		failed := s.Run(cmd)
		tests, err := readReport(report)
		if err == nil {
			err = s.judge(run, tests)
		}
		if err := errors.Join(err, failed); err != nil {
			return fmt.Errorf("%w\nthe output is in %s", err, log.Name())
		}
		return nil
	})
}

func (s *site) ginkgo(ctx context.Context, run suite, report string) (*exec.Cmd, error) {
	kubectl, err := s.KubectlPath(ctx)
	if err != nil {
		return nil, err
	}
	config, err := s.Kubeconfig(ctx)
	if err != nil {
		return nil, err
	}
	args := slices.Concat(run.selection.flags("--"), []string{
		fmt.Sprint("--procs=", run.processes), "--timeout=24h", "--no-color", "--silence-skips", "--force-newlines",
		"--json-report=" + filepath.Base(report), "--output-dir=" + filepath.Dir(report),
		filepath.Join(s.programs, "e2e.test"), "--",
		"--provider=skeleton", "--kubeconfig=" + config, "--kubectl-path=" + kubectl,
	}, run.flags)
	cmd := exec.CommandContext(ctx, filepath.Join(s.programs, "ginkgo"), args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.Path("access")}
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it then writes its report
	cmd.WaitDelay = 2 * time.Minute
	return cmd, nil
}

// progressLog counts all output as progress, although Ginkgo prints the same for each test that passes.
type progressLog struct {
	site   *site
	file   *os.File
	writes int
}

func (l *progressLog) Write(b []byte) (int, error) {
	l.writes++
	l.site.Progress(fmt.Sprint("output ", l.writes, " of the suite"))
	return l.file.Write(b)
}

// judge records the counts. It fails unless each test has passed or has skipped itself for a listed reason.
func (s *site) judge(run suite, tests []test) error {
	var errs []error
	passed := 0
	skipped := 0
	for _, t := range tests {
		allows := func(reason string) bool { return regexp.MustCompile(reason).MatchString(t.Failure.Message) }
		switch {
		case t.State == "passed":
			passed++
		case t.State == "skipped" && slices.ContainsFunc(run.maySkip, allows):
			skipped++
		default:
			errs = append(errs, fmt.Errorf("%s %s: %.300s", t.State, t.name(), t.Failure.Message))
		}
	}
	result := fmt.Sprintf("%d of %d passed", passed, len(tests)-skipped)
	if skipped > 0 {
		result += fmt.Sprintf("; %d do not apply", skipped)
	}
	s.Figure(run.name, result)
	fmt.Fprintln(s.Out, "     ", result)
	if passed == 0 {
		errs = append(errs, errors.New("no test has passed"))
	}
	return errors.Join(errs...)
}
