package ceph

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/images"
)

// An upgrade of Ceph is a stage in the placement. Each host starts its daemons up to that stage and reports it, and the
// stage advances once all have. A power cut or a failover therefore loses no progress.

// stageTimeout is the time after which a stage counts as blocked. An OSD may convert its data at the first start.
const stageTimeout = 15 * time.Minute

// heldHost returns the first host that has committed a series of Ceph that is not confirmed, or nil.
func heldHost(p *api.Placement, f *site.Facts) *api.Host {
	for _, h := range f.Hosts {
		if f.RunsCeph(p) && p.HoldsCeph(h) && !h.Software.Updating() {
			return h
		}
	}
	return nil
}

// upgradeHosts returns the hosts with Ceph, including those that are booting and do not report its state yet.
func upgradeHosts(p *api.Placement, f *site.Facts) []*api.Host {
	hosts := daemonHosts(p, f)
	for _, h := range f.Hosts {
		if site.Online(h) && h.Monitor == nil && h.CephSeries() != "" &&
			(p.ControlsCeph(h.ID) || len(f.Config.Ceph.On(h.Name)) > 0) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// NextSeries returns the series to which Ceph can be upgraded now, or why there is none.
func NextSeries(p *api.Placement, f *site.Facts) (images.Version, *api.Problem) {
	held := heldHost(p, f)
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
	for _, h := range upgradeHosts(p, f) {
		why := ""
		hint := "wait for it"
		switch s, c := h.Software, h.Component(api.Ceph); {
		case !site.Online(h):
			why = "is not online"
			hint = "start it, or remove it with roost host forget " + h.Name
		case s.Updating() || s.Wanted != nil || s.Rollback != "":
			why = "is changing its release"
		case !p.ControlsCeph(h.ID):
		case h.CephSeries() != series:
			why = fmt.Sprintf("has a monitor or a manager, and does not run Ceph %s yet", series)
			hint = "continue or repeat the update, or go back with roost update undo"
		case c == nil || c.State != api.Ready:
			why = "is not ready for it"
			hint = "see roost host health " + h.Name
		}
		if why != "" {
			return "", &api.Problem{Detail: "host " + h.Name + " " + why, Hint: hint}
		}
	}
	if f.Rollout { // an undo would be left half done
		return "", &api.Problem{Detail: "an update is running", Hint: "wait for it; see roost update status"}
	}
	return series, nil
}

// stepSeries records the series with which the founder creates the cluster. It has no data to convert.
func stepSeries(p *api.Placement, f *site.Facts) string {
	h := f.Host(p.Founder)
	if h == nil || h.Software.Updating() || h.CephSeries() == "" ||
		h.CephSeries() == p.CephSeries() || f.ReportsCeph() {
		return ""
	}
	p.Ceph = api.CephVersion{Series: h.CephSeries()}
	return "a new Ceph cluster has version " + string(p.Ceph.Series)
}

// stepInherited records the series of a cluster whose placement has none, as after the restore of a backup of
// release 0.1 or 0.2. It is no upgrade: the data has that series already.
func stepInherited(p *api.Placement, f *site.Facts) string {
	for _, h := range f.Hosts {
		if p.Ceph.Series == "" && h.CephInherited != "" {
			p.Ceph.Series = h.CephInherited
			return fmt.Sprintf("host %s already has data of Ceph %s", h.Name, p.Ceph.Series)
		}
	}
	return ""
}

// stepConverted resumes an upgrade that only the hosts know of, because an earlier backup has been restored. It
// begins at the OSDs: no earlier monitor ran at the confirmation, and that stage lets the remaining hosts be updated.
func stepConverted(p *api.Placement, f *site.Facts) string {
	for _, h := range f.Hosts {
		if h.CephStage != "" && f.RunsCeph(p) && p.HoldsCeph(h) {
			p.Ceph = api.CephVersion{Series: h.CephSeries(), Stage: api.CephOSDs, Since: f.Now}
			return fmt.Sprintf("host %s has already converted its data to Ceph %s", h.Name, p.Ceph.Series)
		}
	}
	return ""
}

// stepUpgrade advances the upgrade once all hosts have completed its stage.
func stepUpgrade(p *api.Placement, f *site.Facts) string {
	if p.Ceph.Stage == "" || !f.RunsCeph(p) || p.Rebuild != nil {
		return ""
	}
	if why, _ := stageBlocker(p, f); why != "" {
		return ""
	}
	stages := api.CephStages()
	if next := slices.Index(stages, p.Ceph.Stage) + 1; next < len(stages) {
		p.Ceph.Stage = stages[next]
		p.Ceph.Since = f.Now
		return fmt.Sprintf("the upgrade to Ceph %s is at the stage %s", p.Ceph.Series, p.Ceph.Stage)
	}
	p.Ceph = api.CephVersion{Series: p.Ceph.Series}
	return fmt.Sprintf("the upgrade to Ceph %s is complete", p.Ceph.Series)
}

// stageBlocker returns what the stage waits for and the command that helps, or "" if it is complete. An offline host
// that has committed the series does not count, because it can never run an earlier daemon again.
func stageBlocker(p *api.Placement, f *site.Facts) (why, hint string) {
	managers := 0
	for _, h := range upgradeHosts(p, f) {
		committed := h.CephSeries() == p.Ceph.Series && !h.Software.Updating()
		mayHaveOSDs := site.OSDsOf(h) > 0 || h.Monitor != nil && h.Monitor.HasOSDs ||
			h.Monitor == nil && h.CephSeries() != "" && len(f.Config.Ceph.On(h.Name)) > 0
		switch {
		case !committed && p.Ceph.Reached(api.CephOSDs) && mayHaveOSDs:
			return fmt.Sprintf("host %s has not committed a release with Ceph %s", h.Name, p.Ceph.Series),
				"update it with roost update start, or remove it with roost host forget " + h.Name
		case h.CephSeries() != p.Ceph.Series || !site.Online(h):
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

// Upgrades returns the operation of an upgrade of Ceph that is pending or in progress.
func Upgrades(p *api.Placement, f *site.Facts) []api.Operation {
	if held := heldHost(p, f); held != nil && p.Ceph.Stage == "" {
		o := api.Operation{Kind: api.PendingUpgrade, Subject: api.Ceph}
		o.Step = fmt.Sprintf("Ceph %s stays stopped until roost update finish", held.CephSeries())
		if _, why := NextSeries(p, f); why != nil {
			o.Step += "; " + why.Detail
		}
		return []api.Operation{o}
	}
	if p.Ceph.Stage == "" || !f.RunsCeph(p) {
		return nil
	}
	o := api.Operation{Kind: api.Upgrade, Subject: api.Ceph}
	o.Step = cmp.Or(map[api.State]string{
		api.CephOSDs: "starting the OSDs", api.CephMDS: "starting the metadata servers",
		api.CephCompleting: "excluding the earlier OSDs",
	}[p.Ceph.Stage], "starting the "+string(p.Ceph.Stage)) + " of Ceph " + string(p.Ceph.Series)
	if why, hint := stageBlocker(p, f); why != "" && !f.Rollout && f.Now.Sub(p.Ceph.Since) > stageTimeout {
		o.Blocker = why + "; " + hint
	} else if why != "" {
		o.Step += "; " + why
	}
	return []api.Operation{o}
}
