package updater

import (
	"context"
	"fmt"
	"slices"

	"roost/images"
	"roost/updater/boot"
	"roost/updater/slot"
)

// Retired reports that the fallback release was removed from the EFI system partition.
type Retired struct{ Reason string }

func (Retired) event() {}

// retired forgets the fallback release. Only a finished update can lose it.
func (s State) retired(e Retired) State {
	if !s.Phase.Busy() {
		s.Retired = e.Reason
	}
	return s
}

// accept returns an error that wraps ErrIncompatible if a release cannot run on this host.
func (u *Updater) accept(d *images.Declaration, rollback bool) error {
	if u.Accept == nil {
		return nil
	}
	if err := u.Accept(d, rollback); err != nil {
		return fmt.Errorf("%w: %w", ErrIncompatible, err)
	}
	return nil
}

// Retire removes the UKIs of other releases that Accept rejects. A UKI that is only marked bad would still boot when no
// other one does. It does nothing during an update, and is cheap if there is nothing to remove. It must not run
// concurrently with a request.
func (u *Updater) Retire(ctx context.Context, running string) error {
	if s := u.Status(); s.Phase.Busy() || s.Retired != "" {
		return nil
	}
	list, err := u.records().List()
	if err != nil {
		return err
	}
	rejected := func(i slot.Installed) bool { return i.RootHash != running && u.accept(i.Declaration, true) != nil }
	at := slices.IndexFunc(list, rejected)
	if at < 0 {
		return nil
	}
	old := list[at]
	m, err := u.machine(ctx)
	if err == nil {
		err = u.Boot.Use(ctx, func(esp boot.ESP) error { return esp.Collect(ukiOf(m.Running)) })
	}
	if err != nil {
		return fmt.Errorf("cannot retire %s %s: %w", old.Name, old.Version, err)
	}
	reason := fmt.Sprintf("%s %s was retired, because %v", old.Name, old.Version, u.Accept(old.Declaration, true))
	u.Log.Info("removed the fallback release", "reason", reason)
	return u.handle(Retired{Reason: reason})
}
