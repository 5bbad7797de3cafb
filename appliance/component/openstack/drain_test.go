package openstack

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

// TestDeparturesFit checks random clouds: VMs never count on more memory than the others have, and none stays for want
// of room that is left.
func TestDeparturesFit(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes := nodesWith(random.IntN(9), random.IntN(9), random.IntN(9))
		nodes[2].Status = []string{"enabled", "disabled"}[random.IntN(2)]
		var servers []server
		var running []guest
		for i := range random.IntN(6) {
			servers = append(servers, vm(fmt.Sprint(i), 1+random.IntN(4)))
			running = append(running, guest{id: servers[i].ID, pinned: []string{"", "", "pinned"}[random.IntN(3)]})
		}
		free := roomFor("a", nodes, false)
		list := departures("a", running, servers, nodes, true)
		for _, d := range list {
			pinned := slices.ContainsFunc(running, func(g guest) bool { return g.id == d.ID && g.pinned != "" })
			if pinned != (d.stays == "pinned") || !pinned && free.take(d.Flavor.RAM) != (d.stays == "") {
				t.Fatalf("seed %d: %+v with %v left", seed, d, free)
			}
		}
		if len(list) != len(running) {
			t.Fatalf("seed %d: %d of %d VMs have a departure", seed, len(list), len(running))
		}
	}
}

func TestOtherCPUModel(t *testing.T) {
	nodes := nodesWith(0, 4)
	nodes[0].CPU.Features, nodes[1].CPU.Features = []string{"avx2", "avx512f"}, []string{"avx2"}
	for sameCPU, want := range map[bool]bool{true: true, false: false} {
		d := departures("a", []guest{{id: "web"}}, []server{vm("web", 1)}, nodes, sameCPU)[0]
		if strings.Contains(d.stays, "openstack.cpuModel") != want {
			t.Errorf("with the host's CPU model: %v, the VM stays because %q", sameCPU, d.stays)
		}
	}
}

func drainedHost(t *testing.T) (*fakeNova, *Compute, *spec.Config) {
	n, h := newFakeNova(0, 5), &Compute{RunsWorkloads: true, Placed: placed}
	n.attach(t, &h.Host, "a")
	n.servers = []server{vm("db", 3), vm("web", 2), vm("huge", 9), vm("local", 1), vm("off", 1)}
	for name, disk := range map[string]string{"db": "network", "web": "network", "huge": "network", "local": "file"} {
		runGuest(t, &h.Host, name, disk)
	}
	return n, h, controller().Config
}

func TestRestartNamesWhatCannotMove(t *testing.T) {
	n, h, c := drainedHost(t)
	n.nodes = append(n.nodes, node{})
	n.nodes[2].Service.Host, n.nodes[2].Service.Reason = "c", cordonRestart
	impact, err := h.Stop(t.Context(), c)
	want := `["virtual machines db, web"] ["virtual machines huge (no other hypervisor has room ` +
		`for it), local (it has a local disk)"] ["VMs need the memory of c, which is restarting"]`
	if got := fmt.Sprintf("%q %q %q", impact.Moves, impact.Workloads, impact.Wait); err != nil || got != want {
		t.Errorf("got %s, %v", got, err)
	}
	n.down = true
	if impact, _ := h.Stop(t.Context(), c); len(impact.Wait) == 0 {
		t.Errorf("without the APIs, a restart does not wait: %+v", impact)
	}
}

