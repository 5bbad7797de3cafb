package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/test/scenario"
)

// TestQualify resumes after an exhausted budget and after a failure, and starts again when the product changes.
func TestQualify(t *testing.T) {
	const body = `if exec.Command("sh", "-c", "test ! -e $ROOST_SCENARIO || . ./$ROOST_SCENARIO").Run() != nil { t.Fail() }`
	checkout(t, map[string]string{"test/a_test.go": testFile(body), "test/short": "false", "pxe/a": "1"})
	packages := []string{"./test"}
	table := Table{
		{Name: "short", Tier: tierTest, Limit: 10 * time.Minute, Packages: packages},
		{Name: "build", Tier: tierGate, Limit: time.Hour, Packages: packages},
		{Name: "long", Tier: tierGate, Limit: time.Hour, Packages: packages, After: "build"},
		{Name: "optional", Tier: tierSoak, Limit: time.Minute, Packages: packages},
	}
	qualify := func(budget string, runs int, want string) {
		t.Helper()
		var out strings.Builder
		err := (&run{table: table, out: &out}).qualify(t.Context(), tierGate, budget)
		_, missing, _ := strings.Cut(strings.Join(strings.Fields(out.String()), " "), "ESTIMATE ")
		if (err == nil) != (want == "") || !strings.HasPrefix(missing, want) ||
			strings.Count(out.String(), "To repeat this run") != runs {
			t.Fatalf("budget %q: want %d runs and %q missing; got %v and\n%s", budget, runs, want, err, &out)
		}
	}
	qualify("0", 0, "short never run 10m (limit) long never run 120m (limit)")
	qualify("90m", 1, "long never run 120m (limit) short failed 10m")
	err := (&run{table: table, out: io.Discard}).qualify(t.Context(), tierGate, "0")
	if !strings.Contains(fmt.Sprint(err), "BUDGET=10m\nTo repeat a failure: make soak NAME=short SEED=") {
		t.Errorf("the next step is %v", err)
	}

	// A test that is changed but not committed qualifies nothing.
	write(t, "test/short", "true")
	r := &run{table: table, out: io.Discard}
	if err := r.qualify(t.Context(), tierGate, ""); !strings.Contains(fmt.Sprint(err), "commit or stash test/short") {
		t.Errorf("with uncommitted changes: %v", err)
	}
	if err := r.soak(t.Context(), "short"); err != nil {
		t.Fatal(err)
	}
	commit(t)
	qualify("0", 0, "long never run 120m (limit) short ran with uncommitted changes")
	qualify("", 3, "")
	commit(t)
	qualify("", 0, "")

	// A run does not count if the sources change meanwhile, even if the change is reverted.
	write(t, "pxe/a", "2")
	write(t, "test/short", "echo 3 > ../pxe/a")
	commit(t)
	table = table[:1]
	qualify("", 1, "short ran on other sources")
	write(t, "pxe/a", "2")
	qualify("0", 0, "short ran on other sources")
}

