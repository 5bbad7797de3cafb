package boot

import (
	"fmt"
	"strings"
)

// Candidate holds the sort keys of a UKI that is not on the partition yet.
type Candidate struct {
	Base    string
	Recipe  string // the sort key is a constant prefix followed by this
	Version string
}

// Plan decides how to give next a trial boot while current is running. The loader prefers the first recipe by name,
// and its newest version. Any other release that an operator requests boots only if current is demoted during the
// trial. Plan fails if the file names would keep the loader from falling back to current after next has crashed on
// every try.
func Plan(current, next Candidate, tries int) (demote bool, err error) {
	for _, demote := range []bool{false, true} {
		if strings.EqualFold(current.Base, next.Base) {
			break
		}
		from := Name{Base: current.Base, Counted: demote}
		trial := Name{Base: next.Base, Counted: true, Left: tries}
		m := Model{Options: tries + 1, Images: []Image{
			{File: from.String(), SortKey: current.Recipe, Version: current.Version, Listed: true},
			{File: trial.String(), SortKey: next.Recipe, Version: next.Version, Listed: true},
		}}
		isFrom := func(i Image) bool { // a demoted name counts its starts too
			name, _ := ParseName(i.File)
			return name.Base == from.Base
		}
		works, _, _ := m.PowerOn(1, func(Image) Outcome { return Up })
		crashes, _, ok := m.PowerOn(tries+1, func(i Image) Outcome {
			if isFrom(i) {
				return Up
			}
			return Reset
		})
		if works.File == trial.Tried().String() && ok && isFrom(crashes) {
			return demote, nil
		}
	}
	return false, fmt.Errorf("cannot put %s on trial beside %s: the loader would not fall back automatically",
		next.Base, current.Base)
}