// TestDrain migrates one VM at a time, waits for one that fails, and only then has the others shut down.
func TestDrain(t *testing.T) {
	n, h, c := drainedHost(t)
	round := func() string {
		n.now = n.now.Add(attemptPause)
		left, err := h.Drain(t.Context(), c, false)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(left, "; ")
	}
	round()
	n.servers[0].Task, n.servers[0].Progress = "migrating", 40
	want := "virtual machine db is migrating (40 %); virtual machine web waits for its live migration"
	if got := round(); got != want || len(n.actions) != 1 || n.service.Reason != cordonLock {
		t.Errorf("%s; requested %v of %+v", got, n.actions, n.service)
	}
	if impact, _ := h.Stop(t.Context(), c); len(impact.Blockers) != 1 {
		t.Errorf("a restart does not wait for the migrations: %+v", impact)
	}
	n.down = true
	if got := round(); got != "waiting for OpenStack's APIs" || h.drained() {
		t.Errorf("without the APIs: %s", got)
	}
	if len(h.Move(t.Context(), c)) == 0 {
		t.Error("a restart proceeds before the next round")
	}
	n.down, n.servers[0].Host = false, "b"
	if err := os.Remove(filepath.Join(h.Root, guestsDir, "db.xml")); err != nil {
		t.Fatal(err)
	}
	for range 2 * maxAttempts {
		round()
	}
	var status api.ServiceStatus
	impact, _ := h.Stop(t.Context(), c)
	if h.Report(c, &status); len(n.actions) != 1+maxAttempts || round() != failedMigration(n.servers[1]) ||
		len(impact.Blockers) != 1 || !status.OpenStack.Migrates {
		t.Fatalf("after %v: %s, %+v, %+v", n.actions, round(), impact, status.OpenStack)
	}
	n.servers[1].Host, n.migrated = "b", ago(0)
	if got := round(); got != "nova is finishing a live migration" || h.drained() {
		t.Errorf("before the source has released the VM: %s", got)
	}
	n.migrated = ago(time.Hour)
	round()
	if h.Report(c, &status); status.OpenStack.Migrates || h.Steps(c)[0].Name != "lock" {
		t.Errorf("it reports %+v, and continues with %s", status.OpenStack, h.Steps(c)[0].Name)
	}
	if err := h.Steps(c)[0].Apply(t.Context()); err != nil || !strings.Contains(fmt.Sprint(n.ran), "destroy local") {
		t.Errorf("a VM that ignores the shutdown keeps running: %v, %v", n.ran, err)
	}
}

// TestOutageDuringDrain fails the queries of a restart whose own limit for waiting has long expired.
func TestOutageDuringDrain(t *testing.T) {
	n, h, c := drainedHost(t)
	expect := func(after time.Duration, down bool, moves, blockers int) {
		t.Helper()
		n.now, n.down = n.now.Add(after), down
		impact, err := h.Stop(t.Context(), c)
		if err != nil || len(impact.Moves) != moves || len(impact.Blockers) != blockers {
			t.Fatalf("got %+v, %v", impact, err)
		}
	}
	expect(time.Hour, true, 1, 0) // the restart begins the drain
	h.Move(t.Context(), c)
	expect(time.Second, true, 1, 1)
	expect(time.Hour, false, 1, 1)
	expect(time.Hour, true, 1, 1)
	expect(outageLimit-time.Second, true, 1, 1)
	expect(time.Second, true, 0, 0)
}

// TestResumesAfterUnlock reports the cordon until nova schedules VMs to a nova-compute that takes requests.
func TestResumesAfterUnlock(t *testing.T) {
	n, h, c := drainedHost(t)
	restarts := 0
	h.Restart = func() { restarts++ }
	b, _, _ := h.logIn(t.Context(), c)
	steps := []component.Step{h.requestsStep(b), h.schedulingStep(b, false)}
	cordoned := func() bool {
		_ = applySteps(t.Context(), steps, "requests", stepScheduling) // the report has the result
		var status api.ServiceStatus
		h.Report(c, &status)
		return status.Cordoned
	}
	if cordoned() {
		t.Error("it is cordoned before the lock")
	}
	h.update(func(d *drain) { d.done = true })
	n.service.Status, n.service.Reason = "disabled", cordonLock
	n.running[unitCompute], n.disconnected = n.now.Add(time.Second), []string{"compute.a"}
	if err := h.Uncordon(t.Context(), c); err != nil || restarts != 1 || !cordoned() || n.service.Status == "enabled" {
		t.Errorf("while nova-compute starts: %+v after %d restarts, %v", n.service, restarts, err)
	}
	if n.disconnected = nil; cordoned() || n.service.Status != "enabled" {
		t.Errorf("it does not resume: %+v", n.service)
	}
}

