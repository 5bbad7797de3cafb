package device

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/inventory"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// host is an agent and its binder on a fake kernel.
type host struct {
	*kernel
	agent   *Agent
	config  spec.Config
	drained bool
	uptime  time.Duration
	content []string // of the NVMe disk
	alarms  []api.Condition
	runs    int
}

func newHost(t *testing.T) *host {
	h := &host{kernel: &kernel{t: t, root: t.TempDir()}, config: spec.Config{Hostname: "worker-0"}}
	h.restart(time.Hour)
	return h
}

func (h *host) restart(uptime time.Duration) {
	h.boot()
	h.agent = &Agent{
		Root: h.root, Units: h, Host: "id", Log: slog.New(slog.DiscardHandler),
		Drained: func() bool { return h.drained }, Uptime: func() (time.Duration, error) { return h.uptime, nil },
		Hardware:  func(bool) *api.Inventory { return inventory.Read(h.root) },
		Reconcile: func(_ string, conditions []api.Condition) { h.alarms = conditions },
	}
	h.uptime = uptime
}

func (h *host) RunUnit(ctx context.Context, _ string) (err error) {
	defer func() {
		if cause := recover(); cause != nil && h.crashes {
			err = fmt.Errorf("%v", cause)
		} else if cause != nil {
			panic(cause)
		}
	}()
	h.runs++
	return Binder{
		Root: h.root, Kernel: h.kernel,
		Run:     func(context.Context, []byte, string, ...string) ([]byte, error) { return nil, nil },
		Inspect: func(context.Context, string) ([]string, error) { return h.content, nil },
		Hardware: func() (*api.Inventory, error) {
			machine := inventory.Read(h.root)
			machine.NICs[1].Addresses = []string{"10.0.0.2/24"}
			return machine, nil
		},
	}.Apply(ctx)
}

func (h *host) StopUnit(context.Context, string) error { return nil }

// apply reconciles a list, and checks the number of functions for pods and the text of the only alarm, if any.
func (h *host) apply(count int, alarm string, list ...spec.Device) []Function {
	h.t.Helper()
	h.config.Devices = list
	h.agent.reconcile(h.t.Context(), new(h.config))
	functions, err := Bound(h.root, &h.config, spec.ForPods)
	if err != nil || len(functions) != count || len(h.agent.Functions(spec.ForPods)) != count {
		h.t.Fatalf("got %d functions, want %d: %v, %v", len(functions), count, err, h.alarms)
	}
	if len(h.alarms) != min(len(alarm), 1) || !strings.Contains(fmt.Sprint(h.alarms), alarm) {
		h.t.Fatalf("got the alarms %v, want %q", h.alarms, alarm)
	}
	for _, a := range h.alarms {
		scenario.SawAlarm(h.t, a.Kind)
	}
	return functions
}

func (h *host) wantDriver(address, want string) {
	h.t.Helper()
	if got := h.driver(address); got != want {
		h.t.Errorf("%s has the driver %q, want %q", address, got, want)
	}
}

func (h *host) wantUntouched() {
	h.t.Helper()
	if len(h.writes) > 0 {
		h.t.Errorf("it wrote %q", h.writes)
	}
}

func entry(address string, functions int) spec.Device {
	id := map[string]string{nic: "10c9", management: "10c9", nvme: "0953", gpu: "56a0"}[address]
	return spec.Device{Name: "fast", PCI: address, ID: "8086:" + id, Functions: functions, For: spec.ForPods}
}

func TestVirtualFunctions(t *testing.T) {
	h := newHost(t)
	h.apply(0, "")
	if h.runs > 0 {
		t.Error("the unit ran without devices")
	}
	c := &spec.Config{Devices: spec.Devices{entry(nic, 2)}}
	if _, err := Bound(h.root, c, spec.ForPods); !errors.Is(err, ErrNotApplied) {
		t.Errorf("before the binder ran: %v", err)
	}
	f := h.apply(2, "", entry(nic, 2))[1]
	got := fmt.Sprintln(f.Address, f.ID(), f.Driver, f.NUMA, f.Group, f.Index, f.Netdev, f.Nodes)
	if want := "0000:01:10.1 8086:10ca vfio-pci 1 11 1 eth0 [/dev/vfio/vfio /dev/vfio/11]\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
	h.wantDriver(nic, "igb")
	macs := h.macs
	h.writes = nil
	h.apply(2, "", entry(nic, 2))
	h.wantUntouched()

	h.restart(time.Second)
	h.apply(2, "", entry(nic, 2))
	if !slices.Equal(h.macs, macs) || macs[0] == macs[1] {
		t.Errorf("the addresses were %q, and are %q", macs, h.macs)
	}
	h.apply(0, "")
	if h.get(dirOf(nic)+"sriov_numvfs") != "0" || h.get(dirOf(nic)+"sriov_drivers_autoprobe") != "1" {
		t.Error("the NIC is not as it was")
	}
}

// TestPodsKeepTheirDevices checks the changes that would give a function of a running pod to another workload.
func TestPodsKeepTheirDevices(t *testing.T) {
	h := newHost(t)
	h.config.Kubernetes = &spec.Kubernetes{}
	h.apply(2, "", entry(nic, 2))
	renamed := entry(nic, 2)
	renamed.Name = "quick"
	h.writes = nil
	h.apply(0, "change waits until the host is locked", renamed)
	h.apply(0, "removal waits until the host is locked")
	h.wantUntouched()
	h.drained = true
	h.apply(0, "")

	card := entry(gpu, 0)
	card.Driver = spec.DriverKernel
	h.drained = false
	h.writes = nil
	h.apply(1, "", card)
	card.Driver = ""
	card.For = spec.ForVMs
	h.apply(0, "change waits until the host is locked", card)
	h.wantUntouched()
}

