package updater

import (
	"context"

	"roost/images"
)

// Skipped reports that the update on trial skips release 0.4.
type Skipped struct{}

func (Skipped) event() {}

// skipped begins the rollback of a trial. The release that the host returns to reports it, and every release reports a
// cause that it does not know verbatim. So the cause is the entire message.
func (s State) skipped() State {
	if s.Phase != Trial {
		return s
	}
	s.Left = &Evidence{Cause: Cause(images.ErrSkippedRelease.Error()), Boot: s.Boot}
	return s.enter(RollingBack)
}

// SkipsRelease reports whether a boot of the root with this hash belongs to an update from a release before 0.4. From
// 0.4 on, a release always records its own declaration when it begins an update.
func (s State) SkipsRelease(rootHash string) bool {
	return s.Phase.Busy() && s.Target != nil && s.Target.RootHash == rootHash &&
		s.From != nil && s.From.RootHash != rootHash && s.From.Declaration.BuiltBy() < images.PreviousLevel
}

// RejectSkip replaces Start and Run in a boot for which [State.SkipsRelease] holds. It writes only the journal and the
// name of the target's UKI. The caller must then reboot, unless no other release boots.
func (u *Updater) RejectSkip(ctx context.Context) (reboot bool, err error) {
	if err := u.Start(ctx); err != nil {
		return true, err // the boot counters run out instead
	}
	if err := u.handle(Skipped{}); err != nil {
		return true, err
	}
	if u.Status().next() == MarkBad {
		_, err = u.Advance(ctx)
	}
	return u.Status().Phase.Busy(), err
}

// declare completes the recorded declaration of the running release. The installer records none, and release 0.4
// records it without its level.
func (u *Updater) declare(recorded *images.Declaration) *images.Declaration {
	switch {
	case recorded == nil:
		return u.Declaration
	case u.Declaration == nil:
		return recorded
	}
	complete := *recorded
	complete.Level = u.Declaration.Level
	return &complete
}
