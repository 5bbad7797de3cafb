package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/cloudimage"
	"roost/test/e2e"
)

// The only record of the lab's name server.
const (
	recordName    = "plant.roost.test"
	recordAddress = "192.0.2.7"
)

// TestHypervisor runs a Debian guest on the code paths that containers replace: KVM, vhost-net, and the kernel's Open
// vSwitch datapath. The hypervisor is a VM, and the only controller is a container.
//
// The router is created before the hypervisor joins, so its gateway is on the controller, and all of the guest's
// external traffic uses Geneve. Ceph has one replica, so nothing hides a write that the hypervisor's OSD loses.
func TestHypervisor(t *testing.T) {
	s := start(t, "hypervisor")
	s.Virtual = true
	g := &debianGuest{guest: guest{site: s, name: "nested"}}
	checkLimits := func(ctx context.Context) error { return s.CheckLimits(ctx, s.Worker) }

	s.Build("1", "cloud-ceph")
	s.Build("compute", "compute-ceph")
	s.Step("build the guest's image", func(ctx context.Context) (err error) {
		g.image, err = cloudimage.Build(ctx, s.Output())
		return err
	})
	s.makeHypervisorSite()
	s.Step("start a name server", s.serveDNS)
	s.Step("install the first controller", s.InstallController)
	s.Step("declare a flavor and networks", s.declareSecondNetwork)
	s.Step("upload the image", g.uploadImage)
	s.Step("create a key pair, a port with a floating IP, and a volume", g.createResources)

	s.Step("a VM boots from the network, and is discovered", s.DiscoverWorker)
	s.Step("it is installed as a worker", s.installHypervisor)
	s.Step("it becomes a hypervisor", func(ctx context.Context) error { return s.awaitCompute(ctx, time.Time{}) })
	s.Step("its switch uses the kernel's datapath, with a Geneve port", s.awaitKernelDatapath)
	s.Step("its disk becomes an OSD", s.addWorkerOSD)
	s.Step("its state and its OSD are encrypted by default", func(ctx context.Context) error {
		return s.Script(ctx, s.Worker, "cryptsetup isLuks /dev/disk/by-partlabel/state; cryptsetup isLuks "+
			s.disk(worker, 0).Path)
	})
	s.Step("Ceph moves a part of the image there", s.awaitWorkerData("glance"))

	s.Step("nova starts the guest there", g.create)
	s.Step("the guest uses KVM and vhost-net", g.checkAcceleration)
	s.Step("the guest boots", g.awaitBoot)
	s.Step("log in with the key from the metadata service", g.awaitLogin)
	s.Step("the guest has booted with UEFI and GRUB", g.checkFirmware)
	s.Step("the guest agent responds", g.awaitAgent)
	s.Step("the guest resolves a name with the site's name server", g.resolve)
	s.Step("full-size packets cross the kernel's tunnel", g.pingFullSize)
	s.Step("a bulk TCP transfer crosses it in both directions", g.transfer)
	s.Step("attach the volume", g.attachVolume)
	s.Step("both disks are RBD images", g.checkDisks)
	s.Step("no unit has hit its memory limit or its sandbox", checkLimits)
	s.Step("the guest writes to both disks, and syncs them", g.writeData)

	s.Step("the hypervisor loses its power, and returns", func(ctx context.Context) error {
		if err := s.powerOff(worker); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, worker, offline); err != nil {
			return err
		}
		began := time.Now()
		if err := s.powerOn(ctx, worker); err != nil {
			return err
		}
		if err := s.awaitCompute(ctx, began); err != nil {
			return err
		}
		return s.awaitHost(ctx, worker, e2e.Ready(began, "ceph"))
	})
	s.Step("its OSD is up, with a part of the guest's disks", s.awaitWorkerData("cinder"))
	s.Step("the guest boots again", g.awaitBoot)
	s.Step("log in again", g.awaitLogin)
	s.Step("the guest runs exactly once", g.runsOnce)
	s.Step("both disks have their data", g.checkData)
	s.Step("it still uses KVM, vhost-net, RBD and the kernel's datapath", func(ctx context.Context) error {
		if err := g.checkAcceleration(ctx); err != nil {
			return err
		}
		if err := g.checkDisks(ctx); err != nil {
			return err
		}
		return s.awaitKernelDatapath(ctx)
	})
	s.Step("no unit has hit a limit after the power cut", checkLimits)
	s.Step("the guest gets a lease on the LAN, through the hypervisor's own NIC", g.joinLAN)
	s.Step("a reset drains the hypervisor's OSD, and erases it", func(ctx context.Context) error {
		if err := s.openstack(ctx, nil, "server delete --wait "+g.name); err != nil {
			return err
		}
		return s.resetWorker(ctx)
	})
}

