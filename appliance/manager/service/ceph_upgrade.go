package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// An upgrade of Ceph is a stage in the placement. Each host starts its daemons up to that stage and reports it, and the
// stage advances once all have. A power cut or a failover therefore loses no progress.

// stageTimeout is the time after which a stage counts as blocked. An OSD may convert its data at the first start.
const stageTimeout = 15 * time.Minute

// UpgradeCeph lets the series of Ceph that the monitors' and managers' hosts have committed open the data. A repeated
// request returns the upgrade in progress.
func (m *Manager) UpgradeCeph(
	ctx context.Context, by store.Actor, request api.CephUpgradeRequest,
) (*api.CephVersion, error) {
	if request.Schema != 1 {
		return nil, api.Invalid.Errorf("cannot upgrade Ceph: the request must have schema 1")
	}
	var out api.CephVersion
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		p, f := store.Placement(tx).Clone(), m.facts(tx)
		if out = p.Ceph; out.Stage != "" {
			return nil
		}
		series, why := nextSeries(p, f)
		if why != nil {
			why.Kind, why.Detail = api.Conflict, "cannot upgrade Ceph: "+why.Detail
			return why
		}
		if out = (api.CephVersion{Series: series}); request.DryRun {
			return nil
		}
		tx.Audit(by, "upgrade Ceph", "component/ceph",
			fmt.Sprintf("from %s to %s, no way back", p.CephSeries(), series))
		out.Stage, out.Since = api.CephMonitors, f.now
		p.Ceph = out
		store.Placements().Put(tx, p)
		return nil
	})
	return &out, err
}

// heldHost returns the first host that has committed a series of Ceph that is not confirmed, or nil.
func (f *facts) heldHost(p *api.Placement) *api.Host {
	for _, h := range f.hosts {
		if f.runsCeph(p) && p.HoldsCeph(h) && !h.Software.Updating() {
			return h
		}
	}
	return nil
}

