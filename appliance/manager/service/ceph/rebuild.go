package ceph

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

// BeginRebuild records a rebuild, unless the monitors might recover by themselves or a host might have newer maps.
func BeginRebuild(p *api.Placement, f *site.Facts, force bool) error {
	if p.Rebuild != nil {
		next := *p.Rebuild
		p.Rebuild = &next
		next.Force = force
		return nil
	}
	if reason, hint := refuseRebuild(p, f, force); reason != "" {
		return &api.Problem{Kind: api.Conflict, Detail: "cannot rebuild Ceph's monitors: " + reason, Hint: hint}
	}
	p.Founder = ""
	p.Rebuild = &api.Rebuild{ID: f.Now.UnixMilli(), State: api.Collecting, Since: f.Now, Force: force}
	for _, h := range daemonHosts(p, f) {
		if h.Monitor.Running {
			p.Rebuild.Survivors = append(p.Rebuild.Survivors, h.ID)
		}
	}
	return nil
}

// daemonHosts returns the hosts that have, or should have, a daemon of Ceph.
func daemonHosts(p *api.Placement, f *site.Facts) []*api.Host {
	return slices.DeleteFunc(slices.Clone(f.Hosts), func(h *api.Host) bool {
		switch {
		case h.Phase == api.Discovered || site.Online(h) && h.Monitor == nil: // the latter cannot run Ceph
			return true
		case h.Monitor != nil && h.Monitor.Exists:
			return false
		}
		return !p.Monitors.Has(h.ID) && !p.Managers.Has(h.ID) && len(f.Config.Ceph.On(h.Name)) == 0
	})
}

// refuseRebuild returns why a rebuild is unsafe or unnecessary, and what helps instead.
func refuseRebuild(p *api.Placement, f *site.Facts, force bool) (reason, hint string) {
	if f.Config == nil || f.Config.Ceph == nil {
		return "the site has no Ceph", "enable it with roost site config --edit"
	}
	if p.Revision == 0 {
		return "the site has not placed its components yet", "try again"
	}
	if h := heldHost(p, f); h != nil {
		return "host " + h.Name + " keeps a new major version of Ceph stopped",
			"start it with roost update finish, or go back with roost update undo"
	}
	hosts := daemonHosts(p, f)
	names := func(has func(*api.Host) bool) string {
		var list []string
		for _, h := range hosts {
			if has(h) {
				list = append(list, h.Name)
			}
		}
		return strings.Join(list, ", ")
	}
	if list := names(func(h *api.Host) bool { return site.Online(h) && h.Monitor.InQuorum }); list != "" {
		return "they have a quorum (" + list + ")",
			"a missing monitor is replaced without a rebuild; see roost site status"
	}
	if list := names(func(h *api.Host) bool { return !site.Online(h) }); list != "" {
		return "hosts that may have a monitor or newer maps are not online: " + list,
			"start them; remove those that are lost with roost host forget HOST --force"
	}
	for _, d := range p.Departures {
		if d.KeepDisks && !d.Replaced && len(f.Config.Ceph.On(d.Name)) > 0 &&
			!slices.ContainsFunc(hosts, func(h *api.Host) bool { return h.Name == d.Name }) {
			return "the disks of host " + d.Name + ", which has left the site, may have newer maps",
				"reinstall it first, or give up its disks with roost host forget " + d.Name + " --force"
		}
	}
	for _, h := range hosts {
		peers := names(func(o *api.Host) bool { return o.Monitor.Running && slices.Contains(h.Monitor.Map, o.Name) })
		if h.Monitor.Running && len(strings.Fields(peers)) > len(h.Monitor.Map)/2 {
			return "enough of them are running to form a quorum (" + peers + ")",
				"check the network and the clocks of these hosts with roost host health HOST"
		}
	}
	if list := names(func(h *api.Host) bool { return h.Monitor.Exists && !h.Monitor.Running }); list != "" && !force {
		return "the monitor on " + list + " has a database, but does not run",
			"see why with roost host health HOST; if the database is damaged, --force gives it up"
	}
	survives := names(func(h *api.Host) bool { return h.Monitor.HasOSDs || h.Monitor.Running }) != ""
	if reason, hint := refuseUnreadable(f.Config.Ceph, hosts, survives); reason != "" {
		return reason, hint
	}
	if !survives && !force {
		return "no host has a disk with an OSD of this cluster",
			"connect the disks and list them in ceph.disks; --force starts an empty cluster instead"
	}
	return "", ""
}

