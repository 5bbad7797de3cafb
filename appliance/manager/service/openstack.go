package service

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

// stepOpenStack places OpenStack's control plane. While its databases are local files, it does not move as long as
// OpenStack is configured: another host would start an empty cloud.
func stepOpenStack(p *api.Placement, f *facts) string {
	if p.Cloud.FailsOver() {
		return followGroup(p, f)
	}
	if len(p.OpenStack) == 0 {
		if f.Config.OpenStack == nil {
			return ""
		}
		in, found := f.Heir(p)
		if !found {
			return ""
		}
		p.OpenStack = api.Instances{in}
		return "OpenStack's control plane is placed on " + in.Name
	}
	old := p.OpenStack[0]
	gone := f.Host(old.Host) == nil
	if f.Config.OpenStack == nil && (gone || p.Departure(old.Host) != nil) {
		p.OpenStack = nil
		return "OpenStack's control plane is no longer placed on " + old.Name
	}
	if h := f.Named(old.Name); gone && h != nil && h.Personality.RunsControlPlane() {
		if in, found := f.Instance(h); found {
			p.OpenStack = api.Instances{in}
			return "OpenStack's control plane is placed on the reinstalled " + in.Name
		}
	}
	return ""
}

// followGroup records the owner of the control plane's service group. Between two owners the last one remains.
func followGroup(p *api.Placement, f *facts) string {
	h := f.Host(f.cloudOwner)
	if h == nil || p.OpenStack.Has(h.ID) {
		return ""
	}
	in, found := f.Instance(h)
	if !found {
		return ""
	}
	if address := f.Address(h.ID, spec.RoleCluster); address != "" {
		in.Address = address
	}
	p.OpenStack = api.Instances{in}
	return "OpenStack's control plane moves to " + in.Name
}

// stepCloud spreads OpenStack over the hosts: first hypervisors, then disks in Ceph, then the control plane's volume.
// None of these is ever undone.
func stepCloud(p *api.Placement, f *facts) string {
	if f.Config.OpenStack == nil || len(p.OpenStack) == 0 {
		return ""
	}
	owner := f.Host(p.OpenStack[0].Host)
	inCeph := f.Config.Ceph != nil && owner.Cloud().Ceph
	switch address := f.siteAddress(); {
	case p.Cloud == nil:
		if !f.maySpread(p, inCeph) {
			return ""
		}
		p.Cloud = &api.Cloud{Ceph: inCeph}
		p.Clustered = true
		return "OpenStack runs on several hosts"
	case !p.Cloud.Ceph && inCeph:
		p.Cloud.Ceph = true
		return "the disks of VMs move to Ceph"
	case p.Cloud.Volume == "" && address != "" && f.mayMoveDatabases(p, owner):
		p.Cloud.Volume = api.Moving
		p.Cloud.Address = address
		return "OpenStack's databases move to a volume"
	case p.Cloud.Volume == api.Moving && owner.Cloud().Moved:
		p.Cloud.Volume = api.Moved
		return "OpenStack's databases are on their volume"
	case p.Cloud.HasVolume() && p.Cloud.Address != address:
		p.Cloud.Address = address
		return "OpenStack's address follows that of the site"
	}
	return stepEvacuations(p, f, owner)
}

// stepAbsent names the offline hypervisors while only one is online. With more, OVN moves the gateways by itself.
func stepAbsent(p *api.Placement, f *facts) string {
	var absent []string
	present := 0
	for _, h := range f.Hosts {
		switch {
		case !h.Cloud().Hypervisor || h.Phase != api.InService:
		case site.Online(h):
			present++
		default:
			absent = append(absent, h.Name)
		}
	}
	slices.Sort(absent)
	if present != 1 {
		absent = nil
	}
	if p.Cloud == nil || slices.Equal(absent, p.Cloud.Absent) {
		return ""
	}
	p.Cloud.Absent = absent
	if absent == nil {
		return "OVN places the gateways of routers"
	}
	return "the last hypervisor takes the gateways of routers from " + strings.Join(absent, ", ")
}

