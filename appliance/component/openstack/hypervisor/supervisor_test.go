package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/claimtest"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// fakeHypervisor is libvirt on the host "a", and its site.
type fakeHypervisor struct {
	*novatest.Cloud
	root     string
	site     *openstack.Ledger // nil: it has no quorum
	watcher  string            // client of the VMs' disks
	powerOff bool              // the host is powering off
	events   []string

	mu       sync.Mutex
	stopped  map[string]string // reason, by the name of a domain
	commands []string          // commands that change something, such as "start web"
	ignores  map[string]int    // presses of the power button that a guest misses
}

func newFakeHypervisor(t *testing.T, site *openstack.Ledger) (*fakeHypervisor, *Agent) {
	f := &fakeHypervisor{Cloud: novatest.New(), site: site, stopped: map[string]string{}, ignores: map[string]int{}}
	h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed, BootID: "1"}
	f.Attach(t, &h.Part, "a")
	h.Machine = f
	f.root = h.Root
	f.Running[unitGuests] = f.Now
	h.Claim = func(_ context.Context, c api.Claim) (*api.ClaimResult, error) {
		if f.site == nil {
			return nil, errors.New("no quorum")
		}
		return claimtest.Commit(f.site, "a", c), nil
	}
	h.Notify = func(_ context.Context, n api.Notice) error {
		f.events = append(f.events, n.Text)
		return n.Validate()
	}
	return f, h
}

// boot makes a domain run. status has further XML of its state.
func (f *fakeHypervisor) boot(name, state, status string) error {
	dir := filepath.Join(f.root, guestsDir)
	delete(f.stopped, name)
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name+".xml"),
		fmt.Appendf(nil, "<domstatus state='%s'>%s%s</domstatus>", state, status, domainXML(name)), 0o600))
}

func (f *fakeHypervisor) stop(name, reason string) error {
	f.stopped[name] = reason
	return os.Remove(filepath.Join(f.root, guestsDir, name+".xml"))
}

func (f *fakeHypervisor) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := args[len(args)-1]
	switch {
	case program == "systemctl" && f.powerOff:
		return []byte("roost-poweroff@180s.service loaded active running"), nil
	case program == "rbd" && (f.watcher != "" || strings.HasSuffix(name, "shared")):
		return fmt.Appendf(nil, `{"watchers": [{"address": %q}]}`, f.watcher), nil
	case program != "virsh":
		return f.Cloud.Run(ctx, input, program, args...)
	}
	switch args[3] {
	case "list":
		return []byte(strings.Join(slices.Collect(maps.Keys(f.stopped)), "\n")), nil
	case "domstate":
		return []byte("shut off (" + f.stopped[name] + ")\n"), nil
	case "dumpxml":
		return []byte(domainXML(name)), nil
	}
	f.commands = append(f.commands, args[3]+" "+name)
	switch args[3] {
	case "start":
		return nil, f.boot(name, "running", "")
	case "destroy":
		return nil, f.stop(name, "destroyed")
	case "shutdown":
		f.ignores[name]--
		if f.ignores[name] < 0 {
			return nil, f.stop(name, "shutdown")
		}
	}
	return nil, nil
}

// launch starts VMs as nova does, and lets the host notice.
func (f *fakeHypervisor) launch(t *testing.T, h *Agent, names ...string) {
	for _, name := range names {
		f.Servers = append(f.Servers, novatest.VM(name, 1))
		noError(t, f.boot(name, "running", ""))
	}
	f.settle(t, h)
}

// settle runs a round of each watcher, and returns the alarms.
func (f *fakeHypervisor) settle(t *testing.T, h *Agent) string {
	t.Helper()
	c := cephConfig()
	for _, round := range []func(context.Context, *spec.Config) error{
		h.restartCrashed, h.compareWithNova, h.syncClaim, h.logPowerOffs,
	} {
		if err := round(t.Context(), c); err != nil && err != errUnsettled && f.site != nil {
			t.Fatal(err)
		}
	}
	faults := openstacktest.NewFaults()
	noError(t, h.findGuests(t.Context(), c, faults))
	return componenttest.Lines(t, faults.Conditions())
}

