package updater

import (
	"context"
	"slices"
)

// uplinkGate is the name of the result of [Updater.Uplink]. It is not a gate of the release, so a recipe can neither
// omit it nor be exempted from its own gates by it. Sites recognize it in a host's failure, so it must never change.
const uplinkGate = "hub:link"

// checkUplink returns the result of the uplink check, if the host has one. A trial runs it only if it is required.
func (u *Updater) checkUplink(ctx context.Context, s State) []Result {
	if u.Uplink == nil || s.Phase == Trial && !s.requiresUplink() {
		return nil
	}
	checked, err := u.Uplink(ctx, s.Phase == Trial)
	switch {
	case !checked:
		return nil
	case err != nil:
		return []Result{{Name: uplinkGate, Output: err.Error()}}
	}
	return []Result{{Name: uplinkGate, Passed: true}}
}

func (s State) requiresUplink() bool {
	return slices.ContainsFunc(s.Before, func(r Result) bool { return r.Name == uplinkGate && r.Passed })
}

// failingUplink returns the result of the uplink check if it is required and has failed. A missing result is no
// failure, because the site may have left its fleet.
func (s State) failingUplink(results []Result) []Result {
	return slices.DeleteFunc(slices.Clone(results), func(r Result) bool {
		return r.Name != uplinkGate || r.Passed || !s.requiresUplink()
	})
}
