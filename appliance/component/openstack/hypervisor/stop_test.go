package hypervisor

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/component/openstack/tlsproxy"
)

// running is what libvirt writes of a machine that runs, shortened.
const running = `<domstatus state='running' reason='booted' pid='42'>
  <monitor path='/var/lib/libvirt/qemu/domain-1/monitor.sock' type='unix'/>
  <domain type='kvm' id='1'>
    <name>instance-00000001</name>
    <metadata><nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1"><nova:name>web</nova:name></nova:instance></metadata>
  </domain>
</domstatus>`

func TestWhichMachinesStop(t *testing.T) {
	root := t.TempDir()
	h := &Agent{Part: deployment.Part{Root: root}}
	if got, err := h.Stop(t.Context(), nil); err != nil || !reflect.DeepEqual(got, api.RestartImpact{}) {
		t.Errorf("a host without machines says %+v, %v", got, err)
	}
	dir := filepath.Join(root, guestsDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"a": running,
		"b": "<domstatus><domain><name>by-hand</name></domain></domstatus>", "c": "<domstatus>"} {
		if err := os.WriteFile(filepath.Join(dir, name+".xml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := h.Stop(t.Context(), nil)
	want := api.RestartImpact{Stays: []string{"disks of virtual machines"},
		Workloads: []string{"virtual machines by-hand, web"},
		ShutDown:  []string{"virtual machines by-hand, web"},
		Stops: []string{
			"virtual machines, which shut down and start again with the host: by-hand, web",
		}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func FuzzGuestName(f *testing.F) {
	f.Add([]byte(running))
	f.Add([]byte("<domstatus><domain><name>x</name>"))
	f.Add([]byte(""))
	f.Fuzz(func(_ *testing.T, text []byte) { parseGuest(text) })
}

// TestStopOrder follows After= through the units of a host that has all of OpenStack: systemd stops in the reverse
// order.
func TestStopOrder(t *testing.T) {
	compute := fullLayout()
	compute.sharedDisks = false
	after := map[string][]string{}
	for _, u := range append(controlplane.Predict(compute.Plan).Units(), compute.Units()...) {
		for line := range strings.Lines(u.Unit().File().Text) {
			if list, ok := strings.CutPrefix(strings.TrimSpace(line), "After="); ok {
				after[u.Name] = append(after[u.Name], strings.Fields(list)...)
			}
		}
	}
	var before func(first, last string, depth int) bool
	before = func(first, last string, depth int) bool {
		if depth > len(after) {
			t.Fatalf("the order of %s goes round in a circle", first)
		}
		return slices.ContainsFunc(
			after[first],
			func(next string) bool { return next == last || before(next, last, depth+1) },
		)
	}
	for _, chain := range [][]string{
		{unitCompute, unitGuests, unitLibvirt, UnitSwitch, UnitSwitchDatabase},
		{unitGuests, unitDeregister, UnitChassis, UnitSwitch}, {unitDeregister, tlsproxy.UnitRelayClient},
		{unitGuests, deployment.UnitDatabase}, {unitGuests, deployment.UnitQueue}, {unitGuests, deployment.UnitNorth},
		{unitGuests, deployment.UnitSouth},
		{unitGuests, deployment.UnitNorthd},
		{deployment.UnitOf("nova"), deployment.UnitDatabase}, {deployment.UnitOf("keystone"), deployment.UnitDatabase},
		{deployment.UnitOf("nova-workers"), deployment.UnitQueue},
		{deployment.UnitOf("nova-workers"), deployment.UnitDatabase},
		{deployment.UnitOf("nova-workers"), deployment.UnitOf("placement")},
		{deployment.UnitOf("nova-workers"), controlplane.UnitFront},
		{deployment.UnitOf("nova-workers"), tlsproxy.UnitRelayServer},
	} {
		for i := range chain[1:] {
			if !before(chain[i], chain[i+1], 0) {
				t.Errorf("%s does not stop before %s", chain[i], chain[i+1])
			}
			if before(chain[i+1], chain[i], 0) {
				t.Errorf("%s and %s wait for each other", chain[i], chain[i+1])
			}
		}
	}
}

// TestMachinesGoFirst: once a restart is ordered, virtual machines are shut down while all that they need still runs,
// and none of it is started again.
func TestMachinesGoFirst(t *testing.T) {
	m := &openstacktest.Machine{Running: map[string]time.Time{unitCompute: time.Now(), unitGuests: time.Now()}}
	h := &Agent{Placed: openstacktest.Placed, RunsWorkloads: true, Part: deployment.Part{Root: t.TempDir(), Machine: m,
		Keys: openstacktest.Keys{}, Now: time.Now}}
	host := h.Steps(openstacktest.Controller().Config)[0]
	if err := host.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.Leaves = true
	for range 2 {
		if err := host.Check(t.Context()); err == nil {
			t.Error("it goes on as if the host stayed")
		}
		if err := host.Apply(t.Context()); err == nil {
			t.Error("what follows is started on a host that goes down")
		}
	}
	if want := []string{unitCompute, unitGuests, unitLibvirt}; !slices.Equal(m.Stopped[:3], want) {
		t.Errorf("stopped %v, want %v", m.Stopped, want)
	}
}
