package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"
)

const recordsDir = "test/records"

// Results of a scenario.
const (
	passed = "passed"
	failed = "failed"
)

// Record is the last run of a scenario or part. It is committed, so it has no log: logs have paths and addresses.
type Record struct {
	Scenario string    `json:"scenario"`
	Shows    string    `json:"shows"` // behavior that the scenario checked at that time
	Commit   string    `json:"commit"`
	Modified bool      `json:"modified,omitempty"` // the checkout had uncommitted changes
	Sources  string    `json:"sources,omitempty"`  // see sourcesDigest; empty if they changed during the run
	Inputs   string    `json:"inputs,omitempty"`   // digest of the inputs of its group, if it has one
	Manual   string    `json:"manual,omitempty"`   // digest of the documents that it follows, if any
	Date     time.Time `json:"date"`               // time of the start
	Machine  string    `json:"machine"`
	Seed     uint64    `json:"seed"`
	Result   string    `json:"result"`
	Duration string    `json:"duration"`
	CPU      string    `json:"cpu,omitempty"` // CPU time of its programs and machines; empty without cgroups
	Figures  []Figure  `json:"figures"`       // the time and CPU time of each step that passed, and what it measured
}

// Figure is a measurement, with its unit.
type Figure struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// newRecord describes a run that starts now.
func newRecord(root string, s Scenario, seed uint64) (*Record, error) {
	commit, err := git(root, "rev-parse", "HEAD")
	if err != nil {
		return nil, fmt.Errorf("cannot find the commit for the record; run in a clone: %w", err)
	}
	sources, err := sourcesDigest(root)
	if err != nil {
		return nil, err
	}
	inputs, err := s.inputs.digest(root)
	if err != nil {
		return nil, err
	}
	manual, err := s.documentsDigest(root)
	if err != nil {
		return nil, err
	}
	changed, err := changedFiles(root, "HEAD")
	return &Record{Scenario: s.Name, Shows: s.Shows, Commit: commit, Modified: len(changed) > 0, Sources: sources,
		Inputs: inputs, Manual: manual,
		Date: time.Now().UTC().Truncate(time.Second), Machine: machine(), Seed: seed}, err
}

// machine describes this computer.
func machine() string {
	model := runtime.GOARCH
	cpus, _ := os.ReadFile("/proc/cpuinfo") // without it, the architecture has to do
	if found := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(cpus); found != nil {
		model = string(found[1])
	}
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad address
	return fmt.Sprintf("%d CPUs (%s), %.0f GiB", runtime.NumCPU(), model, float64(info.Totalram)/(1<<30))
}

func (r *Record) finish(err error, took, cpu time.Duration, figures []Figure) {
	r.Result = passed
	r.Duration = took.Round(time.Second).String()
	if cpu > 0 {
		r.CPU = cpu.Round(time.Second).String()
	}
	r.Figures = append([]Figure{}, figures...)
	if err != nil {
		r.Result = failed
	}
}

func recordPath(root, name string) string { return filepath.Join(root, recordsDir, name+".json") }

// save writes a record and the status page. It locks the checkout, because two scenarios may end at once.
func (t Table) save(root string, r *Record) error {
	dir, err := os.Open(root)
	if err != nil {
		return err
	}
	defer dir.Close()
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Flock(int(dir.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		return err
	}
	return errors.Join(r.write(root), t.writeStatus(root))
}

func (r *Record) write(root string) error {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	path := recordPath(root, r.Scenario)
	err := errors.Join(encoder.Encode(r), os.MkdirAll(filepath.Dir(path), 0o755),
		os.WriteFile(path, text.Bytes(), 0o644))
	if err != nil {
		return fmt.Errorf("cannot write the record: %w", err)
	}
	return nil
}

// readRecord returns the record of a scenario, or nil if it has never run.
func readRecord(root, name string) (*Record, error) {
	text, err := os.ReadFile(recordPath(root, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := &Record{}
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err == nil && (r.Scenario != name || len(r.Commit) < 40 || r.Result != passed && r.Result != failed) {
		err = errors.New("its scenario, commit or result is missing")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the record of %s: %w; restore it from git and run make docs, or replace it "+
			"with make soak NAME=%[1]s", name, err)
	}
	return r, nil
}

// list prints each scenario with its last result, and how many commits ago that was.
func (t Table) list(out io.Writer, root string) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tTIER\tLIMIT\tRESULT\tTOOK\tAGE\tSHOWS")
	var problems []error
	for _, s := range t {
		result := "never run"
		took := "-"
		age := "-"
		limit := "-"
		if s.Limit > 0 {
			limit = fmt.Sprintf("%.0fm", s.Limit.Minutes())
		}
		if r, err := readRecord(root, s.Name); err != nil {
			result = "unreadable"
			problems = append(problems, err)
		} else if r != nil {
			result = r.Result
			took = r.Duration
			age = "unknown"
			if r.Shows != s.Shows {
				result += ", then changed"
			}
			if n, err := git(root, "rev-list", "--count", "--end-of-options", r.Commit+"..HEAD"); err == nil {
				age = n + " commits"
				if n == "1" {
					age = "1 commit"
				}
			}
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			s.Name, s.Tier, limit, result, took, age, s.Shows)
	}
	fmt.Fprintln(table, "\nRun one with make soak NAME=<name>. Without /<part>, all parts run.")
	return errors.Join(append(problems, table.Flush())...)
}
