package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// devices is a site with a VM that has QEMU's edu and two igb NICs on its second NUMA node.
type devices struct {
	*site
	host             string // of the VM
	edu, fast, spare spec.Device
	macs             string // of the virtual functions in the first boot
}

func slots() []string { return []string{"edu", "igb", "igb"} }

// TestHostDevices binds and releases devices on a host without Kubernetes.
func TestHostDevices(t *testing.T) {
	s := &devices{site: start(t, "devices/host"), host: "controller-0"}
	s.Virtual = true
	s.Build("1", "edge-dpdk")
	s.MakeSite([]e2e.Machine{e2e.VM(lab.Spec{Name: "c1", CPUs: 2, Memory: 3 << 30, Slots: slots(), IOMMU: true})},
		"--platform-cpus", "0", "--huge-pages", "2Mi=64", "--ssh-key", s.AuthorizedKey())
	s.BringUp()
	s.Step("its first boot has the platform CPUs and huge pages of the site file", func(ctx context.Context) error {
		return s.Script(ctx, s.Controller, `set -x; test $(cat /sys/fs/cgroup/system.slice/cpuset.cpus.effective) = 0
			test $(cat /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages) = 64`)
	})
	s.Step("bad entries are refused", s.refuse)
	s.Step("virtual functions are created and drivers bound", func(ctx context.Context) error {
		return s.give(ctx, "vfio-pci, igb vfio-pci vfio-pci, vfio-pci", s.edu, s.fast, s.spare)
	})
	s.Step("a new count waits until the host is locked", s.recount)
	s.Step("a removed entry gives the card back", func(ctx context.Context) error {
		if err := s.give(ctx, "vfio-pci, igb, igb", s.edu); err != nil {
			return err
		}
		return s.give(ctx, "vfio-pci, igb vfio-pci vfio-pci, vfio-pci", s.edu, s.fast, s.spare)
	})
	s.Step("devices return after a power cut, and another card is not touched", s.swapCard)
	s.Step("vfio without an IOMMU is refused", s.removeIOMMU)
}

// TestDevices gives virtual functions and an accelerator to a pod. Only its host is emulated: a slow computer cannot
// emulate the API server too.
func TestDevices(t *testing.T) {
	s := &devices{site: start(t, "devices/pods"), host: "worker-0"}
	s.Virtual = true
	s.Build("1", "kubernetes-dpdk")
	s.MakeSite([]e2e.Machine{
		e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", CPUs: 4, Memory: 5 << 30, Slots: slots(), IOMMU: true}),
	}, "--kubernetes")
	s.Step("install the first controller", s.InstallController)
	s.Step("a VM boots from the network, and becomes a worker", s.joinWorker("0-1", "2Mi=128"))
	s.Step("bad entries are refused", s.refuse)
	s.Step("the host binds the devices", func(ctx context.Context) error {
		return s.give(ctx, "vfio-pci, igb vfio-pci vfio-pci, igb", s.edu, s.fast)
	})
	s.Step("a pod has its CPU and huge pages on the devices' node", s.startForwarder)
	s.Step("the pod reads a register of edu", s.readEdu)
	s.Step("testpmd forwards between two virtual functions", s.forward)
	s.Step("a further pod waits", s.furtherPod)
	s.Step("the host loses its power, and the pod returns", func(ctx context.Context) error {
		if err := s.rebuild(ctx, func(*lab.Spec) {}); err != nil {
			return err
		}
		return s.awaitForwarder(ctx)
	})
	s.Step("testpmd forwards again, with the same addresses", s.forward)
}

// joinWorker returns the step that installs the worker with platform CPUs and huge pages, and waits for its kubelet.
func (s *site) joinWorker(cpus, pages string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.DiscoverWorker(ctx); err != nil {
			return err
		}
		if err := s.Roost(ctx, "host", "approve", s.Worker.MAC(), "--personality", "worker", "--as", "worker-0",
			"--platform-cpus", cpus, "--huge-pages", pages); err != nil {
			return err
		}
		_, err := s.AwaitHost(ctx, "worker-0", e2e.Ready(time.Time{}, "kubernetes"))
		return err
	}
}