// refuseUnreadable returns the listed disks that their hosts cannot read, and the command that corrects their entries.
// A rebuild would wait for them, because each may have the newest map. survives is true if a part of the cluster does.
func refuseUnreadable(c *spec.Ceph, hosts []*api.Host, survives bool) (reason, hint string) {
	var disks, settings []string
	for i, d := range c.Disks {
		for _, h := range hosts {
			if d.Gone || cmp.Or(d.Host, h.Name) != h.Name || !slices.Contains(h.Monitor.UnreadableDisks, d.Path) {
				continue
			}
			disks = append(disks, "host "+h.Name+" cannot read disk "+d.Path)
			setting := fmt.Sprintf("ceph.disks.%d.path=DISK", i)
			if survives {
				setting = fmt.Sprintf("ceph.disks.%d.gone=true", i)
			}
			settings = append(settings, setting)
		}
	}
	if len(disks) == 0 {
		return "", ""
	}
	command := "roost site config set " + strings.Join(slices.Compact(settings), " ")
	if survives {
		return strings.Join(disks, ", "), "connect each disk; give up those that are lost with " + command
	}
	return strings.Join(disks, ", "), "list the new disks, which roost host show HOST names, with " + command
}

// stepRebuild advances a rebuild. Each stage waits for all hosts.
func stepRebuild(p *api.Placement, f *site.Facts) string {
	if p.Rebuild == nil || f.Config == nil || f.Config.Ceph == nil {
		return ""
	}
	r := *p.Rebuild
	hosts := daemonHosts(p, f)
	if r.State == api.Restoring && len(p.Monitors) == 0 {
		r.ID++
		r.State = api.Collecting
		r.Since = f.Now
		r.Source = ""
		p.Rebuild = &r
		return "the rebuild of Ceph's monitors starts over, because its host was forgotten"
	}
	for _, h := range hosts {
		if h.Monitor == nil || h.Monitor.Rebuild == nil || h.Monitor.Rebuild.ID != r.ID {
			return ""
		}
		chosen := p.Monitors.Has(h.ID)
		if r.State == api.Restoring && (chosen && !h.Monitor.Rebuild.Restored || !chosen && h.Monitor.Exists) {
			return ""
		}
	}
	if r.State == api.Restoring {
		p.Rebuild = nil
		return "Ceph's monitor is restored"
	}
	return chooseSource(p, f, hosts)
}

// chooseSource makes the host with the newest OSD map the only monitor: a monitor with an older map would issue epochs
// that OSDs already have. So no database has to travel. If that host may not keep a monitor, [stepMonitors] moves it.
func chooseSource(p *api.Placement, f *site.Facts, hosts []*api.Host) string {
	r := *p.Rebuild
	type source struct {
		*api.Host
		kind string
		rank []int
	}
	var sources []source
	for _, h := range hosts {
		found := h.Monitor.Rebuild
		preference := 0
		for _, has := range []bool{h.Personality.RunsControlPlane(), p.Managers.Has(h.ID), h.ID == f.Active} {
			if has {
				preference++
			}
		}
		sources = append(sources, source{h, api.FromOSDs, []int{found.OSDEpoch, 0, preference}})
		if slices.Contains(r.Survivors, h.ID) && found.MonitorEpoch > 0 { // it also has users and settings
			sources = append(sources, source{h, api.FromMonitor, []int{found.MonitorEpoch, 1, preference}})
		}
	}
	if len(sources) == 0 {
		return ""
	}
	best := slices.MaxFunc(sources, func(a, b source) int { return slices.Compare(a.rank, b.rank) })
	empty := best.rank[0] == 0
	if empty && !r.Force {
		return ""
	}
	in := api.Instance{Host: best.ID, Name: best.Name, State: api.Joined, Since: f.Now}
	in.Address = best.Monitor.Rebuild.Address
	if former := cmp.Or(p.Managers.On(best.ID), p.Monitors.On(best.ID)); former != nil {
		in.Address = former.Address // the host binds to that of its manager, which follows a move
	}
	in = f.Monitor(p, in)
	p.Clustered = p.Clustered || !p.Monitors.Has(best.ID)
	p.Monitors = api.Instances{in}
	p.Generation = r.ID
	r.State = api.Restoring
	r.Since = f.Now
	r.Source = best.kind
	p.Rebuild = &r
	if empty {
		r.Source = api.FromNothing
		p.Emptied = r.ID
		return "host " + best.Name + " starts an empty Ceph cluster"
	}
	return "host " + best.Name + " restores Ceph's monitor from its " +
		map[string]string{api.FromOSDs: "OSDs", api.FromMonitor: "surviving monitor"}[best.kind]
}
