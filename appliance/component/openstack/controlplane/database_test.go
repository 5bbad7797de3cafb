package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// server is a database with as much of it as schemas need, and the programs that migrate them. As in MariaDB, a table
// stays that was made before the power went, and making it again fails.
type mariadb struct {
	openstacktest.Machine
	tables map[string][]string // by schema; nil: there is no such schema
	at     map[string][]string // revisions that a schema says it is at
	young  map[string]bool     // rows of our own table; nil: there is none
	latest int                 // number of the image's last migration
	acts   []string
	left   int // acts until the power goes; negative: it stays
}

func (s *mariadb) act(what string) {
	if s.left == 0 {
		panic("no power")
	}
	s.left--
	s.acts = append(s.acts, what)
}

func (s *mariadb) Close() error { return nil }

func (s *mariadb) Query(_ context.Context, query string) (list []string, err error) {
	words := quoted(query)
	switch {
	case strings.Contains(query, "FROM roost.unfinished"):
		if s.young == nil {
			return nil, errors.New("no such table")
		}
		for name := range s.young {
			list = append(list, name)
		}
	case strings.Contains(query, "FROM mysql.db"):
		for _, x := range deployment.AllProjects() {
			for _, known := range x.Schemas {
				list = append(list, known.Name+" "+x.User)
			}
		}
	case strings.Contains(query, "information_schema.schemata"):
		for name := range s.tables {
			list = append(list, name)
		}
	case strings.Contains(query, "cell_mappings"):
		return s.at["cells"], nil
	case strings.HasSuffix(query, ".alembic_version"):
		if len(s.at[words[0]]) == 0 {
			return nil, errors.New("no such table")
		}
		return slices.Clone(s.at[words[0]]), nil
	default:
		err = errors.New("cannot parse " + query)
	}
	return list, err
}

// quoted are the words of a query that are in quotes, of either kind.
func quoted(query string) (words []string) {
	for i, part := range strings.Split(strings.ReplaceAll(query, "'", "`"), "`") {
		if i%2 == 1 {
			words = append(words, part)
		}
	}
	return words
}

func (s *mariadb) Exec(_ context.Context, query string) error {
	words := quoted(query)
	verb, _, _ := strings.Cut(query, " (")
	switch {
	case strings.HasPrefix(query, "CREATE USER"), strings.HasPrefix(query, "GRANT"),
		strings.HasSuffix(query, "EXISTS roost"):
		return nil
	case strings.HasPrefix(query, "CREATE TABLE IF NOT EXISTS roost.unfinished"):
		s.act(verb)
		if s.young == nil {
			s.young = map[string]bool{}
		}
	case strings.HasPrefix(query, "INSERT IGNORE INTO roost.unfinished"):
		s.act(verb)
		if s.tables[words[0]] == nil {
			s.young[words[0]] = true
		}
	case strings.HasPrefix(query, "DELETE FROM roost.unfinished"):
		s.act(query)
		delete(s.young, words[0])
	case strings.HasPrefix(query, "CREATE DATABASE"):
		s.act(query)
		if s.tables[words[0]] == nil {
			s.tables[words[0]] = []string{}
		}
	case strings.HasPrefix(query, "DROP DATABASE"):
		for _, table := range s.tables[words[0]] {
			s.act("drop " + words[0] + "." + table)
			s.tables[words[0]] = s.tables[words[0]][1:]
		}
		s.act(query)
		delete(s.tables, words[0])
		delete(s.at, words[0])
	default:
		return errors.New("cannot parse " + query)
	}
	return nil
}