func (s *devices) inventory(ctx context.Context) (*api.Inventory, error) {
	details := struct{ Inventory *api.Inventory }{&api.Inventory{}}
	err := s.Query(ctx, &details, "host", "show", s.host)
	return details.Inventory, err
}

func (s *devices) configure(ctx context.Context, list ...spec.Device) error {
	return s.ChangeHost(ctx, s.host, func(c *spec.Config) { c.Devices = list })
}

func (s *devices) refused(ctx context.Context, reason string, list ...spec.Device) error {
	if err := s.configure(ctx, list...); err == nil || !strings.Contains(err.Error(), reason) {
		return fmt.Errorf("%v: got %v, want %q", list, err, reason)
	}
	return nil
}

// refuse finds the cards, and tries entries that the site must refuse.
func (s *devices) refuse(ctx context.Context) error {
	machine, err := s.inventory(ctx)
	if err != nil {
		return err
	}
	cards := slices.DeleteFunc(slices.Clone(machine.PCI), func(d api.Device) bool { return d.NUMA != 1 })
	management := machine.Select(spec.Match{MAC: s.MachineOf(s.host).MAC()})
	if len(cards) != 3 || len(management) != 1 || len(machine.Disks) != 1 || len(machine.Disks[0].Controllers) != 1 {
		return fmt.Errorf("the hardware is not that of the lab: %+v", machine)
	}
	entry := func(name, address string, functions int) spec.Device {
		return spec.Device{Name: name, PCI: address, Functions: functions, For: spec.ForPods}
	}
	s.edu = entry("edu", cards[0].Address, 0)
	s.fast = entry("fast", cards[1].Address, 2)
	s.spare = entry("spare", cards[2].Address, 0)
	another := s.fast
	another.ID = "8086:1521"
	if err := s.refused(ctx, "the system disk", entry("bad", machine.Disks[0].Controllers[0], 0)); err != nil {
		return err
	}
	if err := s.refused(ctx, "first change the host's network", entry("bad", management[0].Bus, 0)); err != nil {
		return err
	}
	// SMBus, in one group with SATA
	if err := s.refused(ctx, "two owners", entry("bad", "0000:00:1f.3", 0)); err != nil {
		return err
	}
	if err := s.refused(ctx, "at most 7", entry("bad", s.fast.PCI, 8)); err != nil {
		return err
	}
	return s.refused(ctx, "instead of 8086:1521", another)
}

// give configures devices, and waits for drivers.
func (s *devices) give(ctx context.Context, drivers string, list ...spec.Device) error {
	if err := s.configure(ctx, list...); err != nil {
		return err
	}
	return s.awaitDrivers(ctx, drivers)
}

// awaitDrivers waits until the three cards have these drivers, each followed by those of its virtual functions.
func (s *devices) awaitDrivers(ctx context.Context, want string) error {
	if err := s.Poll(ctx, 5*time.Second, func() error {
		machine, err := s.inventory(ctx)
		if err != nil {
			return err
		}
		cards := make([]string, 3)
		for n, card := range []string{s.edu.PCI, s.fast.PCI, s.spare.PCI} {
			for _, f := range machine.PCI {
				if f.Address == card || f.Parent == card {
					cards[n] = strings.TrimSpace(cards[n] + " " + f.Driver)
				}
			}
		}
		if got := strings.Join(cards, ", "); got != want {
			return fmt.Errorf("the drivers are %q, want %q", got, want)
		}
		return nil
	}); err != nil {
		return errors.Join(err, s.Roost(context.WithoutCancel(ctx), "alarm", "list"))
	}
	return s.Roost(ctx, "host", "devices", s.host)
}

