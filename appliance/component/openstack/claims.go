package openstack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/store"
)

// The site records which VMs each hypervisor holds, and grants a start only while no other host holds the VM. Source
// and target of a live migration both hold it, and QEMU runs it on one of them.
//
// A host holds a VM until it sends a claim without it, reports another boot, or is fenced or forgotten. Rejected: a
// lease, because an outage of the site must not stop VMs; RBD's exclusive lock, which passes between live clients.

// Holding is the record of one hypervisor: its last claim, as far as it was granted.
type Holding struct {
	Host   string   `json:"host"` // host ID
	BootID string   `json:"bootID"`
	Serial int64    `json:"serial"`
	Held   []string `json:"held,omitempty"`
	Own    []string `json:"own,omitempty"` // see [api.ClaimResult]; another host may take these
}

func holdings() store.Table[Holding] { return store.TableOf[Holding]("vm-holding") }

func (r *Holding) has(vm string) bool {
	return slices.Contains(r.Held, vm) || slices.Contains(r.Own, vm)
}

// Grant decides on the claim of a host, and records it in the same transaction.
func Grant(ctx context.Context, s *store.Store, by store.Actor, c *api.Claim) (result *api.ClaimResult, err error) {
	if c.BootID == "" {
		return nil, api.Invalid.Errorf("cannot claim VMs: the request has no bootID")
	}
	_, err = s.Update(ctx, func(tx *store.Tx) error {
		site := Ledger{Hosts: store.Hosts().Scan(tx), Placement: store.Placement(tx), Records: holdings().List(tx)}
		site.AwaitsData = store.AwaitsData(tx)
		h := site.Host(strings.TrimPrefix(by.Name, "host/"))
		if h == nil {
			return api.Gone.Errorf("cannot claim VMs: %s is no longer part of this site", by.Name)
		}
		var changed []*Holding
		result, changed = site.Decide(h, c)
		for _, r := range changed {
			holdings().PutAs(tx, r.Host, r)
		}
		for _, r := range site.Records {
			if site.Host(r.Host) == nil && !site.mayRun(r) {
				holdings().Delete(tx, r.Host)
			}
		}
		if c.Start != "" && result.Refusal == "" && !slices.Contains(c.Held, c.Start) { // or the start is retrying
			tx.Audit(by, "claim VM", api.VMEntity+api.Sanitize(c.Start, 64), "")
		}
		return nil
	})
	return result, err
}

// Ledger has the inputs of the decision on a claim.
type Ledger struct {
	Hosts     []*api.Host
	Placement *api.Placement
	Records   []*Holding

	AwaitsData bool // see recovery.go
}

// Host returns the host with an ID, or nil.
func (l Ledger) Host(id string) *api.Host {
	if i := slices.IndexFunc(l.Hosts, func(h *api.Host) bool { return h.ID == id }); i >= 0 {
		return l.Hosts[i]
	}
	return nil
}

// split returns the record of a host, which may be empty, and those of all others.
func (l Ledger) split(host string) (own *Holding, others []*Holding) {
	own = &Holding{}
	for _, r := range l.Records {
		if r.Host == host {
			own = r
		} else {
			others = append(others, r)
		}
	}
	return own, others
}

// mayRun reports whether the boot of a record may still run VMs.
func (l Ledger) mayRun(r *Holding) bool {
	h := l.Host(r.Host)
	if h == nil {
		d := l.Placement.Departure(r.Host)
		return d != nil && d.State != api.Removing && d.State != api.Removed
	}
	i := l.Placement.Isolation(r.Host)
	fenced := i.InForce() && i.State != api.Blocklisting && i.BootID == r.BootID
	return h.BootID == r.BootID && !fenced
}

