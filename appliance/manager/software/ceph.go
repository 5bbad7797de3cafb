package software

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// A release has one version of Ceph, and a host cannot run the next before an operator has confirmed it. A new major
// version therefore takes two updates. The first has only the controllers and the other hosts with monitors, and stops
// Ceph. After the confirmation, the second takes the remaining hosts one at a time, as usual.

// upgradesCeph reports whether a release has a major version of Ceph that the site's data does not have yet.
func upgradesCeph(tx *store.Tx, release *api.Release) bool {
	from := siteData(tx).Series[images.Ceph]
	to := release.SeriesOf(images.Ceph)
	return from != "" && to != "" && to.Compare(from) > 0
}

// precedesConfirmation reports whether a host is updated before the confirmation of a new major version of Ceph.
func precedesConfirmation(p *api.Placement, h *api.Host) bool {
	return h.Personality.RunsControlPlane() || p.ControlsCeph(h.ID)
}

// limitForCeph returns the hosts that an update may take to its version of Ceph now, and sets its fields accordingly.
func limitForCeph(tx *store.Tx, u, want *api.Update, hosts []*api.Host) ([]*api.Host, *api.Problem) {
	p := store.Placement(tx)
	all := store.Hosts().Scan(tx)
	raises := func(h *api.Host) bool { return direction(h, &u.Release, images.Ceph) > 0 }
	if !p.Ceph.Reached(api.CephOSDs) && slices.ContainsFunc(hosts, raises) {
		return nil, conflict("Ceph is still upgrading its "+string(p.Ceph.Stage), "wait for it; see roost site status")
	}
	// While Ceph is turned off, nothing stops or converts. Its hosts hold the new version when it is turned on again.
	u.UpgradesCeph = upgradesCeph(tx, &u.Release) && slices.ContainsFunc(all, (*api.Host).StoresData)
	if !u.UpgradesCeph {
		return hosts, nil
	}
	first := slices.DeleteFunc(slices.Clone(hosts), func(h *api.Host) bool { return !precedesConfirmation(p, h) })
	earlier := slices.IndexFunc(all, func(h *api.Host) bool {
		r := h.Software.Running
		return h.StoresData() && (r == nil || !r.Declaration.Has(images.FeatureCephUpgrade))
	})
	switch {
	case p.Ceph.Stage != "":
		return nil, conflict("the previous upgrade of Ceph is not complete", "wait for it; see roost site status")
	case earlier >= 0:
		return nil, conflict("the release on host "+all[earlier].Name+" cannot take part in an upgrade of Ceph",
			"first update it to a release with Ceph "+string(p.CephSeries())+" that this version of roost has built")
	case !slices.ContainsFunc(first, func(h *api.Host) bool { return !runs(h, u) }):
		return nil, conflict("its new major version of Ceph has not been confirmed",
			"update all hosts with Ceph's monitors and managers, then run roost update finish")
	case want.Canary > 0 || want.SoakSeconds > 0:
		return nil, conflict("a canary cannot test its new major version of Ceph, which stays stopped",
			"use neither --canary nor --soak")
	}
	if len(first) < len(hosts) {
		u.Only = nil
		for _, h := range first {
			u.Only = append(u.Only, h.Name)
		}
	}
	return first, nil
}

// cephNotes returns what an operator must know about an update to another major version of Ceph.
func cephNotes(tx *store.Tx, u *api.Update, hosts []*api.Host) (list []string) {
	p := store.Placement(tx)
	series := u.Release.SeriesOf(images.Ceph)
	if !u.UpgradesCeph {
		if slices.ContainsFunc(hosts, func(h *api.Host) bool { return direction(h, &u.Release, images.Ceph) > 0 }) {
			list = append(list, fmt.Sprintf("Ceph %s converts a host's OSDs after its commit, and the host cannot "+
				"roll back then", series))
		}
		return list
	}
	from := "first"
	if len(p.Monitors) > 2 {
		from = "second"
	}
	list = []string{
		fmt.Sprintf("the new major version of Ceph is a step without return, so the update needs --no-way-back: "+
			"Ceph %s stays stopped and hosts can roll back until roost update finish, which converts the data; "+
			"the site's backup does not contain that data", series),
		"all data in Ceph is unavailable from the restart of the " + from + " host until roost update finish; " +
			"stop the workloads that use it first",
	}
	if slices.ContainsFunc(without(tx, hosts), func(h *api.Host) bool {
		return h.Phase == api.InService && !precedesConfirmation(p, h)
	}) {
		list = append(list, "only controllers and hosts with Ceph's monitors are updated now; start the update again "+
			"after roost update finish, because CephFS and S3 wait for all hosts with OSDs")
	}
	return list
}

// stopsCeph reports whether an update continues or undoes one that has begun to stop Ceph for an upgrade. It must not
// wait for Ceph, which cannot recover before all of its hosts have the same version again.
func stopsCeph(u *api.Update, p *api.Placement, hosts map[string]*api.Host) bool {
	for _, h := range hosts {
		included := func(hu api.HostUpdate) bool { return hu.Host == h.ID }
		if p.HoldsCeph(h) && (u.UpgradesCeph || u.Undoes != "" && slices.ContainsFunc(u.Hosts, included)) {
			return true
		}
	}
	return false
}

// stoppedCephAlarms returns the kinds of alarm that follow from stopped daemons of Ceph.
func stoppedCephAlarms() []string {
	return []string{"ceph-silent", "ceph-stopped", copiesKind, "ceph-monitor-down", "ceph-disk-down", "ceph-not-ready"}
}
