package updater

import (
	"fmt"
	"strings"

	"roost/updater/slot"
)

// runs reports whether a boot runs a release.
func (e Started) runs(i slot.Installed) bool {
	return e.RootHash == i.RootHash && (e.File == "" || i.File == "" || strings.EqualFold(e.File, i.File))
}

// runs reports which of the update's two releases a boot runs. It compares the root hash or, if both releases have the
// same root, the name of the UKI.
func (s State) runs(e Started) (onTarget, onFrom bool) {
	if s.Target.RootHash == s.From.RootHash {
		return e.runs(s.Target.Installed), e.runs(*s.From)
	}
	return e.RootHash == s.Target.RootHash, e.RootHash == s.From.RootHash
}

// started handles a start of the daemon, which may be a plain restart, a trial boot or a completed rollback.
func (s State) started(e Started) State {
	if s.Target == nil || s.From == nil {
		return s
	}
	restart := e.Boot == s.Boot
	onTarget, onFrom := s.runs(e)
	switch s.Phase {
	case Fetched, Written, Verified:
		if !onFrom {
			return s.unexpectedBoot(e)
		}
		s.Boot = e.Boot
		return s
	case Armed:
		if restart {
			return s
		}
		return s.firstStart(e, onTarget, onFrom)
	case Trial, Healthy:
		if onTarget && !restart {
			s.Boot = e.Boot
			s.Streak = 0
			s.Starts++
		}
		if onTarget {
			return s
		}
	case RollingBack:
		if onTarget && !restart {
			return s.rollbackIncomplete(e)
		}
		if onTarget {
			return s
		}
	case Committed:
		if onTarget || !onFrom {
			return s
		}
		s.Left = &Evidence{Boot: s.Boot}
		if s.changesRecipe() {
			s = s.withFloorOf(s.Target.Name)
		}
	case Returned:
		if onTarget && !onFrom { // aborted while armed, but booted anyway
			return s.enter(RollingBack).rollbackIncomplete(e)
		}
		return s
	case RolledBack, Failed:
		if onTarget && e.Trial && !onFrom { // booted again after the rollback, so roll back again
			left := Evidence{Cause: CausePassed}
			if s.Left != nil {
				left.Cause = s.Left.Cause
			}
			s.Left = &left
			s.Starts = 0
			return s.enter(RollingBack).rollbackIncomplete(e)
		}
		return s
	default:
		return s
	}
	if !onFrom {
		return s.unexpectedBoot(e)
	}
	return s.returned(e)
}

// rollbackIncomplete handles a boot of the release that the host is rolling back from. Either power failed before the
// release was marked bad, or the loader found nothing else to boot. The release is marked again. To avoid an endless
// reboot loop, the host stays on it after the release's number of tries plus two.
func (s State) rollbackIncomplete(e Started) State {
	s.Boot = e.Boot
	s.Done = false
	s.Starts++
	if s.Starts > max(s.Target.Update.Tries, 1)+2 {
		s.Reason = fmt.Sprintf("cannot roll back %s (%s): no other version boots", s.Target.Version, s.Left.Cause)
		s.From = nil
		return s.enter(Failed)
	}
	return s
}

// firstStart handles the first boot after arming began.
func (s State) firstStart(e Started, onTarget, onFrom bool) State {
	switch {
	case onTarget:
		s.Boot = e.Boot
		s.Starts++
		return s.enter(Trial)
	case !onFrom:
		return s.unexpectedBoot(e)
	case !s.Done && (e.Target == nil || e.Target.Counted && e.Target.Done == 0 && e.Target.Left > 0):
		s.Boot = e.Boot // power failed before the trial could begin
		return s
	}
	s.Left = &Evidence{}
	return s.returned(e)
}

// returned handles a boot of the old version after the new one booted or should have booted.
func (s State) returned(e Started) State {
	left := Evidence{}
	if s.Left != nil {
		left = *s.Left
	}
	if e.Target != nil {
		left.Tries = e.Target.Done
	}
	if left.Boot == "" && s.Starts > 0 {
		left.Boot = s.Boot
	}
	if left.Cause == "" {
		left.Cause = cause(s, e)
	}
	left.Detail = "" // triggers Gather
	s.Left = &left
	s.Boot = e.Boot
	return s.enter(Returned)
}

// cause infers the cause of a rollback from the boot that followed it. When the firmware rejects an image, it uses a
// later boot option than before the update. That earlier option need not be the first, because many servers try the
// network first.
func cause(s State, e Started) Cause {
	switch {
	case e.Target == nil:
		return CauseVanished
	case !e.Target.Bad():
		return CausePassed
	case e.Option > s.Option && s.Starts == 0:
		return CauseFirmware
	}
	return CauseHang // Gather may find it was a panic
}

// unexpectedBoot handles a boot of neither version. Something outside the updater selected it, so the update fails.
func (s State) unexpectedBoot(e Started) State {
	s.Reason = fmt.Sprintf("the machine booted a version that is not part of the update (%s, root hash %.12s…)",
		e.File, e.RootHash)
	s.Boot = e.Boot
	return s.enter(Failed)
}

// detail returns a one-line explanation for the operator.
func detail(e Evidence) string {
	tries := fmt.Sprintf("%d boot attempts", e.Tries)
	if e.Tries == 1 {
		tries = "1 boot attempt"
	}
	switch e.Cause {
	case CauseGate:
		var names []string
		for _, gate := range e.Gates {
			names = append(names, gate.Name)
		}
		return fmt.Sprintf("health gates failed during the trial boot: %s", strings.Join(names, ", "))
	case CausePanic:
		return fmt.Sprintf("the kernel panicked; %s used up", tries)
	case CauseHang:
		return fmt.Sprintf("hung, or crashed without leaving a record; %s used up", tries)
	case CauseFirmware:
		return fmt.Sprintf("the firmware did not load the kernel image; %s used up", tries)
	case CausePassed:
		return "the boot loader started the old version though the new one had attempts left"
	case CauseVanished:
		return "the new kernel image is gone from the EFI system partition"
	case CauseRequested:
		return "rolled back on request"
	}
	return string(e.Cause)
}