// Decide returns the result of a claim, and the records that it changes.
func (l Ledger) Decide(h *api.Host, c *api.Claim) (result *api.ClaimResult, changed []*Holding) {
	old, others := l.split(h.ID)
	switch {
	case c.BootID != h.BootID: // boot IDs have no order, so the heartbeat decides which is current
		return &api.ClaimResult{Refusal: "the site has no heartbeat from this boot of " + h.Name}, nil
	case c.BootID == old.BootID && c.Serial <= old.Serial:
		return &api.ClaimResult{Refusal: "the site has a later claim from " + h.Name}, nil
	}
	next := &Holding{Host: h.ID, BootID: c.BootID, Serial: c.Serial, Held: l.admitted(old, c.Held, others)}
	result = &api.ClaimResult{Refusal: l.refusal(h, c, others)}
	if l.AwaitsData {
		result.RefusalCode = api.CodeAwaitsRestore
	}
	granted := c.Start != "" && result.Refusal == ""
	if granted {
		next.Held = append(next.Held, c.Start)
		changed = l.withdraw(c.Start, others)
	}
	slices.Sort(next.Held)
	next.Held = slices.Compact(next.Held)
	if l.keepsVMs(h, old, c.Restored) {
		next.Own = slices.DeleteFunc(slices.Clone(c.Resume), func(vm string) bool {
			return !old.has(vm) || slices.Contains(next.Held, vm) ||
				slices.ContainsFunc(others, func(r *Holding) bool { return r.has(vm) })
		})
	}
	result.Own = next.Own
	// A grant always stores its serial, which an earlier claim without that VM then cannot pass.
	if granted || next.BootID != old.BootID || !slices.Equal(next.Held, old.Held) || !slices.Equal(next.Own, old.Own) {
		changed = append(changed, next)
	}
	return result, changed
}

// admitted returns the VMs of a claim that its host may hold: those that it holds already, and those that no other host
// does. Only a grant adds a second holder.
func (l Ledger) admitted(old *Holding, claimed []string, others []*Holding) []string {
	return slices.DeleteFunc(slices.Clone(claimed), func(vm string) bool {
		return !l.holds(old, vm) && slices.ContainsFunc(others, func(r *Holding) bool { return l.holds(r, vm) })
	})
}

// holds reports whether the host of a record may be running a VM.
func (l Ledger) holds(r *Holding, vm string) bool { return slices.Contains(r.Held, vm) && l.mayRun(r) }

// refusal returns why a host must not start the VM of its claim or resume any, or "".
func (l Ledger) refusal(h *api.Host, c *api.Claim, others []*Holding) string {
	if l.AwaitsData {
		// frozen: release 0.4 matches the command
		return "the site has lost the disks of VMs; run roost backup restore --all"
	}
	if c.Start == "" {
		return ""
	}
	if l.Placement.Isolation(h.ID).InForce() {
		return h.Name + " is fenced"
	}
	for _, r := range others {
		if c.Incoming || !l.holds(r, c.Start) {
			continue
		}
		switch holder := l.Host(r.Host); {
		case holder == nil:
			return "it may still run on a forgotten host, which Ceph has yet to blocklist"
		case holder.Availability == api.Offline:
			return fmt.Sprintf("it may still run on %s, which is offline; if that host is powered off, "+
				"run roost host fence %[1]s --is-off", holder.Name)
		default:
			return "it runs on " + holder.Name
		}
	}
	return ""
}

// withdraw removes a VM from the records of the hosts that no longer run it, and returns those that have changed.
func (l Ledger) withdraw(vm string, records []*Holding) (changed []*Holding) {
	without := func(list []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(id string) bool { return id == vm })
	}
	for _, r := range records {
		if r.has(vm) && !l.holds(r, vm) {
			next := *r
			next.Held = without(r.Held)
			next.Own = without(r.Own)
			changed = append(changed, &next)
		}
	}
	return changed
}

// keepsVMs reports whether nova has had no reason to move the VMs of a host's record. An evacuation or a restore can do
// that without a claim.
func (l Ledger) keepsVMs(h *api.Host, old *Holding, restored string) bool {
	i := l.Placement.Isolation(h.ID)
	return (i == nil || i.BootID != old.BootID) &&
		admit(component.Requester{Host: h, Placement: l.Placement}, restored) == nil
}

// Admission is the name of the request with which a hypervisor asks the site whether it may start nova-compute.
const Admission = "admission"

// admit is the site's response to such a request. The placement that a host has stored may predate its fence.
// restored is the ID of the last restore that the host has followed.
func admit(by component.Requester, restored string) error {
	if d := by.Placement.Databases; d.Restore.Pending() || d.Restored != "" && d.Restored != restored {
		return api.Conflict.Errorf("%s has yet to follow the restore of OpenStack's databases", by.Host.Name)
	}
	if by.Placement.Isolation(by.Host.ID).InForce() || by.Placement.Cloud.Evacuation(by.Host.Name) != nil {
		return api.Conflict.Errorf("the VMs of %s are being evacuated; roost alarm list shows any that are stranded",
			by.Host.Name)
	}
	return nil
}
