package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// Vendor and device IDs of QEMU's devices.
const (
	eduID   = "1234:11e8"
	igbID   = "8086:10c9"
	igbVFID = "8086:10ca"
)

const (
	pagesFlavor = `"guest": {"cpus": 1, "memory": 320, "disk": 1, "hugePages": "2Mi"}`
	pagePool    = "/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages"
	pageCount   = 700 // for the switch and one guest
)

// clientInterval is the pause between polls with OpenStack's client, which takes seconds of CPU time to start.
const clientInterval = 20 * time.Second

// TestCloudDevices gives an accelerator and an SR-IOV port to a VM, and then the NIC to Open vSwitch. Only the
// hypervisor is emulated.
func TestCloudDevices(t *testing.T) {
	s := start(t, "cloud-devices/passthrough")
	s.installVirtualHypervisor(`"sriov": true, "flavors": {
		"guest": {"cpus": 1, "memory": 320, "disk": 1, "devices": {"edu": 1}, "dedicated": true},
		"fast": {"cpus": 1, "memory": 320, "disk": 1, "hugePages": "2Mi"}}`) // DPDK needs such a flavor
	s.Step("it gives edu, two virtual functions and a CPU to VMs", func(ctx context.Context) error {
		return s.configureVirtual(ctx, func(c *spec.Config, cards map[string]string) {
			c.CPU = spec.CPUAllocation{Platform: "0-1", Machines: "2-3"}
			c.OpenStack.DedicatedCPUs = "3"
			c.Devices = spec.Devices{
				{Name: "edu", PCI: cards[eduID], For: spec.ForVMs},
				{Name: "ports", PCI: cards[igbID], Functions: 2, For: spec.ForVMs, Physical: "plant"},
			}
		})
	})
	s.Step("a VM starts with them", s.startWithDevices)
	s.Step("a restart names it, with the reason", func(ctx context.Context) error {
		return s.awaitHost(ctx, worker, func(h *api.Host) error {
			if h.Stop == nil || !strings.Contains(strings.Join(h.Stop.Stops, "\n"), "nested (it has a PCI device)") {
				return fmt.Errorf("a restart has the impact %+v", h.Stop)
			}
			return nil
		})
	})
	s.Step("the nested guest sees both functions", s.awaitGuestDevices)
	s.Step("the VM is deleted, and the host releases the NIC", s.releaseNIC)
	s.uplinkSteps()
}

func (s *site) releaseNIC(ctx context.Context) error {
	if err := s.openstack(ctx, nil, "server delete --wait nested"); err != nil {
		return err
	}
	if err := s.ChangeHost(ctx, worker, func(c *spec.Config) {
		c.CPU = spec.CPUAllocation{}
		c.OpenStack.DedicatedCPUs = ""
		c.Devices = slices.DeleteFunc(c.Devices, func(d spec.Device) bool { return d.Name == "ports" })
	}); err != nil {
		return err
	}
	return s.Poll(ctx, clientInterval, func() error {
		var details struct{ Inventory api.Inventory }
		err := s.Query(ctx, &details, "host", "show", worker)
		if slices.ContainsFunc(details.Inventory.PCI, func(d api.Device) bool { return d.ID() == igbVFID }) {
			return errors.New("the NIC still has virtual functions")
		}
		return err
	})
}

// TestCloudDPDK runs Open vSwitch on DPDK in a container, whose uplink is a NIC of the kernel.
func TestCloudDPDK(t *testing.T) {
	s := start(t, "cloud-devices/dpdk")
	s.Build("1", "cloud-dpdk")
	s.installLocalCloud(`"flavors": {` + pagesFlavor + `}`)
	s.Step("this computer reserves huge pages", s.reservePages)
	s.Step("the switch uses DPDK after a restart", func(ctx context.Context) error {
		if err := s.ChangeHost(ctx, first, enableDPDK); err != nil {
			return err
		}
		return s.restartHypervisor(ctx, first)
	})
	var g *guest
	s.Step("a VM with huge pages starts", func(ctx context.Context) (err error) {
		g, err = s.startGuest(ctx, "fast", "")
		return err
	})
	s.Step("its vhost-user port passes a ping", func(ctx context.Context) error { return g.pingVhost(ctx) })
	s.Step("it does so again after a restart of the host", func(ctx context.Context) error {
		if err := s.restartHypervisor(ctx, first); err != nil {
			return err
		}
		return g.pingVhost(ctx)
	})
}