func (s *site) resetWorker(ctx context.Context) error {
	s.AllowIdle(25 * time.Minute)
	if err := s.Roost(ctx, "host", "reset", worker, "--yes", "--wait"); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		if s.Worker.Running() {
			return errors.New("the machine is on")
		}
		return nil
	}); err != nil {
		return err
	}
	if err := e2e.Tool(ctx, "cmp", "--bytes", fmt.Sprint(diskSize), s.Worker.DataPath(0), "/dev/zero"); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, "rbd export glance/$(rbd ls glance | head -1) - >/dev/null")
}

// makeHypervisorSite is the step that creates a container and a VM, each with a data disk and a second NIC.
func (s *site) makeHypervisorSite() {
	s.T.Helper()
	machines := []e2e.Machine{e2e.Container("c1", "1"),
		e2e.VM(lab.Spec{Name: "m2", CPUs: 2, Memory: 6 << 30, TPM: true})}
	for i := range machines {
		machines[i].Disks = []int64{diskSize}
		machines[i].ExtraNICs = 1
		machines[i].ExtraBridge = lab.SecondBridge
	}
	s.MakeSite(machines, "--openstack", "--personality", "all-in-one",
		"--ceph", "/dev/disk/by-id/roost-"+s.Name+"-c1-disk1", "--ceph-copies", "1",
		"--dns", lab.Gateway, "--ssh-key", s.AuthorizedKey())
	s.machines[first] = s.Controller
	s.hosts = []string{first}
	s.machines[worker] = s.Worker
	s.workers = []string{worker}
}

// serveDNS runs a name server in the lab until the scenario ends. It forwards no queries.
func (s *site) serveDNS(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
		"--bind-interfaces", "--listen-address="+lab.Gateway, "--local=/#/",
		"--host-record="+recordName+","+recordAddress)
	cmd.Stderr = s.Out
	if err := s.Lab.Start(cmd); err != nil {
		return err
	}
	s.T.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	return nil
}

// declareSecondNetwork makes the lab's second network the cloud's physical network, which also carries the tunnels.
func (s *site) declareSecondNetwork(ctx context.Context) error {
	var declared spec.OpenStack
	if err := json.Unmarshal(fmt.Appendf(nil, `{
		"physical": {"plant": "eth1", "lan": "br-lan"},
		"flavors": {"guest": {"cpus": 1, "memory": 768, "disk": 1}},
		"networks": {
			"outside": {"subnet": %q, "gateway": %q, "range": "10.78.0.200-10.78.0.219", "physical": "plant",
				"external": true},
			"inner": {"subnet": "192.168.7.0/24"},
			"lan": {"physical": "lan", "dhcp": "external"}
		},
		"routers": {"edge": {"external": "outside", "networks": ["inner"]}}
	}`, lab.SecondSubnet, lab.SecondGateway), &declared); err != nil {
		return err
	}
	began := time.Now() // the services restart
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.OpenStack = &declared
		// With the userspace datapath, the uplink itself would also respond to ARP requests for the tunnel address.
		c.Sysctl = map[string]string{"net.ipv4.conf.all.arp_ignore": "1"}
	}); err != nil {
		return err
	}
	if err := s.addTunnel(ctx, first); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, first, e2e.Ready(began, "openstack-controller")); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, first, e2e.Ready(time.Time{}, "openstack-compute")); err != nil {
		return err
	}
	if err := s.fetchCloud(ctx); err != nil {
		return err
	}
	if err := s.FetchCeph(ctx); err != nil {
		return err
	}
	return s.await(ctx, func() error { return s.openstack(ctx, nil, "router show edge") })
}

