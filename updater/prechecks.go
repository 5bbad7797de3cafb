package updater

import (
	"errors"
	"fmt"

	"roost/images"
)

// Reasons to refuse a request. A refusal changes nothing.
var (
	ErrBusy         = errors.New("an update is in progress")
	ErrFailedBefore = errors.New(
		"this release failed or was rolled back on this machine; clear it to try again")
	ErrOlder        = errors.New("older than the running version; force it to downgrade")
	ErrRebuilt      = errors.New("another build of the running version; force it to replace that")
	ErrFloor        = errors.New("below the rollback floor")
	ErrArchitecture = errors.New("for another architecture")
	ErrName         = errors.New("another recipe's release")
	ErrDoesNotFit   = errors.New("does not fit")
	ErrIncompatible = errors.New("it cannot run in this site")
	ErrNoFallback   = errors.New("no other version to roll back to")
)

// precheck validates a request against the host and its history.
func precheck(s State, r Request) error {
	release := r.Release
	m := r.Machine
	other := r.changesRecipe()
	floor := s.floorOf(release.Name, other)
	problem := func() error {
		switch {
		case release.Architecture != m.Architecture:
			return fmt.Errorf("it is for %s, this machine is %s: %w", release.Architecture,
				m.Architecture, ErrArchitecture)
		case other && !r.ChangeRecipe:
			return fmt.Errorf("this machine runs %s: %w", m.Running.Name, ErrName)
		case s.refuses(r):
			return ErrFailedBefore
		case floor != "" && release.Version.Compare(floor) < 0:
			return fmt.Errorf("floor is %s: %w", floor, ErrFloor)
		}
		if order := release.Version.Compare(m.Running.Version); m.Running.Version != "" && !r.Force && !other {
			if order < 0 {
				return fmt.Errorf("%s runs: %w", m.Running.Version, ErrOlder)
			}
			if order == 0 {
				return ErrRebuilt
			}
		}
		return fits(r)
	}
	if err := problem(); err != nil {
		return fmt.Errorf("cannot update to %s %s: %w", release.Name, release.Version, err)
	}
	return nil
}

func (s State) refuses(r Request) bool {
	for _, refusal := range s.Refused {
		if refusal.Manifest == r.Manifest {
			return true
		}
	}
	return false
}

// spaceFor returns the space that a UKI needs on the EFI system partition. A commit temporarily needs a second copy.
func spaceFor(uki images.Part) int64 {
	const slack = 1 << 20 // directory entries and rounding to clusters
	return 2*uki.Size + slack
}

// fits checks the available space before anything is downloaded.
func fits(r Request) error {
	release := r.Release
	m := r.Machine
	switch {
	case m.Running.RootHash == release.RootHash: // the slot is not written
	case release.Root.Size > m.Spare.Root:
		return fmt.Errorf("root image of %d bytes into a slot of %d: %w", release.Root.Size,
			m.Spare.Root, ErrDoesNotFit)
	case release.Verity.Size > m.Spare.Verity:
		return fmt.Errorf("verity data of %d bytes into a partition of %d: %w", release.Verity.Size,
			m.Spare.Verity, ErrDoesNotFit)
	}
	if need := spaceFor(release.UKI); need > m.ESPSpace {
		return fmt.Errorf("UKI of %d bytes needs %d on the EFI system partition, %d can be freed: %w",
			release.UKI.Size, need, m.ESPSpace, ErrDoesNotFit)
	}
	return nil
}
