package service

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// A site that is older than ceph.osdMemory or openstack.memoryOverhead has given that memory to its workloads. Each
// reserve takes effect through a flag of the placement once it fits. Release 0.4 follows the same flags.
//
// Hosts report their VMs, and not a verdict, so each decision counts the reserves that are already in effect. Only
// Ceph's reserve takes memory from pods, and the nodes check it together with kubernetes.protectHosts.

// reserve is one of those settings.
type reserve struct {
	setting string
	effect  string
	flag    func(*api.Placement) *bool
	awaited func(*api.Placement, *spec.Config) bool
	pods    bool // the reserve also takes memory from pods
}

func reserves() []reserve {
	return []reserve{{
		setting: "ceph.osdMemory", effect: "Ceph gets more memory, which pods and VMs can no longer use", pods: true,
		flag:    func(p *api.Placement) *bool { return &p.AutoOSDMemory },
		awaited: (*api.Placement).AwaitsOSDMemory,
	}, {
		setting: "openstack.memoryOverhead", effect: "Nova withholds memory for QEMU and the control plane",
		flag:    func(p *api.Placement) *bool { return &p.AutoMemoryOverhead },
		awaited: (*api.Placement).AwaitsMemoryOverhead,
	}}
}

// configuredHost is a host in service with its configuration.
type configuredHost struct {
	*api.Host
	config *spec.Config
}

// memoryFacts are the inputs of a decision on the reserves.
type memoryFacts struct {
	hosts     []configuredHost
	committed bool // all hosts have committed this release, and no update is unfinished
	restoring bool // see [store.AwaitsWorkloads]
	offered   func(*api.Host, *api.Placement, *spec.Config) int
}

// memoryFacts returns nil if both reserves are in effect.
func (m *Manager) memoryFacts(tx *store.Tx, p *api.Placement) *memoryFacts {
	if p.AutoOSDMemory && p.AutoMemoryOverhead {
		return nil
	}
	hosts := store.Hosts().Scan(tx)
	f := &memoryFacts{offered: m.config.Offered, restoring: store.AwaitsWorkloads(tx)}
	f.committed = isUpdated(hosts, store.Updates().Last(tx))
	for _, h := range hosts {
		if c := store.Configs().Peek(tx, h.ID); c != nil && h.Phase == api.InService {
			f.hosts = append(f.hosts, configuredHost{h, c})
		}
	}
	return f
}

// isUpdated reports whether all hosts have committed this release, and the last update is done. last may be nil.
func isUpdated(hosts []*api.Host, last *api.Update) bool {
	return api.AllCommitted(hosts) && (last == nil || last.State == api.Done)
}

// stepOSDCap caps the automatic memory of OSDs once no host can return to release 0.4. Workloads may take the memory
// that this frees, and the OSDs of that release would grow into it again after a rollback. The cap is never lifted.
func stepOSDCap(p *api.Placement, hosts []*api.Host, last *api.Update) edit {
	if !isUpdated(hosts, last) || slices.ContainsFunc(hosts, (*api.Host).MayRunEarlierRelease) ||
		p.Secrets.Rotation.Active() {
		return edit{}
	}
	p.CapOSDMemory = true
	return edit{description: "an automatic ceph.osdMemory is at most 2 GiB on hosts of up to 32 GiB"}
}

// stepReserves puts the reserves into effect that fit, in one change so that services restart once. f may be nil.
func stepReserves(p *api.Placement, f *memoryFacts) (change edit) {
	if f == nil || !f.committed {
		return edit{}
	}
	var changes []string
	for _, r := range reserves() {
		if *r.flag(p) || f.obstacle(p, r) != "" {
			continue
		}
		if f.affects(p, r) {
			changes = append(changes, r.setting+" has its default auto: "+r.effect)
		}
		*r.flag(p) = true
		change = edit{description: "a reserve of memory applies to no host", routine: true}
	}
	return cmp.Or(edit{description: strings.Join(changes, "; ")}, change)
}

// pendingReserves returns an operation for each reserve that waits. f may be nil.
func pendingReserves(p *api.Placement, f *memoryFacts) (list []api.Operation) {
	if f == nil {
		return nil
	}
	for _, r := range reserves() {
		if why := f.obstacle(p, r); why != "" {
			step := "the default of " + r.setting + " waits, because " + why
			list = append(list, api.Operation{Kind: api.PendingChange, Subject: r.setting, Step: step})
		}
	}
	return list
}