// installHypervisor installs the discovered VM. It needs a tunnel address because the controller's userspace datapath
// reaches only the physical network.
func (s *site) installHypervisor(ctx context.Context) error {
	if err := s.Publish(ctx, "compute"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "approve", s.Worker.MAC(), "--personality", "worker", "--as", worker,
		"--release", s.Digest("compute"), "--disk", "/dev/vda"); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, worker, inService); err != nil {
		return err
	}
	return s.ChangeHost(ctx, worker, func(c *spec.Config) {
		c.OpenStack.Physical["plant"] = s.Worker.ExtraMAC(1)
		c.OpenStack.Tunnel = &spec.Tunnel{Physical: "plant", Address: "10.99.0.2/24"}
	})
}

// awaitCompute waits until the worker's compute services have become ready after a time, and the APIs are ready.
func (s *site) awaitCompute(ctx context.Context, after time.Time) error {
	s.AllowIdle(25 * time.Minute) // the emulated start of nova-compute is one silent step
	if err := s.awaitHost(ctx, worker, e2e.Ready(after, "openstack-compute")); err != nil {
		return err
	}
	return s.awaitHost(ctx, first, e2e.Ready(time.Time{}, "openstack-controller", "openstack-compute"))
}

func (s *site) awaitKernelDatapath(ctx context.Context) error {
	return s.Poll(ctx, clientInterval, func() error {
		out, err := s.Exec(ctx, s.Worker, "echo type=$(ovs-vsctl get bridge br-int datapath_type); ovs-dpctl show")
		if err != nil {
			return err
		}
		return containsAll(out, "type=system", "system@ovs-system", tunnelPort+" (geneve")
	})
}

func (s *site) addWorkerOSD(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Ceph.Disks = []spec.CephDisk{s.disk(first, 0), s.disk(worker, 0)}
		c.Ceph.DeviceClass = "any" // a virtio disk reports that it rotates
	}); err != nil {
		return err
	}
	return s.awaitHost(ctx, worker, e2e.Ready(time.Time{}, "ceph"))
}

// awaitWorkerData returns the step that waits until a pool is clean, and the worker's OSD serves some of its data.
func (s *site) awaitWorkerData(pool string) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.Poll(ctx, clientInterval, func() error { return s.checkWorkerData(ctx, pool) })
	}
}

func (s *site) checkWorkerData(ctx context.Context, pool string) error {
	var osds []int
	var list struct {
		Groups []struct {
			PGID, State string
			Acting      []int
			Sum         struct {
				Bytes int `json:"num_bytes"`
			} `json:"stat_sum"`
		} `json:"pg_stats"`
	}
	if err := s.ceph(ctx, &osds, "osd", "ls-tree", worker); err != nil {
		return err
	}
	if err := s.ceph(ctx, &list, "pg", "ls-by-pool", pool); err != nil {
		return err
	}
	stored := 0
	for _, group := range list.Groups {
		s.Progress(group.PGID + " " + group.State)
		if !strings.HasPrefix(group.State, "active+clean") { // it is stale while its only OSD is down
			return fmt.Errorf("placement group %s is %s", group.PGID, group.State)
		}
		if slices.Equal(group.Acting, osds) {
			stored += group.Sum.Bytes
		}
	}
	if stored < 1<<20 {
		return fmt.Errorf("the worker's OSDs %v have %d bytes of the pool %s", osds, stored, pool)
	}
	s.Figure("data of the pool "+pool+" on the hypervisor's OSD", fmt.Sprint(stored>>20, " MiB"))
	return nil
}

// containsAll returns an error unless the output of a command contains each of the texts.
func containsAll(out string, texts ...string) error {
	for _, text := range texts {
		if !strings.Contains(out, text) {
			return fmt.Errorf("%q is missing in the output:\n%s", text, out)
		}
	}
	return nil
}
