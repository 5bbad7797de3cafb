package operation

import (
	"fmt"
	"strconv"
	"strings"

	"roost/appliance/api"
)

// Recurrence is the meaning of an [Observation] whose operation has ended already.
type Recurrence int

const (
	// Once is for an ID that belongs to one request. Its result is final, and the observation is ignored.
	Once Recurrence = iota
	// Numbered is for an ID that several requests or attempts share. Each is a new operation: ID, ID.2, and so on.
	Numbered
	// Replacing is for a change that the site repeats by itself. The new operation replaces the earlier one.
	Replacing
)

// identify returns the observations that have not ended before, each with the ID of its operation.
func identify(current []Observation, stored []api.Operation) (list []Observation) {
	for _, seen := range current {
		record, number := lastAttempt(stored, seen.ID)
		switch {
		case record == nil || seen.Recurrence == Replacing:
		case !record.HasEnded():
			seen.ID = record.ID
		case seen.Recurrence == Numbered && seen.Error == "":
			seen.ID = fmt.Sprintf("%s.%d", seen.ID, number+1)
		default:
			continue
		}
		list = append(list, seen)
	}
	return list
}

// lastAttempt returns the newest operation with a machine's ID and its number, or nil.
func lastAttempt(stored []api.Operation, id string) (last *api.Operation, highest int) {
	for i := range stored {
		if base, number := splitID(stored[i].ID); base == id && number > highest {
			last = &stored[i]
			highest = number
		}
	}
	return last, highest
}

// splitID returns the ID under which its machine knows an operation, and its number.
func splitID(id string) (base string, number int) {
	base, suffix, _ := strings.Cut(id, ".")
	number, err := strconv.Atoi(suffix)
	if err != nil {
		return id, 1
	}
	return base, number
}