func TestSchedulingKeepsTheAdminsDecision(t *testing.T) {
	for reason, want := range map[string]string{
		cordonLock: "enabled", "bad DIMM": "disabled",
		// These are all the reasons of nova/virt/libvirt/host.py in Nova 31.0.0.
		"AUTO: Connection to libvirt lost": "enabled", "AUTO: Connection to libvirt lost: 1": "enabled",
		"AUTO: Failed to connect to libvirt: Failed to connect socket": "enabled",
	} {
		n, h, c := drainedHost(t)
		n.service.Status, n.service.Reason, n.service.ForcedDown = "disabled", reason, true
		b, _, err := h.logIn(t.Context(), c)
		if err == nil {
			err = h.schedulingStep(b, false).Check(t.Context())
		}
		if err != nil || n.service.Status != want || n.service.ForcedDown {
			t.Errorf("%s: %+v, %v", reason, n.service, err)
		}
	}
}

func TestCapacity(t *testing.T) {
	vms := []footprint{{"a", 4}, {"b", 3}, {"a", 2}}
	for want, nodes := range map[string][]node{
		"": nodesWith(3, 4, 2),
		"warning failover-capacity-low openstack: the other hypervisors could not take over all VMs of a (4 MiB)\n": nodesWith(
			3, 3, 3),
	} {
		f := collect()
		if reportCapacity(f, nodes, vms); componenttest.Lines(t, f.Conditions()) != want {
			t.Errorf("got %v, want %s", f.Conditions(), want)
		}
	}
}

func TestPortThatIsDown(t *testing.T) {
	n, h, c := drainedHost(t)
	writeFile(t, h.Root, "sys/class/net/tapdown/flags", "0x1102\n")
	writeFile(t, h.Root, "sys/class/net/tapup/flags", "0x1103\n")
	b, _ := h.newReconciler(c)
	if err := b.ensureTapsUp(t.Context()); err != nil || fmt.Sprint(n.ran) != "[ip link set dev tapdown up]" {
		t.Errorf("it ran %v: %v", n.ran, err)
	}
}

func TestPortWithoutDevice(t *testing.T) {
	n, h, c := drainedHost(t)
	writeFile(t, h.Root, "sys/class/net/tapused/flags", "0x1103\n")
	n.ports = "1\ntapused\n\n2\ntapstale\n"
	b, _ := h.newReconciler(c)
	err := b.removeStalePorts(t.Context())
	if err != nil || len(n.ran) != 1 || !strings.HasSuffix(n.ran[0], "get interface 2 name -- del-port tapstale") {
		t.Errorf("it ran %v: %v", n.ran, err)
	}
}

func TestHookReplacesUserspacePorts(t *testing.T) {
	n, h, _ := drainedHost(t)
	d, _ := parseDefinition(domainXML("web"))
	if err := h.reconnectTaps(t.Context(), d); err != nil || len(n.ran) != 0 {
		t.Errorf("with the kernel's datapath, it ran %v: %v", n.ran, err)
	}
	writeFile(t, h.Root, "sys/class/net/ovs-netdev/flags", "0x1102\n")
	err := h.reconnectTaps(t.Context(), d)
	if err != nil || len(n.ran) != 2 || !strings.HasSuffix(n.ran[0], "del-port tap0a1b2c3d-4e") ||
		!strings.Contains(n.ran[1], "iface-id=0a1b2c3d-4e5f-web") {
		t.Errorf("it ran %v: %v", n.ran, err)
	}
}

// TestCordonOutlastsReconnection replaces a reason for which nova would enable the service of a locked host.
func TestCordonOutlastsReconnection(t *testing.T) {
	n, h, c := drainedHost(t)
	n.service.Status, n.service.Reason = "disabled", "AUTO: Failed to connect to libvirt: Failed to connect socket"
	b, client, err := h.logIn(t.Context(), c)
	if err == nil {
		err = b.cordon(t.Context(), client, cordonLock)
	}
	if err != nil || n.service.Reason != cordonLock {
		t.Errorf("got %+v, %v", n.service, err)
	}
}