// uplinkSteps give a NIC to the switch of the emulated hypervisor.
func (s *site) uplinkSteps() {
	s.T.Helper()
	awaitCut := func(ctx context.Context, cut bool) error {
		return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
			return e2e.HasAlarm(list, "provider-network-cut") == cut
		})
	}
	s.Step("it gives a NIC to the switch, which waits for the next boot", func(ctx context.Context) error {
		if err := s.configureVirtual(ctx, func(c *spec.Config, cards map[string]string) {
			enableDPDK(c)
			c.HugePages = []spec.HugePages{ // for the switch's main thread, and for the NIC
				{Size: "2Mi", Count: 520, Node: new(0)}, {Size: "2Mi", Count: pageCount, Node: new(1)},
			}
			c.Devices = spec.Devices{{Name: "uplink", PCI: cards[igbID], For: spec.ForSwitch, Physical: "plant"}}
		}); err != nil {
			return err
		}
		return awaitCut(ctx, true)
	})
	s.Step("after a restart, the switch has a link through it", func(ctx context.Context) error {
		if err := s.restartHypervisor(ctx, worker); err != nil {
			return err
		}
		if err := awaitCut(ctx, false); err != nil {
			return err
		}
		var log strings.Builder
		cmd := s.Command(ctx, "host", "logs", worker, "--unit", "openstack-ovs-switch.service", "--lines", "10000")
		cmd.Stdout = &log
		if err := s.Run(cmd); err != nil || strings.Contains(log.String(), "Port 0: ") {
			return err
		}
		return fmt.Errorf("the switch has not started the NIC: %s", log.String())
	})
}

// installLocalCloud are the steps that make a cloud without Ceph in a container. settings are further fields of
// OpenStack's, as JSON.
func (s *site) installLocalCloud(settings string, more ...e2e.Machine) {
	s.T.Helper()
	controller := e2e.Container("c1", "1")
	controller.ExtraNICs = 1
	s.MakeSite(append([]e2e.Machine{controller}, more...), "--openstack", "--personality", "all-in-one")
	s.machines[first] = s.Controller
	s.hosts = []string{first}
	s.Step("install the first controller", s.InstallController)
	s.Step("declare a flavor and networks, and upload an image", func(ctx context.Context) error {
		var declared spec.OpenStack
		if err := json.Unmarshal(fmt.Appendf(nil, `{%s,
			"physical": {"plant": ""},
			"networks": {
				"outside": {"subnet": %q, "gateway": %q, "range": "10.77.0.100-10.77.0.119", "physical": "plant",
					"external": true},
				"inner": {"subnet": "192.168.7.0/24"}
			},
			"routers": {"edge": {"external": "outside", "networks": ["inner"]}}
		}`, settings, lab.Subnet, lab.Gateway), &declared); err != nil {
			return err
		}
		began := time.Now() // the services restart
		if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
			c.OpenStack = &declared
			c.Sysctl = map[string]string{"net.ipv4.conf.all.arp_ignore": "1"}
		}); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, first, e2e.Ready(began, "openstack-controller")); err != nil {
			return err
		}
		return s.prepareGuests(ctx)
	})
}

// installVirtualHypervisor are the steps that make a local cloud, and add a worker in a VM that has edu and igb.
func (s *site) installVirtualHypervisor(settings string) {
	s.T.Helper()
	s.Virtual = true
	s.Build("1", "cloud")
	s.Build("compute", "compute-dpdk")
	s.installLocalCloud(settings,
		e2e.VM(lab.Spec{Name: "m2", CPUs: 4, Memory: 6 << 30, Slots: []string{"edu", "igb"}, IOMMU: true}))
	s.machines[worker] = s.Worker
	s.workers = []string{worker}
	s.Step("a VM boots from the network, and becomes a hypervisor", func(ctx context.Context) error {
		mac := s.Worker.MAC()
		if err := s.powerOn(ctx, worker); err != nil {
			return err
		}
		if err := s.Publish(ctx, "compute"); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, mac, e2e.Discovered); err != nil {
			return err
		}
		if err := s.Roost(ctx, "host", "approve", mac, "--personality", "worker", "--as", worker,
			"--release", s.Digest("compute")); err != nil {
			return err
		}
		return s.awaitHost(ctx, worker, e2e.Ready(time.Time{}, "openstack-compute"))
	})
}

// configureVirtual changes the worker's configuration, given the PCI addresses of its cards by ID.
func (s *site) configureVirtual(ctx context.Context, change func(*spec.Config, map[string]string)) error {
	details := struct{ Inventory api.Inventory }{}
	cards := map[string]string{}
	if err := s.Query(ctx, &details, "host", "show", worker); err != nil {
		return err
	}
	for _, d := range details.Inventory.PCI {
		cards[d.ID()] = d.Address
	}
	return s.ChangeHost(ctx, worker, func(c *spec.Config) {
		c.Interfaces = []spec.Interface{{MAC: s.Worker.MAC(), DHCP: true}}
		change(c, cards)
	})
}

