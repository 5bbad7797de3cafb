package catalogue

import (
	"bytes"
	"embed"
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

//go:embed kinds/*.yaml
var files embed.FS

// source returns the files of all areas as one document, in the order of their names.
func source() []byte {
	var text []byte
	areas, _ := files.ReadDir("kinds") // embedded files are always readable
	for _, area := range areas {
		data, _ := files.ReadFile("kinds/" + area.Name())
		text = append(text, data...)
	}
	return text
}

var embedded = sync.OnceValue(func() []Kind {
	kinds, err := Parse(source())
	if err != nil {
		panic(err) // the tests have read these files
	}
	return kinds
})

// All returns every kind, area by area. What the kinds point to is shared: do not change it.
func All() []Kind { return slices.Clone(embedded()) }

var byID = sync.OnceValue(func() map[string]Kind {
	kinds := map[string]Kind{}
	for _, k := range embedded() {
		kinds[k.ID] = k
	}
	return kinds
})

// Get returns the kind with an id.
func Get(id string) (Kind, bool) {
	k, known := byID()[id]
	return k, known
}

const quiet = Duration(60e9) // unless a kind says otherwise

// Parse reads and validates a catalogue.
func Parse(text []byte) ([]Kind, error) {
	var areas []struct {
		Area  string `yaml:"area"`
		Kinds []Kind `yaml:"kinds"`
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&areas); err != nil {
		return nil, fmt.Errorf("cannot read catalogue of alarms: %w", err)
	}
	var kinds []Kind
	for _, area := range areas {
		for _, k := range area.Kinds {
			k.Area = area.Area
			if k.Quiet == 0 {
				k.Quiet = quiet
			}
			kinds = append(kinds, k)
		}
	}
	relate(kinds)
	if err := Validate(kinds); err != nil {
		return nil, err
	}
	return kinds, nil
}

// relate adds to each kind the causes that cover it, and its consequences.
func relate(kinds []Kind) {
	written := map[string][]string{}
	for _, k := range kinds {
		written[k.ID] = k.Causes
	}
	for i := range kinds {
		k := &kinds[i]
		k.ownCauses, k.Causes = k.Causes, slices.Clone(k.Causes)
		for _, cause := range kinds {
			// What is written wins: an expired certificate takes a host offline, not the other way round.
			if cause.covers(k) && !slices.Contains(k.Causes, cause.ID) && !follows(written, cause.ID, k.ID) {
				k.Causes = append(k.Causes, cause.ID)
			}
		}
	}
	for i := range kinds {
		for _, k := range kinds {
			if !slices.Contains(k.Causes, kinds[i].ID) {
				if k.Independent && kinds[i].encloses(&k) {
					kinds[i].uncovered = append(kinds[i].uncovered, k.ID)
				}
				continue
			}
			kinds[i].Consequences = append(kinds[i].Consequences, k.ID)
			if !kinds[i].covers(&k) {
				kinds[i].otherConsequences = append(kinds[i].otherConsequences, k.ID)
			}
		}
	}
}

// covers reports whether a kind causes other without being named by it.
func (k Kind) covers(other *Kind) bool { return !other.Independent && k.encloses(other) }

// encloses reports whether a covering kind is about the entity of other, or that is a part of it. Of two kinds that
// cover the same entity, neither encloses the other.
func (k Kind) encloses(other *Kind) bool {
	same := k.Entity == other.Entity && !other.Covers
	return k.Covers && k.ID != other.ID && (same || strings.HasPrefix(other.Entity, k.Entity+"/"))
}

// follows reports whether a kind follows from another, directly or not.
func follows(causes map[string][]string, id, from string) bool {
	seen := map[string]bool{}
	open := []string{id}
	for len(open) > 0 {
		last := open[len(open)-1]
		open = open[:len(open)-1]
		for _, cause := range causes[last] {
			if cause == from {
				return true
			}
			if !seen[cause] {
				seen[cause] = true
				open = append(open, cause)
			}
		}
	}
	return false
}
