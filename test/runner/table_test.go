package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const root = "../.."

func table(t *testing.T) Table {
	t.Helper()
	table, err := readTable()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// eachFile calls do for each file of the tree whose name has a suffix, with its path from the root.
func eachFile(t *testing.T, suffix string, do func(path, text string)) {
	t.Helper()
	tree := os.DirFS(root)
	err := fs.WalkDir(tree, ".", func(path string, d fs.DirEntry, err error) error {
		if (path == "out" || path == ".git") && d.IsDir() { // .git is a file in a worktree
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, suffix) {
			return err
		}
		text, err := fs.ReadFile(tree, path)
		do(path, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestTable checks each row, and that the tests it names exist.
func TestTable(t *testing.T) {
	exists := map[string]bool{}
	eachFile(t, "_test.go", func(path, text string) {
		for _, found := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllStringSubmatch(text, -1) {
			exists[importPath(filepath.Dir(path))+" "+found[1]] = true
		}
	})
	all := table(t)
	names := map[string]bool{}
	const maxScenarios = 60
	rows := slices.CompactFunc(slices.Clone(all), func(a, b Scenario) bool { return a.row() == b.row() })
	if len(rows) > maxScenarios {
		t.Errorf("%d scenarios, want at most %d; add steps to one that has a suitable site", len(rows), maxScenarios)
	}
	if first := all.ofTier(tierTest)[0].Name; first != packagesName {
		t.Errorf("make test begins with %s", first)
	}
	for _, s := range all {
		if names[s.Name] || !regexp.MustCompile(`^[a-z0-9-]+(/[a-z0-9-]+)?$`).MatchString(s.Name) ||
			len(all.ofTier(s.Name)) > 0 {
			t.Errorf("%q: want a name of its own, in lower case", s.Name)
		}
		if s.After != "" && !names[s.After] {
			t.Errorf("%s comes after %s, which is not above it", s.Name, s.After)
		}
		names[s.Name] = true
		if !slices.Contains([]string{tierRun, tierTest, tierGate, tierQualify, tierSoak}, s.Tier) || s.Shows == "" ||
			len(s.Packages) == 0 {
			t.Errorf("%s needs a tier, packages and a description", s.Name)
		}
		if s.Tier == tierQualify && s.inputs == nil {
			t.Errorf("%s needs a group of groups.yaml, or the tier gate", s.Name)
		}
		if s.Lane != "" && (s.Lane != laneWaits && s.Lane != laneComputes || s.Where != inContainers || s.Continues) {
			t.Errorf("%s: only an independent run with containers can have a lane, which is waits or computes", s.Name)
		}
		if s.Limit < time.Minute && s.Tier != tierRun || s.Limit > 90*time.Minute {
			t.Errorf("%s has a limit of %s; split what takes over 90 minutes into parts", s.Name, s.Limit)
		}
		if !slices.ContainsFunc(environments, func(e environment) bool { return e.name == s.Where }) {
			t.Errorf("%s: where is %q; %s lists the values", s.Name, s.Where, statusPath)
		}
		for _, path := range s.Follows {
			if _, err := os.Stat(filepath.Join(root, path)); err != nil {
				t.Errorf("%s: %v", s.Name, err)
			}
		}
		for _, name := range s.Programs {
			if _, err := findPrograms(name); err != nil {
				t.Errorf("%s: %v", s.Name, err)
			}
		}
		for _, test := range s.Tests {
			test, _, _ = strings.Cut(test, "/")
			found := false
			for _, dir := range s.Packages {
				found = found || exists[importPath(dir)+" "+test]
			}
			if !found {
				t.Errorf("%s names %s, which is not in %v", s.Name, test, s.Packages)
			}
		}
	}
}

func TestStatusPage(t *testing.T) {
	want, err := table(t).statusPage(root)
	if have, _ := os.ReadFile(filepath.Join(root, statusPath)); err != nil || string(have) != string(want) {
		t.Errorf("%s is out of date (%v); run make docs", statusPath, err)
	}
}

// TestNamesAreInTheTable finds tests, and long variants of tests, that wait for a scenario which does not exist.
func TestNamesAreInTheTable(t *testing.T) {
	all := table(t)
	calls := 0
	eachFile(t, "_test.go", func(path, text string) {
		selectors := `scenario\.(Is|Require)\(`
		if strings.HasPrefix(path, "test/e2e/") {
			selectors += `|start\(t,`
		}
		for _, call := range regexp.MustCompile(`\b(`+selectors+`)[^)]*\)`).FindAllString(text, -1) {
			for _, name := range regexp.MustCompile(`"([^"]+)"`).FindAllStringSubmatch(call, -1) {
				calls++
				if _, err := all.find(name[1]); err != nil {
					t.Errorf("%s: %v", path, err)
				}
			}
		}
	})
	if calls == 0 {
		t.Error("found no test that names a scenario")
	}
}

// citation matches the ways in which a text names a scenario: its record, its command, or the word.
var citation = regexp.MustCompile(
	"records/([a-z0-9/-]+)\\.json|(?:NAME|ROOST_SCENARIO)=([a-z0-9/-]+)|[Ss]cenarios?\\s+`([a-z0-9/-]+)`")

// TestDocsCitePassingScenarios keeps documents from resting on a scenario that has failed or never run.
func TestDocsCitePassingScenarios(t *testing.T) {
	all := table(t)
	cited := 0
	eachFile(t, ".md", func(path, text string) {
		for _, found := range citation.FindAllStringSubmatch(text, -1) {
			cited++
			name := strings.Join(found[1:], "")
			parts, err := all.match(name)
			if err != nil {
				t.Errorf("%s cites %s: %v", path, found[0], err)
			}
			for _, s := range parts {
				if r, _ := readRecord(root, s.Name); r == nil || r.Result != passed {
					t.Errorf("%s cites %s, which has no passing record; run make soak NAME=%[2]s", path, s.Name)
				}
			}
		}
	})
	if cited == 0 {
		t.Error("no document cites a scenario")
	}
}

// TestRecords checks that each record belongs to a scenario, and holds nothing of the computer that wrote it.
func TestRecords(t *testing.T) {
	all := table(t)
	eachFile(t, ".json", func(path, text string) {
		name, ok := strings.CutPrefix(strings.TrimSuffix(path, ".json"), recordsDir+"/")
		if !ok {
			return
		}
		if s, _ := all.find(name); s.Name != name {
			t.Errorf("%s belongs to no scenario or part", path)
		}
		r, err := readRecord(root, name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := time.ParseDuration(r.Duration); err != nil || r.Shows == "" {
			t.Errorf("%s needs a duration and a description", path)
		}
		if found := regexp.MustCompile(`://\S+|[" ]/(tmp|home|root)/\S+`).FindString(text); found != "" {
			t.Errorf("%s has the address or path %s", path, found)
		}
	})
}
