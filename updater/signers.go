package updater

import (
	"context"
	"slices"

	"roost/updater/slot"
)

// recordSigners adds the signers of the running release to its record, if an earlier updater wrote that.
func (u *Updater) recordSigners(ctx context.Context) error {
	if u.Signers == nil {
		return nil
	}
	facts, err := u.Host.Facts(ctx)
	if err != nil {
		return err
	}
	list, err := u.records().List()
	i := slices.IndexFunc(list, func(i slot.Installed) bool { return i.RootHash == facts.RootHash && i.Signers == nil })
	if i < 0 {
		return err
	}
	list[i].Signers = u.Signers
	return u.records().Put(list[i], func(slot.Installed) bool { return true })
}
