package vm

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const tillMAC = "fa:16:3e:00:00:01"

// workingVM returns a VM on the LAN that has traffic and an address, and what the site knows of it.
func workingVM() (*api.VM, *evidence) {
	host := &api.Host{ID: "h1", Name: "c1"}
	host.Level = images.CurrentLevel
	host.Availability = api.Available
	traffic := api.NICCounters{Packets: 10, Bytes: 2188}
	vm := &api.VM{State: api.VMRunning, NICs: []api.VMNIC{
		{ID: "p", MAC: tillMAC, Network: "lan", Port: api.PortUp, Addresses: []string{"10.77.0.187"}},
	}}
	return vm, &evidence{ref: "till", host: host, measured: time.Now(), sample: &api.VMSample{
		Uptime: 600, Booted: true,
		NICs: []api.NICSample{{MAC: tillMAC, Interface: "tap1", Model: "virtio", Sent: traffic, Received: traffic}},
	}}
}

// changes has the ways in which a VM can differ from [workingVM].
func changes() map[string]func(*api.VM, *evidence) {
	return map[string]func(*api.VM, *evidence){
		"silent":      func(_ *api.VM, e *evidence) { e.sample.NICs[0].Sent = api.NICCounters{} },
		"dropped":     func(_ *api.VM, e *evidence) { e.sample.NICs[0].Sent = api.NICCounters{Dropped: 3} },
		"unanswered":  func(_ *api.VM, e *evidence) { e.sample.NICs[0].Received = api.NICCounters{} },
		"young":       func(_ *api.VM, e *evidence) { e.sample.Uptime = 20 },
		"migrated":    func(_ *api.VM, e *evidence) { e.sample.Booted = false },
		"other-NIC":   func(_ *api.VM, e *evidence) { e.sample.NICs[0].MAC = "fa:16:3e:00:00:02" },
		"offline":     func(_ *api.VM, e *evidence) { e.host.Availability = api.Offline },
		"0.4":         func(_ *api.VM, e *evidence) { e.host.Level = 0 },
		"addressless": func(vm *api.VM, _ *evidence) { vm.NICs[0].Addresses = nil },
		"leased":      func(vm *api.VM, _ *evidence) { vm.NICs[0].Leases = []api.VMLease{{Server: api.LeaseOfSite}} },
		"down":        func(vm *api.VM, _ *evidence) { vm.NICs[0].Port = api.PortDown },
		"disabled":    func(vm *api.VM, _ *evidence) { vm.NICs[0].Port = api.PortDisabled },
		"stopped":     func(vm *api.VM, _ *evidence) { vm.State = api.VMStopped },
		"paused":      func(vm *api.VM, _ *evidence) { vm.State = "paused" },
		"busy":        func(vm *api.VM, _ *evidence) { vm.Task = "migrating" },
	}
}

func TestDiagnoses(t *testing.T) {
	const neverSent = "never-sent: The guest has never sent a packet on this NIC in the "
	for list, want := range map[string]string{
		"": "",
		"silent addressless": neverSent + "10m0s since the VM started. On its screen, check that it has booted, " +
			"has a driver for this virtio NIC, and brings the interface up. roost vm console till",
		"silent":                     neverSent + "10m0s", // the address is from an earlier boot
		"silent young":               neverSent + "20s since the VM started. It may still be booting.",
		"silent young leased":        "never-sent: The guest had sent no packet at the last measurement. Its lease is",
		"silent migrated":            "",
		"silent stopped":             "",
		"silent paused":              "",
		"silent busy":                "",
		"addressless":                "no-lease: The guest sends packets, but has no lease from the site",
		"addressless migrated":       "no-lease: The guest has no lease from the site",
		"addressless dropped":        "no-lease: The guest has no lease from the site",
		"addressless unanswered":     "no-replies: The guest sends packets, but none has arrived for it.",
		"unanswered young":           "",
		"silent down":                "port-down: The VM runs, but Neutron has not connected its port on c1.",
		"down young":                 "",
		"disabled":                   "port-down: Its port is disabled in Neutron.",
		"down stopped":               "",
		"other-NIC":                  "not-measured: Its traffic is unknown: the NIC is new",
		"addressless unmeasured":     "not-measured: Its traffic is unknown, because c1 has no recent measurement",
		"addressless 0.4 unmeasured": "not-measured: Its traffic is unknown, because its host c1 runs Roost 0.4.",
		"down offline unmeasured":    "not-measured: Its traffic is unknown, because its host c1 is offline.",
	} {
		vm, e := workingVM()
		for name := range strings.FieldsSeq(list) {
			if name == "unmeasured" {
				e.sample = nil
			} else {
				changes()[name](vm, e)
			}
		}
		e.examine(vm)
		got := ""
		if d := vm.NICs[0].Diagnosis; d != nil {
			got = fmt.Sprintf("%s: %s %s %s", d.Kind, d.Text, d.Remedy, d.Next)
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s:\n got %s\nwant %s", list, got, want)
		}
	}
}

