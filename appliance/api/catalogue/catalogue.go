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

// source concatenates the files of all areas, sorted by name, into one document.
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
		panic(err) // the tests parse these files
	}
	return kinds
})

// All returns every kind that is not retired, ordered by area. Pointers and slices in the kinds are shared and must not
// be modified.
func All() []Kind {
	return slices.DeleteFunc(slices.Clone(embedded()), func(k Kind) bool { return k.Retired })
}

var byID = sync.OnceValue(func() map[string]Kind {
	kinds := map[string]Kind{}
	for _, k := range embedded() {
		kinds[k.ID] = k
	}
	return kinds
})

// Get returns the kind with the given ID.
func Get(id string) (Kind, bool) {
	k, known := byID()[id]
	return k, known
}

const defaultQuiet = Duration(60e9) // default clear delay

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
				k.Quiet = defaultQuiet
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

// relate adds the covering kinds to each kind's causes, and derives its consequences.
func relate(kinds []Kind) {
	explicit := map[string][]string{}
	for _, k := range kinds {
		explicit[k.ID] = k.Causes
	}
	for i := range kinds {
		k := &kinds[i]
		k.ownCauses = k.Causes
		k.Causes = slices.Clone(k.Causes)
		for _, cause := range kinds {
			// An explicit cause wins: an expired certificate takes a host offline, not the reverse.
			if cause.covers(k) && !slices.Contains(k.Causes, cause.ID) && !causedBy(explicit, cause.ID, k.ID) {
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

// covers reports whether k is an implicit cause of other.
func (k Kind) covers(other *Kind) bool { return !other.Independent && k.encloses(other) }

// encloses reports whether k is a covering kind whose entity equals or contains that of other. Two covering kinds with
// the same entity do not enclose each other.
func (k Kind) encloses(other *Kind) bool {
	same := k.Entity == other.Entity && !other.Covers
	return k.Covers && k.ID != other.ID && (same || strings.HasPrefix(other.Entity, k.Entity+"/"))
}

// causedBy reports whether kind id is a direct or indirect consequence of kind from.
func causedBy(causes map[string][]string, id, from string) bool {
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
