package component

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSettings(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, "run", "secret")
	desired := File{Path: "run/secret", Mode: 0o600, Text: "word"}
	step := Settings(root, func() ([]File, error) { return []File{desired}, nil })
	write := func() {
		t.Helper()
		if err := step.Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := step.Check(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if step.Check(t.Context()) == nil {
		t.Error("a file that is not there is as it should be")
	}
	write()
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	write()
	if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
		t.Errorf("a file that is as it should be was replaced: %v", err)
	}
	// What a crash left must not lend its mode to the next text.
	if err := os.WriteFile(path+".new", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, desired = range []File{{"run/secret", 0o640, "word"}, {"run/secret", 0o400, "other"}} {
		if step.Check(t.Context()) == nil {
			t.Errorf("the file is taken for %+v", desired)
		}
		write()
		if text, err := os.ReadFile(path); err != nil || string(text) != desired.Text {
			t.Errorf("%q is there, %v; want %q", text, err, desired.Text)
		}
	}
}

// unit is a machine with one unit.
type unit struct {
	Machine
	state   string
	started time.Time
}

func (u unit) UnitState(context.Context, string) (string, error)      { return u.state, nil }
func (u unit) UnitStarted(context.Context, string) (time.Time, error) { return u.started, nil }

func TestRuns(t *testing.T) {
	root := t.TempDir()
	now := time.Now()
	if err := os.WriteFile(filepath.Join(root, "settings"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		unit  unit
		input string
		want  string
	}{
		{unit{state: "active", started: now.Add(time.Hour)}, "settings", ""},
		{unit{state: "reloading", started: now.Add(time.Hour)}, "settings", "x.service is reloading"},
		{unit{state: "active", started: now.Add(-time.Hour)}, "settings", "x.service runs with an older /settings"},
		{unit{state: "active", started: now.Add(time.Hour)}, "other", "x.service has no input: "},
	} {
		got := ""
		if err := Runs(t.Context(), test.unit, root, Unit{Name: "x.service", Reads: []string{test.input}},
			"active"); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v with %s: %q, want %q", test.unit, test.input, got, test.want)
		}
	}
}

// TestSetBack sets the clock back after a file was written: what starts from then on has read it.
func TestSetBack(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, "settings")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, time.Time{}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	runs := func(u unit) error {
		return Runs(t.Context(), u, root, Unit{Name: "x.service", Reads: []string{"settings"}}, "active")
	}
	if err := runs(unit{state: "inactive"}); err == nil {
		t.Error("it runs before it starts")
	}
	if err := runs(unit{state: "active", started: time.Now()}); err != nil {
		t.Error(err)
	}
}
