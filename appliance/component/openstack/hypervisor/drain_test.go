package hypervisor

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
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestDeparturesFit checks random clouds: VMs never count on more memory than the others have, and none stays for want
// of room that is left.
func TestDeparturesFit(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes := novatest.NodesWith(random.IntN(9), random.IntN(9), random.IntN(9))
		nodes[2].Status = []string{"enabled", "disabled"}[random.IntN(2)]
		var servers []nova.Server
		var running []guest
		for i := range random.IntN(6) {
			servers = append(servers, novatest.VM(fmt.Sprint(i), 1+random.IntN(4)))
			running = append(running, guest{id: servers[i].ID, pinned: []string{"", "", "pinned"}[random.IntN(3)]})
		}
		free := nova.RoomFor("a", nodes, false)
		list := departures("a", running, servers, nodes, true)
		for _, d := range list {
			pinned := slices.ContainsFunc(running, func(g guest) bool { return g.id == d.ID && g.pinned != "" })
			if pinned != (d.stays == "pinned") || !pinned && free.Take(d.Flavor.RAM) != (d.stays == "") {
				t.Fatalf("seed %d: %+v with %v left", seed, d, free)
			}
		}
		if len(list) != len(running) {
			t.Fatalf("seed %d: %d of %d VMs have a departure", seed, len(list), len(running))
		}
	}
}

func TestOtherCPUModel(t *testing.T) {
	nodes := novatest.NodesWith(0, 4)
	nodes[0].CPU.Features = []string{"avx2", "avx512f"}
	nodes[1].CPU.Features = []string{"avx2"}
	for sameCPU, want := range map[bool]bool{true: true, false: false} {
		d := departures("a", []guest{{id: "web"}}, []nova.Server{novatest.VM("web", 1)}, nodes, sameCPU)[0]
		if strings.Contains(d.stays, "openstack.cpuModel") != want {
			t.Errorf("with the host's CPU model: %v, the VM stays because %q", sameCPU, d.stays)
		}
	}
}

func drainedHost(t *testing.T) (*novatest.Cloud, *Agent, *spec.Config) {
	n := novatest.New(0, 5)
	h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed}
	n.Attach(t, &h.Part, "a")
	n.Servers = []nova.Server{novatest.VM("db", 3), novatest.VM("web", 2), novatest.VM("huge", 9),
		novatest.VM("local", 1), novatest.VM("off", 1)}
	for name, disk := range map[string]string{"db": "network", "web": "network", "huge": "network", "local": "file"} {
		runGuest(t, &h.Part, name, disk)
	}
	return n, h, openstacktest.Controller().Config
}

func TestRestartNamesWhatCannotMove(t *testing.T) {
	n, h, c := drainedHost(t)
	n.Nodes = append(n.Nodes, nova.Node{})
	n.Nodes[2].Service.Host = "c"
	n.Nodes[2].Service.Reason = cordonRestart
	impact, err := h.Stop(t.Context(), c)
	want := `["virtual machines db, web"] ["virtual machines huge (no other hypervisor has room ` +
		`for it), local (it has a local disk)"] ["VMs need the memory of c, which is restarting"]`
	if got := fmt.Sprintf("%q %q %q", impact.Moves, impact.Workloads, impact.Wait); err != nil || got != want {
		t.Errorf("got %s, %v", got, err)
	}
	n.Down = true
	if impact, _ := h.Stop(t.Context(), c); len(impact.Wait) == 0 {
		t.Errorf("without the APIs, a restart does not wait: %+v", impact)
	}
}

// TestDrain migrates one VM at a time, waits for one that fails, and only then has the others shut down.
func TestDrain(t *testing.T) {
	n, h, c := drainedHost(t)
	round := func() string {
		n.Now = n.Now.Add(attemptPause)
		left, err := h.Drain(t.Context(), c, false)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(left, "; ")
	}
	round()
	n.Servers[0].Task = "migrating"
	n.Servers[0].Progress = 40
	want := "virtual machine db is migrating (40 %); virtual machine web waits for its live migration"
	if got := round(); got != want || len(n.Actions) != 1 || n.Service.Reason != cordonLock {
		t.Errorf("%s; requested %v of %+v", got, n.Actions, n.Service)
	}
	if impact, _ := h.Stop(t.Context(), c); len(impact.Blockers) != 1 {
		t.Errorf("a restart does not wait for the migrations: %+v", impact)
	}
	n.Down = true
	if got := round(); got != "waiting for OpenStack's APIs" || h.drained() {
		t.Errorf("without the APIs: %s", got)
	}
	if len(h.Move(t.Context(), c)) == 0 {
		t.Error("a restart proceeds before the next round")
	}
	n.Down = false
	n.Servers[0].Host = "b"
	if err := os.Remove(filepath.Join(h.Root, guestsDir, "db.xml")); err != nil {
		t.Fatal(err)
	}
	for range 2 * maxAttempts {
		round()
	}
	var status api.ServiceStatus
	impact, _ := h.Stop(t.Context(), c)
	h.Report(c, &status)
	if len(n.Actions) != 1+maxAttempts || round() != failedMigration(n.Servers[1]) ||
		len(impact.Blockers) != 1 || !status.OpenStack.Migrates {
		t.Fatalf("after %v: %s, %+v, %+v", n.Actions, round(), impact, status.OpenStack)
	}
	n.Servers[1].Host = "b"
	n.Migrated = nova.Ago(0)
	if got := round(); got != "nova is finishing a live migration" || h.drained() {
		t.Errorf("before the source has released the VM: %s", got)
	}
	n.Migrated = nova.Ago(time.Hour)
	round()
	h.Report(c, &status)
	if status.OpenStack.Migrates || h.Steps(c)[0].Name != "lock" {
		t.Errorf("it reports %+v, and continues with %s", status.OpenStack, h.Steps(c)[0].Name)
	}
	if err := h.Steps(c)[0].Apply(t.Context()); err != nil || !strings.Contains(fmt.Sprint(n.Ran), "destroy local") {
		t.Errorf("a VM that ignores the shutdown keeps running: %v, %v", n.Ran, err)
	}
}

