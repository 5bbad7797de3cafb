package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"roost/test/scenario"
)

const tablePath = "test/runner/scenarios.yaml"

//go:embed scenarios.yaml
var tableText []byte

// Tiers say which target of the Makefile runs a scenario.
const (
	tierRun     = "run"
	tierTest    = "test"
	tierGate    = "gate"
	tierQualify = "qualify"
	tierSoak    = "soak"
)

// packagesName is the scenario of all tests that belong to no other.
const packagesName = "packages"

// Scenario is one run of go test, with one record: a row of scenarios.yaml, or a part of one, named ROW/PART. That file
// explains the fields.
type Scenario struct {
	Feature           string `yaml:"-"`
	Name, Tier, Where string
	After, Shows      string
	Group, Lane       string
	Disk              float64 // GiB
	Limit             time.Duration
	Needs, Programs   []string
	Packages, Tests   []string
	Follows           []string
	Race, Continues   bool
	Parts             Table // only while the table is parsed

	inputs *Group // nil outside the tier qualify
}

// Table is a list of scenarios, in which the parts of a row are adjacent.
type Table []Scenario

func readTable() (Table, error) {
	groups, err := readGroups()
	if err != nil {
		return nil, err
	}
	t, err := parseTable(tableText)
	for i, s := range t {
		found := slices.IndexFunc(groups, func(g *Group) bool { return g.Name == s.Group })
		if found >= 0 && s.Tier == tierQualify {
			t[i].inputs = groups[found]
		}
	}
	return t, err
}

func parseTable(text []byte) (t Table, err error) {
	var features []struct {
		Feature   string
		Scenarios Table
	}
	if err := decode(text, &features); err != nil {
		return nil, fmt.Errorf("cannot read scenarios.yaml: %w", err)
	}
	for _, f := range features {
		for _, s := range f.Scenarios {
			s.Feature = f.Feature
			t = append(t, s.expand()...)
		}
	}
	return t, nil
}

// expand returns the parts of a row, with the row's fields as their defaults, or the row itself if it has none.
func (s Scenario) expand() (parts Table) {
	if len(s.Parts) == 0 {
		return Table{s}
	}
	for _, p := range s.Parts {
		p.Feature = s.Feature
		p.Name = s.Name + "/" + p.Name
		p.Tier = cmp.Or(p.Tier, s.Tier)
		p.Where = cmp.Or(p.Where, s.Where)
		p.Limit = cmp.Or(p.Limit, s.Limit)
		p.After = cmp.Or(p.After, s.After)
		p.Shows = cmp.Or(p.Shows, s.Shows)
		p.Group = cmp.Or(p.Group, s.Group)
		p.Lane = cmp.Or(p.Lane, s.Lane)
		p.Disk = cmp.Or(p.Disk, s.Disk)
		p.Race = p.Race || s.Race
		p.Needs = slices.Concat(s.Needs, p.Needs)
		p.Programs = slices.Concat(s.Programs, p.Programs)
		p.Packages = slices.Concat(s.Packages, p.Packages)
		p.Follows = slices.Concat(s.Follows, p.Follows)
		p.Tests = slices.Concat(s.Tests, p.Tests)
		parts = append(parts, p)
	}
	return parts
}

// row returns the name without that of the part.
func (s Scenario) row() string {
	row, _, _ := strings.Cut(s.Name, "/")
	return row
}

// missingBefore returns the parts that must run before s, because the state with which it continues is not saved.
func (t Table) missingBefore(s Scenario, sources string) Table {
	end := slices.IndexFunc(t, func(other Scenario) bool { return other.Name == s.Name })
	first := end
	saved := s.row() + "/" + scenario.SavedPart(s.row(), sources)
	for first > 0 && t[first].Continues && t[first-1].Name != saved {
		first--
	}
	return t[first:end]
}

// decode reads YAML, and refuses unknown fields.
func decode(text []byte, into any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	return decoder.Decode(into)
}

// match returns all parts of the named row, or the named part.
func (t Table) match(name string) (Table, error) {
	list := slices.DeleteFunc(slices.Clone(t), func(s Scenario) bool { return s.Name != name && s.row() != name })
	if len(list) == 0 {
		return nil, fmt.Errorf("there is no scenario %q in %s; make soak lists them", name, tablePath)
	}
	return list, nil
}

// find returns the first match.
func (t Table) find(name string) (Scenario, error) {
	list, err := t.match(name)
	if err != nil {
		return Scenario{}, err
	}
	return list[0], nil
}

func (t Table) ofTier(tier string) Table {
	return slices.DeleteFunc(slices.Clone(t), func(s Scenario) bool { return s.Tier != tier })
}

// runs reports whether the scenario runs a test of the package with this import path.
func (s Scenario) runs(pkg, test string) bool {
	selects := func(name string) bool { return strings.HasPrefix(name+"/", test+"/") }
	return (len(s.Tests) == 0 || slices.ContainsFunc(s.Tests, selects)) &&
		slices.ContainsFunc(s.Packages, func(dir string) bool { return importPath(dir) == pkg })
}