// TestParts runs a row whose first part fails, resumes with that part alone, and then extends the other.
func TestParts(t *testing.T) {
	const body = `t.Run("a", func(t *testing.T) { if _, err := os.Stat("fixed"); err != nil { t.Fail() } })
		t.Run("ab", func(t *testing.T) { if os.Getenv("ROOST_SCENARIO") != "row/two" { t.Fail() } })`
	checkout(t, map[string]string{"test/a_test.go": testFile(body)})
	table, err := parseTable([]byte(`[{scenarios: [{name: row, tier: gate, limit: 80m, packages: [./test],
  shows: little, parts: [{name: one, limit: 10m, tests: [TestA/a]}, {name: two, tests: [TestA/ab]}]}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	r := &run{table: table, out: &out}
	check := func(err error, ok bool, runs int, want string) {
		t.Helper()
		page, _ := table.statusPage(".")
		if (err == nil) != ok || strings.Count(out.String(), "To repeat this run") != runs ||
			!regexp.MustCompile(want).Match(page) {
			t.Fatalf("want %d runs and %q; got %v and\n%s\n%s", runs, want, err, &out, page)
		}
		out.Reset()
	}
	check(r.soak(t.Context(), "row"), false, 2, `1 of 2 parts.*\n.*one.*failed.*\n.*two.*passed.* \w{8} \|\n`)
	write(t, "test/fixed", "")
	commit(t)
	check(r.qualify(t.Context(), tierGate, "20m"), true, 1, "all parts passed")
	table[1].Shows = "more"
	check(r.qualify(t.Context(), tierGate, "20m"), false, 0,
		`1 of 2 parts.*\n.*\n.*more.*since its checks changed.*"little"`)
	check(r.soak(t.Context(), "row/two"), true, 1, "all parts passed")
}

// TestContinuedParts resumes from saved state, and makes that state again when it is missing.
func TestContinuedParts(t *testing.T) {
	const body = `if exec.Command("sh", "-e", "part.sh").Run() != nil { t.Fail() }`
	checkout(t, map[string]string{"test/a_test.go": testFile(body), "test/broken": "b",
		".gitignore": "log", "test/part.sh": `
		part=${ROOST_SCENARIO#*/}; printf $part >>log; [ $part != "$(cat broken)" ]
		mkdir -p "$SAVED"; printf "$part $ROOST_SOURCES" >"$SAVED/part"`})
	row := fmt.Sprint("row", os.Getpid())
	saved, dirErr := scenario.SavedDir(row)
	table, err := parseTable([]byte(`[{scenarios: [{name: ` + row + `, tier: gate, limit: 9m, packages: [./test],
  parts: [{name: a}, {name: b, continues: true}, {name: c, continues: true}]}]}]`))
	if err := errors.Join(dirErr, err); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SAVED", saved)
	defer os.RemoveAll(saved)
	r := &run{table: table, out: t.Output()}
	check := func(err error, ok bool, want string) {
		t.Helper()
		if ran, _ := os.ReadFile("test/log"); (err == nil) != ok || string(ran) != want {
			t.Fatalf("the parts %q ran, want %q; the result is %v", ran, want, err)
		}
		write(t, "test/log", "")
		commit(t)
	}
	check(r.soak(t.Context(), row+"/c"), false, "ab")
	check(r.qualify(t.Context(), tierGate, ""), false, "b")
	write(t, "test/broken", "")
	commit(t)
	if err := os.RemoveAll(saved); err != nil {
		t.Fatal(err)
	}
	check(r.qualify(t.Context(), tierGate, ""), true, "abc")
}

// TestGate runs two scenarios that pass only side by side and with one fixture, and leaves a group to make qualify.
func TestGate(t *testing.T) {
	const body = `if exec.Command("sh", "-e", "meet.sh").Run() != nil { t.Fail() }`
	checkout(t, map[string]string{"test/a_test.go": testFile(body), "pxe/a": "1", "recipes/a": "1", "test/meet.sh": `
		fifo=$ROOST_FIXTURE/fifo; mkfifo "$fifo" || true
		case $ROOST_SCENARIO in busy) echo "$ROOST_RUN" >"$fifo";; idle) [ "$(cat "$fifo")" != "$ROOST_RUN" ];; esac`})
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	packages := []string{"./test"}
	group := &Group{Name: "boot", Paths: []string{"recipes"}}
	table := Table{
		{Name: "busy", Tier: tierGate, Lane: laneComputes, Limit: 5 * time.Minute, Packages: packages},
		{Name: "idle", Tier: tierGate, Lane: laneWaits, Limit: 5 * time.Minute, Packages: packages},
		{Name: "costly", Tier: tierQualify, inputs: group, Follows: []string{"docs/a.md"}, Packages: packages},
	}
	r := &run{table: table, out: t.Output()}
	missing := func(want ...string) {
		t.Helper()
		list, err := table.pending(".", tierQualify)
		var names []string
		for _, p := range list {
			names = append(names, p.Name)
		}
		if err != nil || !slices.Equal(names, want) {
			t.Fatalf("%q are missing, want %q: %v", names, want, err)
		}
	}
	if err := r.qualify(t.Context(), tierGate, ""); err != nil {
		t.Fatal(err)
	}
	missing("costly")
	if err := r.qualify(t.Context(), tierQualify, ""); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
		t.Errorf("the gate has left %v: %v", left, err)
	}
	write(t, "docs/b.md", "new")
	missing()
	write(t, "docs/a.md", "new")
	missing("costly")
	if err := os.Remove("docs/a.md"); err != nil {
		t.Fatal(err)
	}
	write(t, "pxe/a", "2")
	missing("busy", "idle")
	write(t, "recipes/a", "2")
	missing("busy", "idle", "costly")
}

// TestGateEndsWhenSourcesChange keeps a later scenario from passing with the program of the earlier sources.
func TestGateEndsWhenSourcesChange(t *testing.T) {
	checkout(t, map[string]string{"test/a_test.go": testFile(`os.WriteFile("../main.go", nil, 0o644)`)})
	table := Table{{Name: "first", Packages: []string{"./test"}}, {Name: "second", Packages: []string{"./test"}}}
	err := (&run{table: table, out: io.Discard}).qualify(t.Context(), tierGate, "")
	if r, _ := readRecord(".", "second"); err == nil || r != nil {
		t.Errorf("got %v and the record %+v", err, r)
	}
}