// affects reports whether a reserve that is not in effect applies to any host.
func (f *memoryFacts) affects(p *api.Placement, r reserve) bool {
	return slices.ContainsFunc(f.hosts, func(h configuredHost) bool { return r.awaited(p, h.config) })
}

// obstacle returns why a reserve cannot take effect now, or "".
func (f *memoryFacts) obstacle(p *api.Placement, r reserve) string {
	switch {
	case !f.affects(p, r):
		return ""
	case !f.committed:
		return "not all hosts have completed the update; see roost update status"
	case f.restoring:
		return "the site has not restored its workloads; see roost backup restore --all"
	case p.Secrets.Rotation.Active():
		return "secrets are being rotated; see roost site secrets"
	}
	for _, h := range f.hosts {
		if why := h.unsettled(); why != "" {
			return why
		}
		if r.pods && r.awaited(p, h.config) && h.OSDMemoryBlocker != "" {
			return h.OSDMemoryBlocker.Describe(h.Name)
		}
	}
	next := p.Clone()
	*r.flag(next) = true
	var all hypervisors
	for _, h := range f.hosts {
		if h.config.OpenStack == nil || !h.Cloud().Hypervisor || p.Cloud == nil && !p.OpenStack.Has(h.ID) {
			continue
		}
		if h.Cloud().Load == nil {
			return h.Name + " has not listed its VMs"
		}
		all = append(all, hypervisor{
			name: h.Name, vms: h.Cloud().Load.Memory, cpuModels: h.Cloud().CPUModels,
			before: f.offered(h.Host, p, h.config), after: f.offered(h.Host, next, h.config),
		})
	}
	return all.shortage()
}

// unsettled returns why a host's workloads may not be its usual ones, or its services should not restart now; or "".
func (h configuredHost) unsettled() string {
	switch {
	case len(h.Components) == 0:
		return ""
	case h.Lock != nil || h.Cordoned:
		return h.Name + " is locked, or has not resumed its workloads"
	case h.Config != h.config.Revision:
		return h.Name + " has not applied its configuration"
	}
	return notReady(h.Host)
}

// hypervisor is the memory of a host for VMs, in MiB.
type hypervisor struct {
	name          string
	vms           []int // the largest first
	cpuModels     []string
	before, after int // memory that Nova offers without and with a reserve
}

func (h hypervisor) used() (sum int) {
	for _, size := range h.vms {
		sum += size
	}
	return sum
}

// hasCPUOf reports whether the host supports all CPU models of another.
func (h hypervisor) hasCPUOf(other hypervisor) bool {
	missing := func(model string) bool { return !slices.Contains(h.cpuModels, model) }
	return !slices.ContainsFunc(other.cpuModels, missing)
}

type hypervisors []hypervisor

// shortage returns the VMs for which a reserve leaves no room, on their own host or during its drain; or "".
func (all hypervisors) shortage() string {
	for _, h := range all {
		if h.after < h.before && h.used() > h.after {
			return fmt.Sprintf("the VMs of %s have %d MiB of memory, and it would leave them %d MiB",
				h.name, h.used(), h.after)
		}
	}
	for _, h := range all {
		for _, sameCPU := range []bool{false, true} { // it depends on each VM whether another model will do
			before, after := all.roomFor(h, sameCPU)
			if stranded(h.vms, after) > stranded(h.vms, before) {
				return "the other hosts would no longer have room for the VMs of " + h.name
			}
		}
	}
	return ""
}

// roomFor returns the free memory of the hosts that can take the VMs of one, without and with the reserve.
func (all hypervisors) roomFor(from hypervisor, sameCPU bool) (before, after []int) {
	for _, h := range all {
		if h.name != from.name && (!sameCPU || h.hasCPUOf(from)) {
			before = append(before, h.before-h.used())
			after = append(after, h.after-h.used())
		}
	}
	return before, after
}

// stranded returns the memory of the VMs that a drain cannot move. Like Nova's scheduler, it puts each on the host
// with the most free memory. It changes free.
func stranded(vms, free []int) (memory int) {
	for _, size := range vms {
		if len(free) == 0 || slices.Max(free) < size {
			memory += size
			continue
		}
		free[slices.Index(free, slices.Max(free))] -= size
	}
	return memory
}