func (s *devices) awaitAlarm(ctx context.Context, kind, text string) error {
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return slices.ContainsFunc(list, func(a api.Alarm) bool {
			return a.Kind == kind && e2e.IsPresent(a) && strings.Contains(a.Text, text)
		})
	})
}

func (s *devices) recount(ctx context.Context) error {
	more := s.fast
	more.Functions = 3
	if err := s.configure(ctx, s.edu, more, s.spare); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "device-pending", "locked"); err != nil {
		return err
	}
	if err := s.awaitDrivers(ctx, "vfio-pci, igb vfio-pci vfio-pci, vfio-pci"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "lock", s.host, "--force", "--wait"); err != nil {
		return err
	}
	if err := s.awaitDrivers(ctx, "vfio-pci, igb vfio-pci vfio-pci vfio-pci, vfio-pci"); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "unlock", s.host)
}

// rebuild cuts the power, changes the hardware, and waits for a report from the next boot.
func (s *devices) rebuild(ctx context.Context, change func(*lab.Spec)) error {
	vm := s.MachineOf(s.host)
	if err := vm.PowerOff(); err != nil {
		return err
	}
	change(&vm.Spec)
	start := time.Now()
	if err := vm.PowerOn(ctx); err != nil {
		return err
	}
	return s.AwaitReport(ctx, s.host, start)
}

func (s *devices) swapCard(ctx context.Context) error {
	if err := s.rebuild(ctx, func(m *lab.Spec) { m.Slots[2] = "edu" }); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "device-missing", "1234:11e8 instead of 8086:10c9"); err != nil {
		return err
	}
	return s.awaitDrivers(ctx, "vfio-pci, igb vfio-pci vfio-pci, ")
}

func (s *devices) removeIOMMU(ctx context.Context) error {
	if err := s.rebuild(ctx, func(m *lab.Spec) { m.IOMMU = false }); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "device-failed", "needs an IOMMU"); err != nil {
		return err
	}
	if err := s.awaitDrivers(ctx, ", igb, "); err != nil {
		return err
	}
	s.fast.Functions = 1
	return s.refused(ctx, "needs an IOMMU", s.fast)
}

// inPod runs a shell command in the running pod of the forwarder.
func (s *devices) inPod(ctx context.Context, script string) (string, error) {
	pod, err := s.Kubectl(ctx, "", "get", "pods", "--selector=app=forwarder", "--field-selector=status.phase=Running",
		"--output=jsonpath={.items[0].metadata.name}")
	if err != nil {
		return "", err
	}
	return s.Kubectl(ctx, "", "exec", pod, "--", "/usr/bin/bash", "-ec", script)
}

func (s *devices) awaitForwarder(ctx context.Context) error {
	return s.Poll(ctx, 5*time.Second, func() error {
		_, err := s.inPod(ctx, "true")
		return err
	})
}

// startForwarder first waits for the kubelet with the topology policy. CPU 2 is free too, but on the other node.
func (s *devices) startForwarder(ctx context.Context) error {
	if err := s.Poll(ctx, 5*time.Second, func() error {
		out, err := s.Kubectl(ctx, "", "get", "--raw", "/api/v1/nodes/"+s.host+"/proxy/configz")
		if err == nil && !strings.Contains(out, `"topologyManagerPolicy":"restricted"`) {
			err = errors.New("the kubelet has no topology policy")
		}
		return err
	}); err != nil {
		return err
	}
	if err := s.Apply(ctx, "devices.yaml"); err != nil {
		return err
	}
	if err := s.awaitForwarder(ctx); err != nil {
		return err
	}
	out, err := s.inPod(ctx, allowedProcessors+`; fallocate --length 8MiB /huge/file
		cat /sys/devices/system/node/node[01]/hugepages/hugepages-2048kB/free_hugepages; rm /huge/file`)
	if err == nil && out != "3\n64\n60" {
		err = fmt.Errorf("the pod's CPU, and free pages of both nodes with a file of four: %q, want 3, 64, 60", out)
	}
	return err
}

