package diff

import (
	"fmt"

	"roost/images"
)

// declaration returns the declaration of a release. For a release of an earlier builder, it derives the series from
// the versions of the components.
func declaration(r Release) *images.Declaration {
	if r.Document.Declaration != nil || r.Contents == nil {
		return r.Document.Declaration
	}
	return &images.Declaration{Series: images.Declare(r.Contents.Components).Series}
}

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

// checkDocuments reports what the architectures, rollback floors and features of two releases prevent.
func (d *Diff) checkDocuments(a, b Release) {
	from, to := a.Document, b.Document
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
	for _, f := range []struct{ name, use string }{
		{images.FeaturePlacement, "runs Kubernetes or Ceph on several controllers"},
		{images.FeatureNetwork, "configures the section network or IPv6 ranges"},
		{images.FeatureNetplan, "uses netplan's defaults or the link settings of Roost 0.4"},
		{images.FeatureSupplicant, "authenticates NICs by 802.1X"},
		{images.FeatureHypervisors, "runs OpenStack on several hosts"},
		{images.FeatureCephDisks, "uses Ceph's device classes or singleCopyWrites"},
		{images.FeatureVMImages, "declares VM images in the formats iso, vmdk or vhdx"},
		{images.FeatureStoreShare, "sets kubernetes.storeShare above 320MiB"},
		{images.FeatureAccounts, "has retired its shared credentials"},
		{images.FeatureSecretRotation, "has rotated the secrets of its components"},
	} {
		switch had, has := from.Declaration.Has(f.name), to.Declaration.Has(f.name); {
		case had && !has:
			d.Blockers = append(d.Blockers, fmt.Sprintf("a site that %s refuses %s", f.use, b))
		case has && !had:
			d.NoReturn = append(d.NoReturn, fmt.Sprintf("once a site %s, it refuses %s", f.use, a))
		}
	}
}