func cephConfig() *spec.Config {
	c := openstacktest.Controller().Config
	c.Ceph = &spec.Ceph{}
	return c
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestCrashedVMRestarts(t *testing.T) {
	f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
	f.launch(t, h, "web", "off")
	noError(t, errors.Join(f.stop("web", "crashed"), f.stop("off", "shutdown")))
	f.settle(t, h)
	f.settle(t, h)
	if !slices.Equal(f.Actions, []string{"reboot web"}) || len(h.roster()) != 1 {
		t.Fatalf("nova got %v, and the roster is %v", f.Actions, h.roster())
	}
	noError(t, f.boot("web", "running", ""))
	if alarms := f.settle(t, h); alarms != "" {
		t.Errorf("after the restart: %s", alarms)
	}

	site := f.site
	f.Down = true
	f.site = nil
	noError(t, f.stop("web", "crashed"))
	for range 2 * maxRestarts {
		f.Now = f.Now.Add(restartPause)
		if alarms := f.settle(t, h); len(f.commands) > 0 || !strings.Contains(alarms, "has not restarted yet") {
			t.Fatalf("without a quorum it ran %v: %s", f.commands, alarms)
		}
	}
	f.site = site
	for range 2 { // without nova
		f.Now = f.Now.Add(restartPause)
		f.settle(t, h)
		f.settle(t, h)
		noError(t, f.stop("web", "crashed"))
	}
	const want = "major machine-failed openstack/machine/web: virtual machine web stopped unexpectedly, and is not restarted\n"
	for _, pause := range []time.Duration{restartPause, restartWindow} {
		f.Now = f.Now.Add(pause)
		if alarms := f.settle(t, h); alarms != want || len(f.commands) != 2 {
			t.Errorf("after the limit it ran %v: %s", f.commands, alarms)
		}
	}
	if got := strings.Join(f.events, "\n"); strings.Count(got, "has crashed") != 4 ||
		!strings.Contains(got, "restart 3 of 3 of virtual machine web") || !strings.Contains(got, "is not restarted") {
		t.Errorf("the events are:\n%s", got)
	}
	delete(f.stopped, "web")
	if f.settle(t, h) != "" {
		t.Error("a deleted VM has an alarm")
	}
}

// TestLostReboot repeats a request that the message queue has dropped, and waits for one that is in progress.
func TestLostReboot(t *testing.T) {
	for task, want := range map[string]int{"rebooting_hard": 2, "reboot_started_hard": 1} {
		f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
		f.launch(t, h, "web")
		noError(t, f.stop("web", "crashed"))
		for range 4 {
			f.settle(t, h)
			f.Servers[0].Task = task
			f.Now = f.Now.Add(rebootTimeout / 2)
		}
		if len(f.Actions) != want {
			t.Errorf("%s: nova got %v", task, f.Actions)
		}
	}
}

func TestPausedVM(t *testing.T) {
	f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
	f.launch(t, h, "full", "moving", "wanted")
	f.Servers[2].State = "paused"
	noError(t, errors.Join(f.boot("full", "paused", ""), f.boot("wanted", "paused", ""),
		f.boot("moving", "paused", "<job type='none' async='migration out' phase='perform3'/>")))
	const want = "major machine-failed openstack/machine/full: virtual machine full paused unexpectedly; its disk may have failed or be full\n"
	if got := f.settle(t, h); got != want {
		t.Errorf("got %s", got)
	}
}

// TestMisplacedVM ends a migration while nova is down. The VM keeps running until an operator restarts it.
func TestMisplacedVM(t *testing.T) {
	f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
	f.launch(t, h, "web")
	f.Servers[0].Host = "b"
	f.Servers[0].State = "error"
	f.Service.State = "up"
	const want = "major machine-misplaced openstack/machine/web: virtual machine web runs on controller-0, but Nova has it on b\n"
	if got := f.settle(t, h); got != want || len(f.commands) > 0 || len(h.roster().resumable()) > 0 {
		t.Errorf("it ran %v, and has %v: %s", f.commands, h.roster(), got)
	}
	f.Servers[0].Task = "reboot_started_hard"
	if got := f.settle(t, h); got != "" || !slices.Equal(f.commands, []string{"undefine web", "destroy web"}) ||
		len(f.site.Records[0].Held) > 0 {
		t.Errorf("for a hard reboot it ran %v, and holds %v: %s", f.commands, f.site.Records[0].Held, got)
	}
}

// TestAdmissionDuringMigration delays a restart of nova-compute, and aborts a migration that has lost it.
func TestAdmissionDuringMigration(t *testing.T) {
	f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
	h.Join = func(context.Context, api.CredentialRequest) (*api.Credentials, error) { return nil, nil }
	f.launch(t, h, "web")
	r, _, err := h.logIn(t.Context(), cephConfig())
	noError(t, errors.Join(err, f.boot("web", "running", "<job type='none' async='migration out'/>")))
	for _, want := range []string{"", "domjobabort web"} {
		if err := r.admission(t.Context()); err == nil || strings.Join(f.commands, "") != want {
			t.Errorf("it ran %v: %v", f.commands, err)
		}
		delete(f.Running, unitCompute)
	}
	noError(t, f.boot("web", "running", ""))
	noError(t, r.admission(t.Context()))
}

// TestShutdownOfManyVMs has 30 guests that each need three requests.
func TestShutdownOfManyVMs(t *testing.T) {
	for _, test := range []struct {
		grace    string
		powerOff bool
		want     time.Duration
	}{{"", false, 3 * time.Minute}, {"45s", false, 45 * time.Second}, {"5m", true, time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
			for i := range 30 {
				f.ignores[fmt.Sprint(i)] = 2
				noError(t, f.boot(fmt.Sprint(i), "running", ""))
			}
			f.ignores["deaf"] = 1000
			f.powerOff = test.powerOff
			noError(t, f.boot("deaf", "running", ""))
			openstacktest.WriteFile(t, h.Root, graceFile, test.grace)
			began := time.Now()
			noError(t, h.ShutDownGuests(t.Context()))
			f.Running = nil
			f.settle(t, h)
			f.settle(t, h)
			if took := time.Since(began); took != test.want || h.hasGuests() || len(f.events) != 1 ||
				!strings.HasPrefix(f.events[0], "virtual machine deaf was powered off") {
				t.Errorf("%+v: it took %s, with the events %q", test, took, f.events)
			}
		})
	}
}