// readEdu reads the identification register (QEMU: docs/specs/edu.rst). The ioctls are VFIO_GROUP_SET_CONTAINER,
// VFIO_SET_IOMMU and VFIO_GROUP_GET_DEVICE_FD.
func (s *devices) readEdu(ctx context.Context) error {
	out, err := s.inPod(ctx, `perl -e '
		$name = $ENV{PCIDEVICE_ROOST_LOCAL_EDU};
		($group) = readlink("/sys/bus/pci/devices/$name/iommu_group") =~ /(\d+)$/;
		open(C, "+<", "/dev/vfio/vfio") and open(G, "+<", "/dev/vfio/$group") or die "open: $!";
		$container = pack("i", fileno(C));
		ioctl(G, 0x3b68, $container) and ioctl(C, 0x3b66, 1) and $fd = ioctl(G, 0x3b6a, $name .= "\0") or die "ioctl: $!";
		open(D, "+<&=", $fd) and sysread(D, $id, 4) or die "read: $!";
		printf("%08x", unpack("V", $id))'`)
	if err == nil && out != "010000ed" {
		err = fmt.Errorf("edu identifies as %q, want 010000ed", out)
	}
	return err
}

// forward has each port send a burst of 32 packets to the other, through the NIC's own switch. A port can receive a
// thousand only if testpmd forwards them.
func (s *devices) forward(ctx context.Context) error {
	macs, err := s.inPod(ctx, `ip link show | sed -n 's|.* vf [01] *link/ether \([^ ]*\).*|\1|p'`)
	peers := strings.Fields(macs)
	if err != nil || len(peers) != 2 || s.macs != "" && macs != s.macs {
		return fmt.Errorf("the virtual functions have the addresses %q, and had %q: %v", macs, s.macs, err)
	}
	s.macs = macs
	out, err := s.inPod(ctx, `cpu=$(`+allowedProcessors+`); functions=$PCIDEVICE_ROOST_LOCAL_FAST
		timeout --kill-after=10 600 dpdk-testpmd --lcores="0@$cpu,1@$cpu" --in-memory --no-telemetry --iova-mode=va \
			-a "${functions%,*}" -a "${functions#*,}" -- --total-num-mbufs=4096 --no-mlockall --no-lsc-interrupt \
			--forward-mode=mac --eth-peer=0,`+peers[1]+` --eth-peer=1,`+peers[0]+` --tx-first --stats-period=2 2>&1 |
			sed -u '/RX-packets: [0-9]\{4,\}/q'`)
	received := regexp.MustCompile(`RX-packets: (\d{4,})`).FindStringSubmatch(out)
	if err != nil || received == nil || !strings.Contains(out, "Port 0: "+strings.ToUpper(peers[0])) {
		return fmt.Errorf("testpmd does not forward with the addresses %q: %v: %.6000s", peers, err, out)
	}
	s.Figure("packets that one virtual function received", received[1])
	return nil
}

func (s *devices) furtherPod(ctx context.Context) error {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: further}, spec: {containers: [
		{name: pause, image: "roost.local/pause:1.0", resources: {limits: {roost.local/fast: 1}}}]}}`
	if _, err := s.Kubectl(ctx, "---\n"+strings.ReplaceAll(pod, "\t", " "), "apply", "-f", "-"); err != nil {
		return err
	}
	if err := s.Poll(ctx, 5*time.Second, func() error {
		out, err := s.Kubectl(ctx, "", "get", "pod", "further", "--output=jsonpath={.status.conditions[*].message}")
		if err == nil && !strings.Contains(out, "Insufficient roost.local/fast") {
			err = fmt.Errorf("the scheduler reports %q", out)
		}
		return err
	}); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "delete", "pod", "further") // it could take a function during the restart
	return err
}