// RunUnit runs migrations, each of which makes two tables.
func (s *mariadb) RunUnit(_ context.Context, unit string) error {
	if unit == unitCells {
		s.act("cells")
		if len(s.at["nova_api"]) == 0 {
			return errors.New("no table cell_mappings")
		}
		s.at["cells"] = []string{"cell0", "cell1"}
		return nil
	}
	for _, x := range deployment.AllProjects() {
		for _, known := range x.Schemas {
			if syncOf(known) != unit {
				continue
			}
			for _, name := range isSynced(known) {
				if err := s.migrate(name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *mariadb) migrate(name string) error {
	for n := 1; n <= s.latest; n++ {
		revision := fmt.Sprint("r", n)
		if slices.Contains(s.at[name], revision) || len(s.at[name]) > 0 && s.at[name][0] > revision {
			continue
		}
		for _, table := range []string{revision + "a", revision + "b"} {
			s.act("make " + name + "." + table)
			if slices.Contains(s.tables[name], table) {
				return fmt.Errorf("table %s.%s already exists", name, table)
			}
			s.tables[name] = append(s.tables[name], table)
		}
		s.act("revise " + name)
		s.at[name] = []string{revision}
	}
	return nil
}

// ensure has a new daemon see to the schemas, until it is done or the power goes.
func (s *mariadb) ensure(t *testing.T) (err error) {
	t.Helper()
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	h := &Agent{Placed: openstacktest.Placed,
		Part: deployment.Part{Machine: s, Keys: openstacktest.Keys{}, Node: "controller-0"},
		Open: func(string) (Database, error) { return s, nil }, heads: map[string][]string{}}
	for _, x := range deployment.AllProjects() {
		for _, known := range x.Schemas {
			h.heads[known.Migrations] = []string{fmt.Sprint("r", s.latest)}
		}
	}
	for _, step := range openstacktest.Flatten(h.Steps(openstacktest.Controller().Config)) {
		if step.Name != "databases" && step.Name != "cells" && !strings.HasPrefix(step.Name, "schema ") ||
			step.Check(t.Context()) == nil {
			continue
		}
		if err := step.Apply(t.Context()); err != nil {
			return fmt.Errorf("%s: %w", step.Name, err)
		}
		if err := step.Check(t.Context()); err != nil {
			return fmt.Errorf("%s: %w", step.Name, err)
		}
	}
	return nil
}

func newServer(latest int) *mariadb {
	return &mariadb{tables: map[string][]string{}, at: map[string][]string{}, latest: latest, left: -1}
}

// TestSchemas makes every schema from nothing, with the power going before each thing that is done, and going again
// where the next start does it.
func TestSchemas(t *testing.T) {
	whole := newServer(2)
	if err := whole.ensure(t); err != nil {
		t.Fatal(err)
	}
	done := len(whole.acts)
	if err := whole.ensure(t); err != nil || len(whole.acts) != done {
		t.Errorf("at the second look: %v, %v", err, whole.acts[done:])
	}
	for n := range done {
		s := newServer(2)
		s.left = n
		if err := s.ensure(t); err == nil {
			t.Fatalf("died before act %d of %d without a word", n, done)
		}
		s.left = n % 7 // and again soon
		_ = s.ensure(t)
		s.left = -1
		if err := s.ensure(t); err != nil {
			t.Fatalf("died before act %d and %d later, then: %v; did %q", n, n%7, err, s.acts)
		}
		for name, tables := range whole.tables {
			if !slices.Equal(s.tables[name], tables) {
				t.Errorf("died before act %d and %d later: %s has %v, want %v", n, n%7, name, s.tables[name], tables)
			}
		}
	}
}

// TestUpgrade drops no schema that was ever whole: neither where a migration of a new release broke off, nor one that
// was made by a release which did not know of schemas that are not.
func TestUpgrade(t *testing.T) {
	for _, old := range []bool{false, true} {
		for n, broke := 0, true; broke; n++ {
			s := newServer(1)
			if err := s.ensure(t); err != nil {
				t.Fatal(err)
			}
			if old {
				s.young = nil
			}
			before := len(s.acts)
			s.latest = 2
			s.left = n
			broke = s.ensure(t) != nil
			s.left = -1
			_ = s.ensure(t) // the release's gates notice that this fails
			for name, tables := range s.tables {
				if len(tables) < 2 || tables[0] != "r1a" {
					t.Errorf("died before act %d: %s lost its tables: %v", n, name, tables)
				}
			}
			if acts := strings.ToLower(strings.Join(s.acts[before:], "\n")); strings.Contains(acts, "drop") {
				t.Errorf("died before act %d: %s", n, acts)
			}
		}
	}
}