// TestResume cuts the power of a host, and starts it while nova is down.
func TestResume(t *testing.T) {
	site := claimtest.NewLedger("a", "b")
	f, h := newFakeHypervisor(t, site)
	f.launch(t, h, "any", "db", "moved", "off", "router", "typo", "web")
	for i, order := range []string{"", "2", "0", "0", "-1", "first", "10"} {
		f.Servers[i].Metadata = map[string]string{startOrderKey: order}
	}
	noError(t, f.stop("off", "shutdown"))
	f.settle(t, h)
	for id := range h.roster() {
		noError(t, f.stop(id, "unknown"))
	}
	h.BootID = "2"
	site.Host("a").BootID = "2"
	f.Down = true
	f.Broken = "rados"
	f.Running = map[string]time.Time{unitGuests: f.Now.Add(time.Hour)}
	claimtest.Commit(site, "b", api.Claim{BootID: "1", Serial: 1, Start: "moved"})

	c := cephConfig()
	r, err := h.newReconciler(c)
	noError(t, err)
	step := h.resumeStep(r, &layout{Plan: &r.Plan}, c, false)
	f.settle(t, h)
	if step.Check(t.Context()) == nil || len(f.commands) > 0 {
		t.Errorf("without Ceph it ran %v", f.commands)
	}
	f.site = nil
	f.Broken = ""
	if step.Check(t.Context()) == nil || len(f.commands) > 0 {
		t.Errorf("without a quorum it ran %v", f.commands)
	}
	f.site = site
	noError(t, step.Check(t.Context()))
	noError(t, f.stop("any", "shutdown"))
	noError(t, step.Check(t.Context()))
	if got := strings.Join(f.commands, ", "); got != "start router, start db, start web, start any, start typo" {
		t.Errorf("it ran %s", got)
	}
	if !strings.Contains(strings.Join(f.Ran, "\n"), "add-port br-int tap0a1b2c3d-4e -- set interface tap0a1b2c3d-4e "+
		"external_ids:iface-id=0a1b2c3d-4e5f-web") {
		t.Errorf("it has not connected a VM: %q", f.Ran)
	}

	// While the host was off.
	f.Servers = slices.Delete(f.Servers, 1, 2)
	f.Down = false
	f.commands = nil
	f.settle(t, h)
	if !slices.Equal(f.commands, []string{"destroy db"}) {
		t.Errorf("for a deleted VM it ran %v", f.commands)
	}
}