// stepControllers names the controllers that can take the control plane over. One that boots stays listed, although it
// has not reported its release yet. Without the site's address there is no standby: the settings name the owner then.
func stepControllers(p *api.Placement, f *facts) string {
	if !p.Cloud.FailsOver() {
		return ""
	}
	var names []string
	for _, h := range f.Hosts {
		boots := h.OpenStack == nil && p.Cloud.MayTakeOver(h.Name) && p.Departure(h.ID) == nil
		if h.Phase == api.InService && p.Cloud.Address != "" && (p.MayRunCloud(h) || boots) {
			names = append(names, h.Name)
		}
	}
	slices.Sort(names)
	if slices.Equal(names, p.Cloud.Controllers) {
		return ""
	}
	p.Cloud.Controllers = names
	return "the controllers that can run OpenStack's control plane have changed"
}

// stepKVM records whether a hypervisor has KVM.
func stepKVM(p *api.Placement, f *facts) string {
	kvm := slices.ContainsFunc(f.Hosts, func(h *api.Host) bool { return h.Cloud().KVM })
	if p.Cloud == nil || p.Cloud.KVM == kvm {
		return ""
	}
	p.Cloud.KVM = kvm
	if kvm {
		return "only hypervisors with KVM get further VMs"
	}
	return "no hypervisor has KVM, so VMs are emulated"
}

// siteAddress returns the site's first virtual IP, or "".
func (f *facts) siteAddress() string {
	if c := f.Configs[f.Active]; c != nil && len(c.SiteAddresses) > 0 {
		address, _, _ := strings.Cut(c.SiteAddresses[0], "/")
		return address
	}
	return ""
}

// maySpread reports whether a second host has a use for OpenStack, and all hosts have committed their releases.
func (f *facts) maySpread(p *api.Placement, inCeph bool) bool {
	second := false
	for _, h := range f.Hosts {
		if h.Phase != api.InService {
			continue
		}
		concerned := h.Personality.RunsControlPlane() || h.Personality.RunsWorkloads()
		if concerned && !h.IsCommitted() {
			return false
		}
		second = second || !p.OpenStack.Has(h.ID) && (h.Cloud().Hypervisor || inCeph && h.Cloud().Ceph)
	}
	return second
}

// mayMoveDatabases reports whether the volume would make the control plane survive the loss of its host.
func (f *facts) mayMoveDatabases(p *api.Placement, owner *api.Host) bool {
	data := f.Data(p)
	if !p.Cloud.Ceph || !site.Online(owner) || !owner.IsCommitted() || owner.Lock != nil || !owner.Cloud().Movable ||
		data.FailureDomain != "host" || data.Replicas < 2 || data.Inactive {
		return false
	}
	c := owner.Component("openstack-controller")
	return c.Serves() && slices.ContainsFunc(f.Candidates(p), func(other site.Candidate) bool {
		return other.ID != owner.ID && other.Cloud().Ceph
	})
}

// stepEvacuations has the control plane evacuate hosts that Ceph blocklists. An evacuation ends only when the control
// plane confirms that it will start no further VM, because the returning host would start that VM too.
func stepEvacuations(p *api.Placement, f *facts, owner *api.Host) string {
	due := f.lostHypervisors(p)
	for i, e := range p.Cloud.Evacuations {
		switch finished := site.Online(owner) && slices.Contains(owner.Cloud().Finished, e); {
		case e.State == api.Lifting && finished:
			p.Cloud.Evacuations = slices.Delete(p.Cloud.Evacuations, i, i+1)
			return "the evacuation of " + e.Name + " has ended"
		case e.State != api.Lifting && !slices.Contains(due, e) && (finished || e.State == api.Evicting):
			p.Cloud.Evacuations[i].State = api.Lifting
			return "the evacuation of " + e.Name + " is ending"
		}
	}
	for _, e := range due {
		if p.Cloud.Evacuation(e.Name) == nil {
			p.Cloud.Evacuations = append(p.Cloud.Evacuations, e)
			return "the VMs of " + e.Name + " are evacuated"
		}
	}
	return ""
}

// lostHypervisors returns an evacuation for each host that can no longer run VMs or write to their disks.
func (f *facts) lostHypervisors(p *api.Placement) (list []api.Evacuation) {
	for _, i := range p.Isolations {
		if i.State == api.Evicting && p.Cloud.Ceph && f.Host(i.Host).Cloud().Hypervisor {
			list = append(list, api.Evacuation{ID: i.Fence, Name: i.Name, State: api.Evicting})
		}
	}
	for _, d := range p.Departures {
		if (d.State == api.Removing || d.State == api.Removed) && !d.Replaced && f.Named(d.Name) == nil {
			list = append(list, api.Evacuation{ID: d.Host, Name: d.Name, State: api.Removing})
		}
	}
	return list
}
