package vm

import (
	"context"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	bootTime   = 2 * time.Minute  // time in which a guest may still be starting its network
	plugTime   = 30 * time.Second // time in which neutron may not have noticed a started VM
	reportTime = 5 * time.Second  // time from a measurement to the next heartbeat of its host
)

// evidence is what the site knows of a VM besides its ports.
type evidence struct {
	ref      string        // name of the VM in commands
	host     *api.Host     // its hypervisor; nil if that is unknown
	sample   *api.VMSample // nil without a current measurement by that host
	measured time.Time     // arrival of the sample
}

// examineNICs adds the counters and the diagnoses to the NICs of a VM.
func (m *Manager) examineNICs(ctx context.Context, s *server, vm *api.VM) (err error) {
	e := evidence{ref: s.ref()}
	e.host, err = m.hostOf(ctx, s)
	if e.host != nil && m.config.Sample != nil {
		e.sample, e.measured = m.config.Sample(e.host.ID, s.ID)
	}
	if e.measured.Before(s.Updated.Add(reportTime)) { // it may be from before a restart
		e.sample = nil
	}
	e.examine(vm)
	return err
}

// examine adds the counters to the NICs of a VM that has a process, and diagnoses those of one that runs undisturbed.
func (e *evidence) examine(vm *api.VM) {
	runs := vm.State == api.VMRunning || vm.State == api.VMInstalling
	if !runs && vm.State != "paused" {
		return
	}
	for i := range vm.NICs {
		nic := &vm.NICs[i]
		nic.Traffic = e.traffic(nic.MAC)
		if runs && vm.Task == "" && vm.Operation == nil && e.host != nil {
			nic.Diagnosis = e.diagnose(nic)
		}
	}
}

func (e *evidence) traffic(mac string) *api.VMTraffic {
	if e.sample == nil {
		return nil
	}
	i := slices.IndexFunc(e.sample.NICs, func(n api.NICSample) bool { return strings.EqualFold(n.MAC, mac) })
	if i < 0 {
		return nil
	}
	nic := e.sample.NICs[i]
	t := &api.VMTraffic{
		Interface: api.Sanitize(nic.Interface, maxName), Model: api.Sanitize(nic.Model, maxName),
		Sent: nic.Sent, Received: nic.Received, Measured: e.measured.UTC().Truncate(time.Second),
		Complete: e.sample.Booted,
	}
	if e.sample.Uptime > 0 {
		t.Since = t.Measured.Add(-e.uptime())
	}
	return t
}

func (e *evidence) uptime() time.Duration { return time.Duration(e.sample.Uptime) * time.Second }

// diagnose returns the first obstacle on the way from the guest to an address, or nil.
func (e *evidence) diagnose(nic *api.VMNIC) *api.VMNICDiagnosis {
	t := nic.Traffic
	switch {
	case nic.Port == api.PortDisabled:
		return &api.VMNICDiagnosis{
			Kind: api.NICPortDown, Text: "Its port is disabled in Neutron.", Remedy: "Enable it.",
			Next: "openstack port set --enable " + nic.ID,
		}
	case nic.Port == api.PortFailed, nic.Port == api.PortDown && t != nil && e.uptime() > plugTime:
		return &api.VMNICDiagnosis{
			Kind: api.NICPortDown, Text: "The VM runs, but Neutron has not connected its port on " + e.host.Name + ".",
			Remedy: "Check the host, and that it has the physical network of " + nic.Network + ".",
			Next:   "roost host health " + e.host.Name,
		}
	case t == nil:
		return e.notMeasured()
	case t.Complete && t.Sent == api.NICCounters{}:
		return e.neverSent(nic)
	case t.Complete && t.Sent.Packets > 0 && t.Received == api.NICCounters{} && e.uptime() >= bootTime:
		return &api.VMNICDiagnosis{
			Kind: api.NICNoReplies, Text: "The guest sends packets, but none has arrived for it.",
			Remedy: "Check the VLAN, and that the switch's port allows several MAC addresses. Capture its traffic.",
			Next:   e.capture(t),
		}
	case len(nic.Addresses) == 0:
		return e.noLease(nic)
	}
	return nil
}

func (e *evidence) notMeasured() *api.VMNICDiagnosis {
	d := &api.VMNICDiagnosis{Kind: api.NICNotMeasured}
	switch {
	case e.host.Availability == api.Offline:
		d.Text = "Its traffic is unknown, because its host " + e.host.Name + " is offline."
		d.Remedy = "Check the host."
		d.Next = "roost host health " + e.host.Name
	case !e.host.IsCurrent():
		d.Text = "Its traffic is unknown, because its host " + e.host.Name + " runs Roost 0.4."
		d.Remedy = "Update the host."
	case e.sample == nil:
		d.Text = "Its traffic is unknown, because " + e.host.Name + " has no recent measurement of the VM."
		d.Remedy = "Try again in half a minute."
	default:
		d.Text = "Its traffic is unknown: the NIC is new, or the host cannot count its packets, as with SR-IOV."
	}
	return d
}

func (e *evidence) neverSent(nic *api.VMNIC) *api.VMNICDiagnosis {
	t := nic.Traffic
	d := &api.VMNICDiagnosis{
		Kind: api.NICNeverSent, Text: "The guest has never sent a packet on this NIC " + t.Period() + ".",
		Remedy: "On its screen, check that it has booted, has a driver for this " +
			strings.TrimSpace(t.Model+" NIC") + ", and brings the interface up.",
		Next: "roost vm console " + e.ref,
	}
	switch {
	case slices.ContainsFunc(nic.Leases, func(l api.VMLease) bool { return l.Server == api.LeaseOfSite }):
		d.Text = "The guest had sent no packet at the last measurement. Its lease is newer, or from an earlier boot."
		d.Remedy = "Try again in half a minute. " + d.Remedy
	case e.uptime() < bootTime:
		d.Text += " It may still be booting."
	}
	return d
}

func (e *evidence) noLease(nic *api.VMNIC) *api.VMNICDiagnosis {
	t := nic.Traffic
	d := &api.VMNICDiagnosis{
		Kind: api.NICNoLease, Text: "The guest has no lease from the site, and reports no address.",
		Remedy: "It may have a static address, or a lease from another DHCP server of " + nic.Network +
			"; QEMU's guest agent would report either. Otherwise, capture its DHCP requests.",
		Next: e.capture(t),
	}
	if t.Complete && t.Sent.Packets > 0 {
		d.Text = "The guest sends packets, but has no lease from the site, and reports no address."
	}
	if t.Complete && e.uptime() < bootTime {
		d.Text += " It may still be booting."
	}
	return d
}

func (e *evidence) capture(t *api.VMTraffic) string {
	return "roost host capture " + e.host.Name + " --interface " + t.Interface
}