func TestChangeWaitsForLock(t *testing.T) {
	h := newHost(t)
	h.apply(2, "", entry(nic, 2))
	h.apply(2, "until the host is locked", entry(nic, 4))
	forVMs := entry(nic, 2)
	forVMs.For = spec.ForVMs
	h.apply(0, "until the host is locked", forVMs)
	if len(h.agent.Functions(spec.ForVMs)) > 0 {
		t.Error("VMs have functions that pods may still use")
	}
	h.drained = true
	h.busy["/dev/vfio/11"] = true
	h.apply(2, "until no workload uses it", entry(nic, 4))
	clear(h.busy)
	h.apply(4, "", entry(nic, 4))
}

func TestRemoval(t *testing.T) {
	h := newHost(t)
	h.apply(1, "", entry(nic, 0))
	h.busy["/dev/vfio/1"] = true
	h.apply(0, "until no workload uses it")
	h.wantDriver(nic, vfioDriver)
	clear(h.busy)
	h.apply(0, "")
	h.wantDriver(nic, "igb")
	runs := h.runs
	h.apply(0, "")
	if h.runs != runs {
		t.Error("the unit still runs")
	}
}

func TestKernelDriver(t *testing.T) {
	h := newHost(t)
	h.uptime = time.Second
	d := entry(gpu, 0)
	d.Driver = spec.DriverKernel
	if nodes := h.apply(1, "", d)[0].Nodes; !slices.Equal(nodes, []string{"/dev/dri/renderD128"}) {
		t.Errorf("the nodes are %q", nodes)
	}
	d = entry(nic, 0)
	d.Driver = spec.DriverKernel
	h.apply(0, "no render node", d)
	h.wantUntouched()

	d.Functions = 1
	d.For = spec.ForSwitch
	d.Physical = "outside"
	h.uptime = time.Hour
	h.apply(0, "", d)
	h.wantDriver(vf(0), "igbvf")
}

func TestRefusals(t *testing.T) {
	for alarm, prepare := range map[string]func(*host) spec.Device{
		"8086:1521 instead of 8086:10c9": func(h *host) spec.Device {
			h.put(dirOf(nic)+"device", "0x1521")
			return entry(nic, 2)
		},
		"no device at this address": func(h *host) spec.Device {
			h.check(os.RemoveAll(filepath.Join(h.root, dirOf(gpu))))
			return entry(gpu, 0)
		},
		"has the host's address": func(*host) spec.Device { return entry(management, 0) },
		"already has virtual functions": func(h *host) spec.Device {
			h.link(dirOf(vf(0))+"physfn", dirOf(nic))
			h.plug(vf(0), "020000", "10ca", "igbvf", "10")
			return entry(nic, 2)
		},
		"has the system disk": func(h *host) spec.Device {
			h.agent.Disk = "/dev/nvme0n1"
			h.busy["/dev/nvme0n1"] = true
			return entry(nvme, 0)
		},
		"is in use": func(h *host) spec.Device {
			h.busy["/dev/nvme0n1"] = true
			return entry(nvme, 0)
		},
		"has data (ext4)": func(h *host) spec.Device {
			h.content = []string{"ext4"}
			return entry(nvme, 0)
		},
	} {
		t.Run(alarm, func(t *testing.T) {
			h := newHost(t)
			h.apply(0, alarm, prepare(h))
			h.wantUntouched()
		})
	}
}

func TestCardDisappears(t *testing.T) {
	h := newHost(t)
	h.apply(1, "", entry(gpu, 0))
	h.check(os.RemoveAll(filepath.Join(h.root, dirOf(gpu))))
	h.agent.reconcile(t.Context(), h.agent.applied.Config)
	if len(h.alarms) != 1 || h.alarms[0].Kind != missing {
		t.Errorf("the alarms are %v", h.alarms)
	}
}

func TestFailedBindIsUndone(t *testing.T) {
	h := newHost(t)
	h.rejects = nic
	h.apply(0, "did not accept", entry(nic, 0))
	h.wantDriver(nic, "igb")
	h.writes = nil
	h.apply(0, "did not accept", entry(nic, 0))
	h.wantUntouched()

	h.noACS = true
	h.apply(0, "two owners", entry(nic, 2))
	if h.get(dirOf(nic)+"sriov_numvfs") != "0" {
		t.Error("the functions remain")
	}
}

func TestCrashIsNotRepeated(t *testing.T) {
	h := newHost(t)
	h.crashes = true
	for range maxAttempts {
		h.apply(0, "did not finish", entry(nic, 0))
		h.restart(time.Hour)
	}
	h.apply(0, "stopped the host twice", entry(nic, 0))
	h.wantUntouched()
	h.crashes = false
	h.apply(0, "")
	h.apply(1, "", entry(nic, 0))
}

// TestDisksAtBoot boots with a controller whose disk has not appeared yet.
func TestDisksAtBoot(t *testing.T) {
	h := newHost(t)
	bootWithoutDisk := func() {
		h.restart(time.Second)
		h.check(os.Remove(filepath.Join(h.root, "sys/block/nvme0n1")))
	}
	bootWithoutDisk()
	h.apply(0, "", entry(nvme, 0))
	h.wantUntouched()
	h.restart(time.Hour)
	h.apply(1, "", entry(nvme, 0))

	h.content = []string{"the owner's file system"}
	h.restart(time.Second)
	h.apply(1, "", entry(nvme, 0))

	h.config.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/nvme0n1"}}}
	bootWithoutDisk()
	h.apply(0, "", entry(nvme, 0))
	h.link("sys/block/nvme0n1", dirOf(nvme)+"nvme0n1")
	h.apply(0, "is an OSD", entry(nvme, 0))
	h.wantUntouched()
}
