package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// checkout makes a git repository of a module named roost with these files, and changes to it.
func checkout(t *testing.T, files map[string]string) {
	t.Setenv("GOTMPDIR", t.TempDir()) // a go command that is stopped leaves its files
	t.Chdir(t.TempDir())
	write(t, "go.mod", "module roost\n\ngo 1.26\n")
	write(t, statusPath, "")
	for name, text := range files {
		write(t, name, text)
	}
	if _, err := git(".", "init"); err != nil {
		t.Fatal(err)
	}
	commit(t)
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func commit(t *testing.T) {
	t.Helper()
	for _, args := range [][]string{
		{"add", "."},
		{"-c", "user.name=t", "-c", "user.email=t@example.org", "-c", "commit.gpgsign=false", "commit", "-m", "c"},
	} {
		if _, err := git(".", args...); err != nil {
			t.Fatal(err)
		}
	}
}

func testFile(body string) string {
	return `package p; import ("os"; "os/exec"; "testing"); var _, _ = os.Args, exec.ErrDot
		func TestA(t *testing.T) { ` + body + " }"
}

// TestVerdicts has the real go test run what must not pass, and what may.
func TestVerdicts(t *testing.T) {
	tests := []struct{ name, body, test, want string }{
		{"passes", "", "TestA", ""},
		{"fails", `t.Error("wrong answer")`, "", "wrong answer"},
		{"exits", "os.Exit(3)", "", "package roost/exits failed"},
		{"syntax", "if", "", "package roost/syntax failed"},
		{"renamed", "", "TestB", "test TestB did not run"},
		{"skips", `t.Skip("needs root")`, "", "needs root"},
		{"subtest", `t.Run("b", func(t *testing.T) { t.SkipNow() })`, "", "TestA/b was skipped"},
		{"moved", `t.Skip("runs in scenario long")`, "", ""},
		{"shard", `t.Skip("runs in scenario long, missing")`, "", "was skipped"},
		{"orphan", `t.Skip("runs in scenario long")`, "", "was skipped"},
		{"hangs", `exec.Command("sleep", "60").Run()`, "", "time limit"},
	}
	files := map[string]string{}
	for _, test := range tests {
		files[test.name+"/a_test.go"] = testFile(test.body)
	}
	checkout(t, files)
	table := Table{{Name: "long", Packages: []string{"./moved", "./shard"}, Tests: []string{"TestA"}}}
	for _, test := range tests {
		s := Scenario{Name: "short", Limit: time.Hour, Packages: []string{"./" + test.name}}
		s.Tests = strings.Fields(test.test)
		if test.name == "hangs" {
			s.Limit = time.Millisecond
		}
		err := (&run{table: table, out: io.Discard}).test(t.Context(), s, "")
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}

// TestSoak breaks what a scenario reads, where Go's test cache cannot see it: the failure replaces the passing record.
func TestSoak(t *testing.T) {
	const body = `t.Attr("figure", "seed\t"+os.Getenv("ROOST_SEED"))
		if exec.Command("test", "-e", "broken").Run() == nil || os.Getenv("ROOST_SOURCES") == "" { t.Fail() }`
	checkout(t, map[string]string{"p/a_test.go": testFile(body)})
	t.Setenv("ROOST_SEED", "7")
	table := Table{{Name: "long", Limit: time.Hour, Packages: []string{"./p"}, Tests: []string{"TestA"}}, {Name: "b"}}
	soak := func(want string, modified bool) {
		t.Helper()
		err := (&run{table: table, out: io.Discard}).soak(t.Context(), "long")
		r, _ := readRecord(".", "long")
		if (err == nil) != (want == passed) || r == nil || r.Result != want || r.Modified != modified || r.Seed != 7 ||
			!slices.Equal(r.Figures, []Figure{{"seed", "7"}}) {
			t.Fatalf("got %v and the record %+v, want one that has %s", err, r, want)
		}
	}
	soak(passed, false)
	write(t, "p/broken", "")
	soak(failed, true)
	if page, _ := os.ReadFile(statusPath); !regexp.MustCompile(`long.*failed.*modified.*\n.*no record`).Match(page) {
		t.Errorf("the status page is\n%s", page)
	}

	commit(t)
	var out strings.Builder
	if err := table.list(&out, "."); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(out.String(), "\n")
	if !strings.Contains(lines[1], failed) || !strings.Contains(lines[1], " 1 commit") ||
		!strings.Contains(lines[2], "never run") {
		t.Errorf("the list is\n%s", out.String())
	}
}

func TestChangedPackages(t *testing.T) {
	checkout(t, map[string]string{"main.go": "", "a/a.go": "", "a/b/b.go": "", "c/c.go": "", "test/t_test.go": ""})
	want := func(base string, packages ...string) {
		t.Helper()
		if got, err := changedPackages(".", base); err != nil || !slices.Equal(got, packages) {
			t.Errorf("since %q: %q, %v; want %q", base, got, err, packages)
		}
	}
	for _, name := range []string{"README.md", recordsDir + "/x.json", "test/tools/go.mod", "test/tools/x.go"} {
		write(t, name, "new")
	}
	want("")
	write(t, "a/b/b.go", "changed")
	write(t, "c/testdata/init/main.go", "new")
	want("", "./a/b", "./c")
	commit(t)
	want("", "./a/b", "./c") // the last commit
	write(t, "a/static/page.html", "new")
	write(t, "test/script/help.txtar", "new")
	want("", "./.", "./a")
	want("HEAD~", "./.", "./a", "./a/b", "./c")
	write(t, "go.mod", "changed")
	want("", "./...")
	if _, err := changedPackages(".", "nowhere"); err == nil {
		t.Error("an unknown commit is accepted")
	}
}
