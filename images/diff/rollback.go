package diff

import (
	"fmt"

	"roost/images"
)

// checkSeries reports the components whose data cannot make the step, or cannot return from it.
func (d *Diff) checkSeries(from, to *images.Declaration, b Release) {
	for _, old := range from.Series {
		next := to.Of(old.Component)
		if next == nil {
			continue
		}
		if err := to.CheckData(old.Component, old.Name); err != nil {
			d.Blockers = append(d.Blockers, fmt.Sprintf("%s: %v", b, err))
		}
		if next.Accepts(old.Name) && !old.Accepts(next.Name) {
			text := fmt.Sprintf("%s %s converts its data, and cannot go back to %s", old.Component, next.Name, old.Name)
			if old.Component == images.OpenStack {
				text += ", except with roost update undo"
			}
			if old.Component == images.Ceph {
				text += " after roost update finish; all data in Ceph is unavailable during the update"
			}
			d.NoReturn = append(d.NoReturn, text)
		}
	}
}

// checkDocuments reports what the architectures, rollback floors, levels and features of two releases prevent.
func (d *Diff) checkDocuments(a, b Release) {
	from := a.Document
	to := b.Document
	if from.Architecture != to.Architecture {
		d.Blockers = append(d.Blockers, fmt.Sprintf("%s is for %s, not %s", b, to.Architecture, from.Architecture))
	}
	below := func(r, other *images.Release) bool { // each recipe has its own floor
		floor := other.Update.RollbackFloor
		return r.Name == other.Name && floor != "" && r.Version.Compare(floor) < 0
	}
	if below(to, from) {
		d.Blockers = append(d.Blockers, fmt.Sprintf("%s is below the rollback floor %s", b, from.Update.RollbackFloor))
	}
	if below(from, to) {
		d.NoReturn = append(d.NoReturn,
			fmt.Sprintf("after the commit, %s is below the rollback floor %s", a, to.Update.RollbackFloor))
	}
	if from.Signers.PolicyID() != "" && to.Signers.PolicyID() == "" {
		d.Blockers = append(d.Blockers, fmt.Sprintf("an encrypted host refuses %s", b))
	}
	if err := to.Declaration.CheckSupported(); err != nil {
		d.Blockers = append(d.Blockers, fmt.Sprintf("%s: %v", b, err))
	}
	if from.Declaration.BuiltBy().Skips(to.Declaration.BuiltBy()) {
		d.Blockers = append(d.Blockers, images.ErrSkippedRelease.Error())
	}
	switch had, has := from.Declaration.Has(images.FeatureSupplicant), to.Declaration.Has(images.FeatureSupplicant); {
	case had && !has:
		d.Blockers = append(d.Blockers, fmt.Sprintf("a site that authenticates NICs by 802.1X refuses %s", b))
	case has && !had:
		d.NoReturn = append(d.NoReturn, fmt.Sprintf("once a site authenticates NICs by 802.1X, it refuses %s", a))
	}
}
