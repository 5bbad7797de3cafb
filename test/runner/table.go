package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"
)

const tablePath = "test/runner/scenarios.yaml"

//go:embed scenarios.yaml
var tableText []byte

// Tiers say which target of the Makefile runs a scenario.
const (
	tierRun     = "run"
	tierTest    = "test"
	tierQualify = "qualify"
	tierSoak    = "soak"
)

// packagesName is the scenario of all tests that belong to no other.
const packagesName = "packages"

// Scenario is a row of scenarios.yaml, which explains the fields.
type Scenario struct {
	Feature           string `yaml:"-"`
	Name, Tier, Where string
	After, Shows      string
	Limit             time.Duration
	Needs, Programs   []string
	Packages, Tests   []string
	Race              bool
}

// Table is all scenarios.
type Table []Scenario

func readTable() (t Table, err error) {
	var features []struct {
		Feature   string
		Scenarios Table
	}
	if err := decode(tableText, &features); err != nil {
		return nil, fmt.Errorf("cannot read scenarios.yaml: %w", err)
	}
	for _, f := range features {
		for _, s := range f.Scenarios {
			s.Feature = f.Feature
			t = append(t, s)
		}
	}
	return t, nil
}

// decode reads YAML, and refuses unknown fields.
func decode(text []byte, into any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	return decoder.Decode(into)
}

func (t Table) find(name string) (Scenario, error) {
	i := slices.IndexFunc(t, func(s Scenario) bool { return s.Name == name })
	if i < 0 {
		return Scenario{}, fmt.Errorf("there is no scenario %q in %s; make soak lists them", name, tablePath)
	}
	return t[i], nil
}

func (t Table) ofTier(tier string) Table {
	return slices.DeleteFunc(slices.Clone(t), func(s Scenario) bool { return s.Tier != tier })
}

// runs reports whether the scenario runs a test of the package with this import path.
func (s Scenario) runs(pkg, test string) bool {
	return (len(s.Tests) == 0 || slices.Contains(s.Tests, test)) &&
		slices.ContainsFunc(s.Packages, func(dir string) bool { return importPath(dir) == pkg })
}