// TestOutageDuringDrain fails the queries of a restart whose own limit for waiting has long expired.
func TestOutageDuringDrain(t *testing.T) {
	n, h, c := drainedHost(t)
	expect := func(after time.Duration, down bool, moves, blockers int) {
		t.Helper()
		n.Now = n.Now.Add(after)
		n.Down = down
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
	r, _, _ := h.logIn(t.Context(), c)
	steps := []component.Step{h.requestsStep(r), h.schedulingStep(r, false)}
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
	n.Service.Status = "disabled"
	n.Service.Reason = cordonLock
	n.Running[unitCompute] = n.Now.Add(time.Second)
	n.Disconnected = []string{"compute.a"}
	if err := h.Uncordon(t.Context(), c); err != nil || restarts != 1 || !cordoned() || n.Service.Status == "enabled" {
		t.Errorf("while nova-compute starts: %+v after %d restarts, %v", n.Service, restarts, err)
	}
	n.Disconnected = nil
	if cordoned() || n.Service.Status != "enabled" {
		t.Errorf("it does not resume: %+v", n.Service)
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
		n.Service.Status = "disabled"
		n.Service.Reason = reason
		n.Service.ForcedDown = true
		r, _, err := h.logIn(t.Context(), c)
		if err == nil {
			err = h.schedulingStep(r, false).Check(t.Context())
		}
		if err != nil || n.Service.Status != want || n.Service.ForcedDown {
			t.Errorf("%s: %+v, %v", reason, n.Service, err)
		}
	}
}

func TestPortThatIsDown(t *testing.T) {
	n, h, c := drainedHost(t)
	openstacktest.WriteFile(t, h.Root, "sys/class/net/tapdown/flags", "0x1102\n")
	openstacktest.WriteFile(t, h.Root, "sys/class/net/tapup/flags", "0x1103\n")
	r, _ := h.newReconciler(c)
	if err := r.ensureTapsUp(t.Context()); err != nil || fmt.Sprint(n.Ran) != "[ip link set dev tapdown up]" {
		t.Errorf("it ran %v: %v", n.Ran, err)
	}
}

func TestPortWithoutDevice(t *testing.T) {
	n, h, c := drainedHost(t)
	openstacktest.WriteFile(t, h.Root, "sys/class/net/tapused/flags", "0x1103\n")
	n.Ports = "1\ntapused\n\n2\ntapstale\n"
	r, _ := h.newReconciler(c)
	err := r.removeStalePorts(t.Context())
	if err != nil || len(n.Ran) != 1 || !strings.HasSuffix(n.Ran[0], "get interface 2 name -- del-port tapstale") {
		t.Errorf("it ran %v: %v", n.Ran, err)
	}
}

func TestHookReplacesUserspacePorts(t *testing.T) {
	n, h, _ := drainedHost(t)
	d, _ := parseDefinition(domainXML("web"))
	if err := h.reconnectTaps(t.Context(), d); err != nil || len(n.Ran) != 0 {
		t.Errorf("with the kernel's datapath, it ran %v: %v", n.Ran, err)
	}
	openstacktest.WriteFile(t, h.Root, "sys/class/net/ovs-netdev/flags", "0x1102\n")
	err := h.reconnectTaps(t.Context(), d)
	if err != nil || len(n.Ran) != 2 || !strings.HasSuffix(n.Ran[0], "del-port tap0a1b2c3d-4e") ||
		!strings.Contains(n.Ran[1], "iface-id=0a1b2c3d-4e5f-web") {
		t.Errorf("it ran %v: %v", n.Ran, err)
	}
}

// TestCordonOutlastsReconnection replaces a reason for which nova would enable the service of a locked host.
func TestCordonOutlastsReconnection(t *testing.T) {
	n, h, c := drainedHost(t)
	n.Service.Status = "disabled"
	n.Service.Reason = "AUTO: Failed to connect to libvirt: Failed to connect socket"
	r, client, err := h.logIn(t.Context(), c)
	if err == nil {
		err = r.cordon(t.Context(), client, cordonLock)
	}
	if err != nil || n.Service.Reason != cordonLock {
		t.Errorf("got %+v, %v", n.Service, err)
	}
}
