package test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWords rejects the words of testdata/dialect.txt in file names, identifiers, comments, messages and the manual.
// Names that a release has published are exempt: struct tags, code spans in Markdown, and lines marked "frozen:".
func TestWords(t *testing.T) {
	d := readDialect(t)
	root := os.DirFS("..")
	checked := 0
	err := fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && name != "." && (e.Name()[0] == '.' || e.Name() == "testdata" || name == "out" ||
			name == "docs/reference"): // generated from text that is checked
			return fs.SkipDir
		case !slices.Contains([]string{".go", ".yaml", ".html", ".js", ".css", ".md", ".txtar"}, path.Ext(name)) ||
			strings.HasSuffix(name, ".min.js") || name == "test/words_test.go":
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, finding := range d.check(name, string(text)) {
			t.Error(finding)
		}
		checked++
		return err
	})
	if err != nil || checked < 1000 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}

func TestDialectCheck(t *testing.T) {
	d := readDialect(t)
	for _, test := range []struct {
		name, text string
		want       int
	}{
		{"a/forsaken.go", "", 1},
		{"a/b.go", "func (m *Manager) Obey()", 1},
		{"a/b.go", "var APIRivals, max_patience int", 2},
		{"a/b.go", "// It sends a pulse.\n// It says that it is put aside.", 2},
		{"a/b.go", "// It recommends a heartbeat.", 0},
		{"a/b.go", "Conflicts []string `json:\"rivals\"`", 0},
		{"a/b.go", `const Removed = "forsaken" // frozen: JSON value`, 0},
		{"a/b_test.go", "// It sends a pulse.", 0},
		{"a/b_test.go", "func TestJourney()", 1},
		{"docs/a.md", "The JSON value is `forsaken`.", 0},
	} {
		if got := d.check(test.name, test.text); len(got) != test.want {
			t.Errorf("%s: %q: got %q, want %d findings", test.name, test.text, got, test.want)
		}
	}
}

// dialect maps each rejected word or phrase, in lower case, to its rule.
type dialect map[string]wordRule

type wordRule struct {
	inTests bool // it applies to tests, too
	use     string
}

func readDialect(t *testing.T) dialect {
	t.Helper()
	text, err := os.ReadFile("testdata/dialect.txt")
	if err != nil {
		t.Fatal(err)
	}
	d := dialect{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		fields := strings.Split(strings.TrimSpace(line), "\t")
		if len(fields) != 3 || fields[1] != "all" && fields[1] != "product" {
			t.Fatalf("cannot parse %q", line)
		}
		for word := range strings.SplitSeq(fields[0], "|") {
			d[word] = wordRule{inTests: fields[1] == "all", use: fields[2]}
		}
	}
	return d
}

var (
	structTag = regexp.MustCompile(`\b(json|yaml):"[^"]*"`)
	codeSpan  = regexp.MustCompile("`[^`]*`|^[a-z]+:") // or a key in a YAML block
)

// check returns a finding for each rejected word in a file's name, which counts as line 0, and in its text.
func (d dialect) check(name, text string) (findings []string) {
	test := strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "test/") ||
		strings.HasSuffix(path.Dir(name), "test")
	for n, line := range strings.Split(path.Base(name)+"\n"+text, "\n") {
		switch {
		case strings.Contains(line, "frozen:"),
			path.Ext(name) == ".yaml" && strings.Contains(line, "  // "): // Go source, whose digest is in a lock
			continue
		case path.Ext(name) == ".md":
			line = codeSpan.ReplaceAllString(line, "")
		case strings.Contains(line, "`"):
			line = structTag.ReplaceAllString(line, "")
		}
		words := splitWords(line)
		for i, word := range words {
			rule, found := d[word]
			if !found && i > 0 {
				word = words[i-1] + " " + word
				rule, found = d[word]
			}
			if found && (rule.inTests || !test) {
				findings = append(findings, fmt.Sprintf("%s:%d: replace %q; use: %s", name, n, word, rule.use))
			}
		}
	}
	return findings
}

// splitWords returns the ASCII words of a line in lower case, and splits camelCase.
func splitWords(line string) (words []string) {
	upper := func(i int) bool { return i < len(line) && 'A' <= line[i] && line[i] <= 'Z' }
	lower := func(i int) bool { return i < len(line) && 'a' <= line[i] && line[i] <= 'z' }
	start := 0
	for i := range len(line) + 1 {
		letter := upper(i) || lower(i)
		if letter && !(upper(i) && i > start && (lower(i-1) || lower(i+1))) {
			continue
		}
		if i > start {
			words = append(words, strings.ToLower(line[start:i]))
		}
		start = i
		if !letter {
			start++
		}
	}
	return words
}