// startWithDevices first waits until the services that have the functions have sent a heartbeat.
func (s *site) startWithDevices(ctx context.Context) error {
	s.AllowIdle(30 * time.Minute)
	if err := s.await(ctx, func() error { return s.checkFunctions(ctx) }); err != nil {
		return err
	}
	if err := s.Poll(ctx, clientInterval, func() error { return s.checkHeartbeats(ctx) }); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, "port create direct --network outside --vnic-type direct"); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil,
		"server create nested --flavor guest --image guest --network inner --port direct"); err != nil {
		return err
	}
	var server struct {
		Status string
		Fault  any
	}
	if err := s.Poll(ctx, clientInterval, func() error {
		err := s.openstack(ctx, &server, "server show nested")
		if err == nil && server.Status == "BUILD" {
			err = errors.New("the VM is being built")
		}
		return err
	}); err != nil || server.Status == "ACTIVE" {
		return err
	}
	return errors.Join(fmt.Errorf("the VM is %+v", server),
		s.Roost(context.WithoutCancel(ctx), "host", "logs", worker, "--component", "openstack", "--priority",
			"warning"))
}

// checkHeartbeats checks that the worker's SR-IOV agent and nova-compute count as alive.
func (s *site) checkHeartbeats(ctx context.Context) error {
	var agents []struct{ Alive bool }
	var services []struct{ State string }
	err := s.openstack(ctx, &agents, "network agent list --agent-type nic --host "+worker)
	if err == nil {
		err = s.openstack(ctx, &services, "compute service list --service nova-compute --host "+worker)
	}
	if err == nil && (len(agents) != 1 || !agents[0].Alive || len(services) != 1 || services[0].State != "up") {
		err = fmt.Errorf("the SR-IOV agent is %+v, and nova-compute is %+v", agents, services)
	}
	return err
}

// checkFunctions checks that nova's scheduler has the worker's three functions.
func (s *site) checkFunctions(ctx context.Context) error {
	out, err := s.Exec(ctx, s.Controller,
		`mariadb --skip-column-names -e "SELECT COUNT(*) FROM nova.pci_devices WHERE status = 'available'"`)
	if err == nil && out != "3" {
		err = fmt.Errorf("nova has %s functions", out)
	}
	return err
}

func (s *site) awaitGuestDevices(ctx context.Context) error {
	return s.Poll(ctx, clientInterval, func() error {
		log, err := s.stock(ctx, "", "sh", "-ec",
			". cloud/openrc; OS_CACERT=cloud/ca.crt exec timeout 300 openstack console log show nested")
		_, line, _ := strings.Cut(log, "guest: PCI devices [")
		line, _, complete := strings.Cut(line, "]")
		switch ids := strings.Fields(line); {
		case err != nil:
			return err
		case !complete:
			return fmt.Errorf("its console ends with %q", log[max(0, len(log)-200):])
		case !slices.Contains(ids, eduID) || !slices.Contains(ids, igbVFID):
			s.T.Errorf("the guest has the devices %s", line)
		}
		s.Figure("PCI devices of the nested guest", line)
		return nil
	})
}

// reservePages extends this computer's pool of huge pages, which containers share, until the scenario ends.
func (s *site) reservePages(context.Context) error {
	before, err := os.ReadFile(pagePool)
	if err != nil {
		return err
	}
	count, err := strconv.Atoi(strings.TrimSpace(string(before)))
	if err != nil {
		return err
	}
	s.T.Cleanup(func() { // pages in use are released when their process exits
		if err := os.WriteFile(pagePool, before, 0); err != nil {
			s.T.Error(err)
		}
	})
	want := fmt.Appendln(nil, count+pageCount)
	if err := os.WriteFile(pagePool, want, 0); err != nil {
		return err
	}
	if have, err := os.ReadFile(pagePool); err != nil || string(have) != string(want) {
		return errors.Join(err, fmt.Errorf("this computer has only %s huge pages", strings.TrimSpace(string(have))))
	}
	return nil
}

// enableDPDK makes the settings for a switch that shares the platform's CPUs. eth1 is its uplink, unless a device is.
func enableDPDK(c *spec.Config) {
	c.HugePages = []spec.HugePages{{Size: "2Mi", Count: pageCount}}
	c.OpenStack.DPDK = &spec.DPDK{}
	c.OpenStack.Physical["plant"] = "eth1"
	c.OpenStack.Tunnel = &spec.Tunnel{Physical: "plant", Address: "10.99.0.1/24"}
}

func (s *site) restartHypervisor(ctx context.Context, host string) error {
	began := time.Now()
	if err := s.Roost(ctx, "host", "restart", host, "--wait"); err != nil {
		return err
	}
	return s.awaitHost(ctx, host, e2e.Ready(began, "openstack-compute"))
}

// pingVhost checks that the only port of a VM is a vhost-user socket, and that it responds from outside.
func (g *guest) pingVhost(ctx context.Context) error {
	if err := g.await(ctx, func() error {
		_, err := g.Client(ctx, "ping -c 3 -w 10 "+g.address)
		return err
	}); err != nil {
		return err
	}
	kind, err := g.Exec(ctx, g.Controller, `ovs-vsctl --bare --columns=type find interface 'external_ids:vm-uuid!=""'`)
	if err == nil && kind != "dpdkvhostuserclient" {
		err = fmt.Errorf("the VM's port has the type %q", kind)
	}
	return err
}