// upgradeHosts returns the hosts with Ceph, including those that are booting and do not report its state yet.
func (f *facts) upgradeHosts(p *api.Placement) []*api.Host {
	hosts := f.cephHosts(p)
	for _, h := range f.hosts {
		if online(h) && h.Monitor == nil && h.CephSeries() != "" &&
			(p.ControlsCeph(h.ID) || len(f.config.Ceph.On(h.Name)) > 0) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// nextSeries returns the series to which Ceph can be upgraded now, or why there is none.
func nextSeries(p *api.Placement, f *facts) (images.Version, *api.Problem) {
	held := f.heldHost(p)
	switch {
	case held == nil:
		return "", &api.Problem{
			Detail: "no host with Ceph has committed a release with a new major version of it",
			Hint:   "install one with roost update start --no-way-back",
		}
	case p.Rebuild != nil:
		return "", &api.Problem{Detail: "its monitors are being rebuilt", Hint: "go back with roost update undo"}
	}
	series := held.CephSeries()
	for _, h := range f.upgradeHosts(p) {
		why, hint := "", "wait for it"
		switch s, c := h.Software, h.Component(api.Ceph); {
		case !online(h):
			why, hint = "is not online", "start it, or remove it with roost host forget "+h.Name
		case s.Updating() || s.Wanted != nil || s.Rollback != "":
			why = "is changing its release"
		case !p.ControlsCeph(h.ID):
		case h.CephSeries() != series:
			why = fmt.Sprintf("has a monitor or a manager, and does not run Ceph %s yet", series)
			hint = "continue or repeat the update, or go back with roost update undo"
		case c == nil || c.State != api.Ready:
			why, hint = "is not ready for it", "see roost host health "+h.Name
		}
		if why != "" {
			return "", &api.Problem{Detail: "host " + h.Name + " " + why, Hint: hint}
		}
	}
	if f.rollout { // an undo would be left half done
		return "", &api.Problem{Detail: "an update is running", Hint: "wait for it; see roost update status"}
	}
	return series, nil
}

// stepCephSeries records the series with which the founder creates the cluster. It has no data to convert.
func stepCephSeries(p *api.Placement, f *facts) string {
	h := f.host(p.Founder)
	if h == nil || h.Software.Updating() || h.CephSeries() == "" ||
		h.CephSeries() == p.CephSeries() || f.reportsCeph() {
		return ""
	}
	p.Ceph = api.CephVersion{Series: h.CephSeries()}
	return "a new Ceph cluster has version " + string(p.Ceph.Series)
}

// stepInheritedCeph records the series of a cluster whose placement has none, as after the restore of a backup of
// release 0.1 or 0.2. It is no upgrade: the data has that series already.
func stepInheritedCeph(p *api.Placement, f *facts) string {
	for _, h := range f.hosts {
		if p.Ceph.Series == "" && h.CephInherited != "" {
			p.Ceph.Series = h.CephInherited
			return fmt.Sprintf("host %s already has data of Ceph %s", h.Name, p.Ceph.Series)
		}
	}
	return ""
}

// stepConvertedCeph resumes an upgrade that only the hosts know of, because an earlier backup has been restored. It
// begins at the OSDs: no earlier monitor ran at the confirmation, and that stage lets the remaining hosts be updated.
func stepConvertedCeph(p *api.Placement, f *facts) string {
	for _, h := range f.hosts {
		if h.CephStage != "" && f.runsCeph(p) && p.HoldsCeph(h) {
			p.Ceph = api.CephVersion{Series: h.CephSeries(), Stage: api.CephOSDs, Since: f.now}
			return fmt.Sprintf("host %s has already converted its data to Ceph %s", h.Name, p.Ceph.Series)
		}
	}
	return ""
}

// stepCephUpgrade advances the upgrade once all hosts have completed its stage.
func stepCephUpgrade(p *api.Placement, f *facts) string {
	if p.Ceph.Stage == "" || !f.runsCeph(p) || p.Rebuild != nil {
		return ""
	}
	if why, _ := stageBlocker(p, f); why != "" {
		return ""
	}
	stages := api.CephStages()
	if next := slices.Index(stages, p.Ceph.Stage) + 1; next < len(stages) {
		p.Ceph.Stage, p.Ceph.Since = stages[next], f.now
		return fmt.Sprintf("the upgrade to Ceph %s is at the stage %s", p.Ceph.Series, p.Ceph.Stage)
	}
	p.Ceph = api.CephVersion{Series: p.Ceph.Series}
	return fmt.Sprintf("the upgrade to Ceph %s is complete", p.Ceph.Series)
}

// stageBlocker returns what the stage waits for and the command that helps, or "" if it is complete. An offline host
// that has committed the series does not count, because it can never run an earlier daemon again.
func stageBlocker(p *api.Placement, f *facts) (why, hint string) {
	managers := 0
	for _, h := range f.upgradeHosts(p) {
		committed := h.CephSeries() == p.Ceph.Series && !h.Software.Updating()
		mayHaveOSDs := osdsOf(h) > 0 || h.Monitor != nil && h.Monitor.HasOSDs ||
			h.Monitor == nil && h.CephSeries() != "" && len(f.config.Ceph.On(h.Name)) > 0
		switch {
		case !committed && p.Ceph.Reached(api.CephOSDs) && mayHaveOSDs:
			return fmt.Sprintf("host %s has not committed a release with Ceph %s", h.Name, p.Ceph.Series),
				"update it with roost update start, or remove it with roost host forget " + h.Name
		case h.CephSeries() != p.Ceph.Series || !online(h):
		case h.CephStage != p.Ceph.Stage:
			return "host " + h.Name + " has not completed this stage", "see roost host health " + h.Name
		case p.Managers.Has(h.ID):
			managers++
		}
	}
	if managers == 0 { // only their hosts change the cluster
		return "no host with a manager is online", "see roost host list"
	}
	return "", ""
}

// upgrades returns the operation of an upgrade of Ceph that is pending or in progress.
func upgrades(p *api.Placement, f *facts) []api.Operation {
	if held := f.heldHost(p); held != nil && p.Ceph.Stage == "" {
		o := api.Operation{Kind: api.PendingUpgrade, Subject: api.Ceph}
		o.Step = fmt.Sprintf("Ceph %s stays stopped until roost update finish", held.CephSeries())
		if _, why := nextSeries(p, f); why != nil {
			o.Step += "; " + why.Detail
		}
		return []api.Operation{o}
	}
	if p.Ceph.Stage == "" || !f.runsCeph(p) {
		return nil
	}
	o := api.Operation{Kind: api.Upgrade, Subject: api.Ceph}
	o.Step = cmp.Or(map[api.State]string{
		api.CephOSDs: "starting the OSDs", api.CephMDS: "starting the metadata servers",
		api.CephCompleting: "excluding the earlier OSDs",
	}[p.Ceph.Stage], "starting the "+string(p.Ceph.Stage)) + " of Ceph " + string(p.Ceph.Series)
	if why, hint := stageBlocker(p, f); why != "" && !f.rollout && f.now.Sub(p.Ceph.Since) > stageTimeout {
		o.Blocker = why + "; " + hint
	} else if why != "" {
		o.Step += "; " + why
	}
	return []api.Operation{o}
}