// TestDiagnosesClaimOnlyWhatIsKnown combines the changes at random.
func TestDiagnosesClaimOnlyWhatIsKnown(t *testing.T) {
	names := slices.Sorted(maps.Keys(changes()))
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		vm, e := workingVM()
		for _, name := range names {
			if random.IntN(4) == 0 {
				changes()[name](vm, e)
			}
		}
		e.examine(vm)
		nic := vm.NICs[0]
		sent := e.sample.NICs[0].Sent
		counted := e.sample.Booted && e.sample.NICs[0].MAC == tillMAC
		text := ""
		if nic.Diagnosis != nil {
			text = nic.Diagnosis.Text
		}
		switch {
		case vm.State == api.VMStopped && (nic.Traffic != nil || text != ""),
			vm.Task != "" && text != "",
			strings.Contains(text, "never sent") && (!counted || sent != api.NICCounters{} || len(nic.Leases) > 0),
			strings.Contains(text, "sends packets") && (!counted || sent.Packets == 0),
			strings.Contains(text, "no lease") && len(nic.Addresses) > 0:
			t.Fatalf("seed %d: %q for %+v with %+v", seed, text, vm, e.sample)
		}
	}
}

// addHypervisor adds the record of the host c1, which change may modify.
func (s *site) addHypervisor(change func(*api.Host)) {
	s.t.Helper()
	_, e := workingVM()
	change(e.host)
	if _, err := s.config.Store.Update(s.t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, e.host)
		return nil
	}); err != nil {
		s.t.Fatal(err)
	}
}

// addTill adds a running VM with a port on the LAN, one in a subnet with DHCP, and one in a subnet without.
func (s *site) addTill() {
	s.t.Helper()
	var more map[string][]object
	if err := json.Unmarshal([]byte(`{
	"servers": [{"id": "t", "name": "till", "image": {}, "OS-EXT-STS:vm_state": "active",
		"OS-EXT-SRV-ATTR:host": "c1"}],
	"subnets": [{"id": "v4", "enable_dhcp": true, "ipv6_address_mode": null}, {"id": "fixed", "enable_dhcp": false},
		{"id": "v6", "enable_dhcp": true, "ipv6_address_mode": "slaac"}],
	"ports": [
		{"id": "a", "device_id": "t", "mac_address": "fa:16:3e:00:00:01", "fixed_ips": [], "status": "ACTIVE",
			"admin_state_up": true, "binding:vif_type": "ovs"},
		{"id": "b", "device_id": "t", "mac_address": "fa:16:3e:00:00:02", "status": "DOWN", "admin_state_up": true,
			"binding:vif_type": "binding_failed", "fixed_ips": [{"subnet_id": "v6", "ip_address": "fd00::5"},
			{"subnet_id": "v4", "ip_address": "10.20.0.5"}]},
		{"id": "c", "device_id": "t", "mac_address": "fa:16:3e:00:00:03", "status": "DOWN", "admin_state_up": false,
			"fixed_ips": [{"subnet_id": "fixed", "ip_address": "10.30.0.5"}]}]}`), &more); err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, items := range more {
		s.resources[kind] = append(s.resources[kind], items...)
	}
}

func TestShowHasPortsLeasesAndTraffic(t *testing.T) {
	s := newSite(t, true)
	s.addHypervisor(func(*api.Host) {})
	s.addTill()
	lease := []api.VMLease{{Address: "10.77.0.187", Server: api.LeaseOfSite}}
	s.config.Leases = func(*store.Tx) map[string][]api.VMLease {
		return map[string][]api.VMLease{tillMAC: lease, "fa:16:3e:00:00:03": lease}
	}
	s.config.Sample = func(host, vm string) (*api.VMSample, time.Time) {
		if _, e := workingVM(); host == "h1" && vm == "t" {
			return e.sample, e.measured
		}
		return nil, time.Time{}
	}
	vm, err := s.Show(t.Context(), "till")
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, nic := range vm.NICs {
		got += fmt.Sprintln(nic.Port, nic.Addresses, nic.Traffic != nil, nic.Diagnosis != nil)
		for _, l := range nic.Leases {
			got += fmt.Sprintln("lease", l.Address, l.Server)
		}
	}
	const want = "up [10.77.0.187] true false\nlease 10.77.0.187 site\n" +
		"failed [fd00::5 10.20.0.5] false true\nlease 10.20.0.5 neutron\n" +
		"disabled [10.30.0.5] false true\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}

	s.mu.Lock()
	s.find("servers", "t")["updated"] = time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	s.mu.Unlock()
	if vm, err := s.Show(t.Context(), "till"); err != nil || vm.NICs[0].Traffic != nil {
		t.Errorf("a measurement from before the VM's last change counts: %+v, %v", vm, err)
	}

	listed := func() string {
		all, err := s.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return all.Items[len(all.Items)-1].Addresses()[0]
	}
	if got := listed(); got != "10.77.0.187" {
		t.Errorf("the list has the address %s, want that of the lease", got)
	}
	s.mu.Lock()
	s.find("ports", "a")["tags"] = []string{"roost:address=10.77.0.9"}
	s.mu.Unlock()
	if got := listed(); got != "10.77.0.9" {
		t.Errorf("the list has the address %s, want the one that the guest reports", got)
	}
}
