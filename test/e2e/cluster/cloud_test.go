package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const worker = "worker-0"

// TestCloud grows a cloud of one host, whose VM has a local disk, and then moves and loses its parts.
func TestCloud(t *testing.T) {
	s := start(t, "cloud/failover")
	s.Build("1", "cloud-ceph")
	s.Build("compute", "openstack-compute")
	var old, g *guest
	s.installCloud("compute")
	s.Step("the metadata agent fails at its start, and is restarted", s.failMetadataAgent)
	s.Step("a VM with a local disk starts", func(ctx context.Context) (err error) {
		old, err = s.startGuest(ctx, "old", "")
		return err
	})
	s.Step("the cloud grows to three hosts, and the VM keeps running", func(ctx context.Context) error {
		return old.unbroken(ctx, "growth: longest pause of a guest", false, func() error { return s.growCloud(ctx) })
	})
	s.Step("a restart names the VM that cannot move; its disk moves on request", func(ctx context.Context) error {
		return old.convert(ctx)
	})
	s.Step("a worker joins, and starts a VM from a volume", func(ctx context.Context) (err error) {
		if err = s.addHypervisor(ctx); err == nil {
			g, err = s.startGuest(ctx, "stored", "--boot-from-volume 1 --host "+worker)
		}
		return err
	})
	s.Step("the worker loses its power: its VM is evacuated", func(ctx context.Context) error {
		return g.loseHost(ctx, "worker lost", worker)
	})
	s.Step("a lock migrates the VMs of a host", func(ctx context.Context) error { return g.lockHost(ctx) })
	s.Step("a VM is resized onto another host", func(ctx context.Context) error { return old.resize(ctx) })
	s.Step("the gateway's host loses its power", func(ctx context.Context) error { return g.loseGateway(ctx, old) })
	var owner string
	s.Step("the control plane moves on request, and the gateway avoids it", func(ctx context.Context) (err error) {
		owner, err = s.displaceGateway(ctx)
		if err != nil {
			return err
		}
		return old.checkConsole(ctx)
	})
	s.Step("that host loses its power, with one VM; the other keeps its connection", func(ctx context.Context) error {
		if err := old.migrate(ctx, owner); err != nil {
			return err
		}
		if err := g.migrate(ctx, worker); err != nil {
			return err
		}
		return g.unbroken(ctx, "control plane lost: longest pause of a guest elsewhere", false,
			func() error { return old.loseOwner(ctx, owner) })
	})
	s.Step("all power is cut, and the VMs start in their order", func(ctx context.Context) error {
		if err := g.startBefore(ctx, old); err != nil {
			return err
		}
		return s.vm(ctx, "delete old --yes")
	})
	s.Step("the control plane is killed in mid-migration, and the VM runs once", func(ctx context.Context) error {
		return g.killControlPlane(ctx)
	})
	s.Step("all power is cut in mid-migration, and the VM runs once", func(ctx context.Context) error {
		return g.cutAllPower(ctx, "power cut in mid-migration", func() error {
			_, _, err := g.migrateSlowly(ctx, 1)
			return err
		})
	})
	s.uefiSteps()
	s.Step("the site shuts down, and returns by itself", func(ctx context.Context) error { return g.coldStart(ctx) })
}

// TestCloudUpdate restores OpenStack on a site with all components, and then updates its three hosts while a VM and
// pods write.
func TestCloudUpdate(t *testing.T) {
	s := start(t, "cloud/update")
	s.kubernetes = true
	s.Build("1", "all-in-one")
	s.Build("2", "all-in-one-2")
	s.installCloud()
	g := s.restoreSteps()
	s.Step("clients write to RBD, CephFS, S3 and the Kubernetes API", s.startClients)
	s.Step("pods write to volumes, and call a service", s.startPods)
	s.Step("push release 2", func(ctx context.Context) error { return s.Publish(ctx, "2") })
	s.Step("update all hosts: the VM keeps its boot ID and its TCP stream", func(ctx context.Context) error {
		return g.unbroken(ctx, "rolling update: longest pause of a guest's writes", true,
			func() error { return s.update(ctx) })
	})
	s.finish()
}

// installCloud are the steps that make a cloud of one host, which is ready for VMs and further hosts. worker is the
// release of the fourth machine, if that differs.
func (s *site) installCloud(worker ...string) {
	s.T.Helper()
	machines := containers("1")
	if len(worker) > 0 {
		machines[3] = e2e.Container("c4", worker[0])
	}
	s.installOpenStack(machines)
	s.Step("add a tunnel address, and upload an image", func(ctx context.Context) error {
		if err := s.prepareGrowth(ctx); err != nil {
			return err
		}
		return s.prepareGuests(ctx)
	})
}

// installOpenStack are the steps that install the first host. Each machine's second NIC is its physical network.
func (s *site) installOpenStack(machines []e2e.Machine) {
	s.T.Helper()
	s.openStack = true
	for i := range machines {
		machines[i].ExtraNICs = 1
	}
	s.installFirst(machines)
	s.Step("declare flavors and networks", func(ctx context.Context) error {
		mac, err := s.Exec(ctx, s.machines[first], // both NICs are on one switch
			"echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; cat /sys/class/net/eth1/address")
		if err != nil {
			return err
		}
		var declared spec.OpenStack
		if err := json.Unmarshal(fmt.Appendf(nil, `{
			"physical": {"plant": %q},
			"flavors": {"guest": {"cpus": 1, "memory": 320, "disk": 1}, "more": {"cpus": 1, "memory": 384, "disk": 1}},
			"networks": {
				"outside": {"subnet": %q, "gateway": %q, "range": "10.77.0.100-10.77.0.119", "physical": "plant",
					"external": true},
				"inner": {"subnet": "192.168.7.0/24"}
			},
			"routers": {"edge": {"external": "outside", "networks": ["inner"]}}
		}`, mac, lab.Subnet, lab.Gateway), &declared); err != nil {
			return err
		}
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.OpenStack = &declared })
	})
}

// prepareGrowth makes the settings that the previous release does not have.
func (s *site) prepareGrowth(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Sysctl = map[string]string{"net.ipv4.conf.all.arp_ignore": "1"}
		c.OpenStack.Physical["plant"] = "eth1"
	}); err != nil {
		return err
	}
	return s.addTunnel(ctx, first)
}

// addTunnel gives a host the address that Open vSwitch needs without the kernel's datapath.
func (s *site) addTunnel(ctx context.Context, host string) error {
	n := slices.Index(slices.Concat(s.hosts, s.workers), host) + 1
	return s.ChangeHost(ctx, host, func(c *spec.Config) {
		c.OpenStack.Tunnel = &spec.Tunnel{Physical: "plant", Address: fmt.Sprintf("10.99.0.%d/24", n)}
		if len(c.Interfaces) == 0 {
			c.Interfaces = []spec.Interface{{MAC: s.machines[host].MAC(), DHCP: true}}
		}
	})
}

// growCloud adds two controllers, and waits until the control plane can fail over.
func (s *site) growCloud(ctx context.Context) error {
	if err := s.addControllers(ctx); err != nil {
		return err
	}
	return s.awaitCloud(ctx)
}

func (s *site) addControllers(ctx context.Context) error {
	if err := s.join(ctx, second, third); err != nil {
		return err
	}
	for _, host := range s.except(first, s.withoutVMs) {
		if err := s.addTunnel(ctx, host); err != nil {
			return err
		}
	}
	return s.declareRedundancy(ctx)
}

func (s *site) awaitCloud(ctx context.Context) error {
	if err := s.awaitRedundant(ctx); err != nil {
		return err
	}
	_, err := s.awaitOwner(ctx)
	if err != nil {
		return err
	}
	if err := s.fetchCloud(ctx); err != nil {
		return err
	}
	return s.awaitHealthy(ctx)
}

func (s *site) addHypervisor(ctx context.Context) error {
	s.machines[worker] = s.machines[fourth]
	s.workers = []string{worker}
	delete(s.machines, fourth)
	mac := s.machines[worker].MAC()
	if err := s.powerOn(ctx, worker); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, mac, e2e.Discovered); err != nil {
		return err
	}
	if err := s.Publish(ctx, "compute"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "approve", mac, "--personality", "worker", "--as", worker,
		"--release", s.Digest("compute")); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, worker, inService); err != nil {
		return err
	}
	if err := s.addTunnel(ctx, worker); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, worker, e2e.Ready(time.Time{}, "openstack-compute")); err != nil {
		return err
	}
	return s.CheckPorts(ctx, s.machines[worker], "compute")
}

// failMetadataAgent starts the agent without Open vSwitch's database. It must exit, and then connect.
func (s *site) failMetadataAgent(ctx context.Context) error {
	return s.Script(ctx, s.machines[first], `unit=openstack-ovn-metadata socket=/run/openvswitch/db.sock
		mv $socket $socket.hidden
		systemctl restart $unit
		tail -f /dev/null --pid "$(systemctl show -P MainPID $unit)"
		mv $socket.hidden $socket
		until journalctl -I -u $unit | grep -q "$socket: connected"; do sleep 1; done`)
}

// awaitOwner returns the host on which the control plane is ready, once that can fail over.
func (s *site) awaitOwner(ctx context.Context) (owner string, err error) {
	err = s.await(ctx, func() error {
		status, err := s.SiteStatus(ctx)
		if err != nil || status.Placement == nil || !status.Placement.Cloud.FailsOver() {
			return errors.Join(err, errors.New("the control plane cannot fail over"))
		}
		var h api.Host
		owner = status.Placement.OpenStack[0].Name
		if err := s.Query(ctx, &h, "host", "show", owner); err != nil {
			return err
		}
		return e2e.Ready(time.Time{}, "openstack-controller")(&h)
	})
	return owner, err
}

// awaitAPIs waits until all APIs respond at the site's address.
func (s *site) awaitAPIs(ctx context.Context) error {
	return s.await(ctx, func() error {
		_, err := s.Client(ctx, "for port in 5000 8774 8776 8778 9292 9696; do "+
			"curl -sSf -o /dev/null --max-time 3 --cacert cloud/ca.crt https://"+siteAddress+":$port/; done")
		return err
	})
}

// gateway returns the host on which OVN has the router's gateway, or "" while that moves.
func (s *site) gateway(ctx context.Context) (string, error) {
	owner, err := s.awaitOwner(ctx)
	if err != nil {
		return "", err
	}
	return s.Exec(ctx, s.machines[owner], `export OVN_SB_DB=unix:/run/openstack-ovn-sb/db.sock
		port=$(ovn-sbctl --bare --columns logical_port list port_binding | grep ^cr-lrp-)
		chassis=$(ovn-sbctl --bare --columns chassis find port_binding logical_port=$port)
		[ -z "$chassis" ] || ovn-sbctl --bare --columns name list chassis $chassis`)
}

func (s *site) moveControlPlane(ctx context.Context, to string) error {
	owner, err := s.awaitOwner(ctx)
	if err == nil && owner == to {
		err = s.moveControlPlane(ctx, s.except(owner)[0])
	}
	if err != nil {
		return err
	}
	began := time.Now()
	if err := s.Roost(ctx, "service", "move", spec.CloudGroup, "--to", to, "--wait"); err != nil {
		return err
	}
	err = s.awaitAPIs(ctx)
	s.Figure("planned move: until all APIs respond", e2e.Since(began))
	_, ready := s.awaitOwner(ctx)
	if err != nil {
		return err
	}
	if ready != nil {
		return ready
	}
	return s.CheckPorts(ctx, s.machines[to], "1")
}

func (g *guest) convert(ctx context.Context) error {
	if err := g.awaitAlarm(ctx, "machine-disks-local", "roost openstack move-disks "+first); err != nil {
		return err
	}
	if err := g.awaitHost(ctx, first, func(h *api.Host) error {
		if !strings.Contains(strings.Join(h.Stop.Stops, "\n"), "old (it has a local disk)") {
			return fmt.Errorf("a restart stops %q", h.Stop.Stops)
		}
		return nil
	}); err != nil {
		return err
	}
	if err := g.restarted(ctx, "move of a local disk", func() error {
		return g.Roost(ctx, "openstack", "move-disks", first, "--yes", "--wait")
	}); err != nil {
		return err
	}
	files, err := g.Exec(ctx, g.machines[first], "find /var/lib/nova/instances -name disk")
	if err == nil && files != "" {
		err = fmt.Errorf("%s remains", files)
	}
	if err != nil {
		return err
	}
	return g.awaitHealthy(ctx)
}

// loseHost cuts the power of the guest's host. After the evacuation that host returns, and must not start the VM.
func (g *guest) loseHost(ctx context.Context, event, host string, meanwhile ...func(time.Time) error) error {
	if err := g.AwaitFencing(ctx, host, "armed"); err != nil {
		return err
	}
	if err := g.restarted(ctx, event, func() error {
		migrating := len(g.runningOn(ctx)) > 1 // the target has a domain already, so its start cannot be timed
		began := time.Now()
		err := g.powerOff(host)
		for _, measure := range meanwhile {
			if err == nil {
				err = measure(began)
			}
		}
		if err == nil {
			err = g.await(ctx, func() error {
				if len(g.runningOn(ctx)) == 0 {
					return errors.New("no other host has started the VM")
				}
				return nil
			})
		}
		if !migrating {
			g.Figure(event+": until the VM starts elsewhere", e2e.Since(began))
		}
		return err
	}); err != nil {
		return err
	}
	if err := g.returnHypervisor(ctx, host); err != nil {
		return err
	}
	return g.runsOnce(ctx)
}

func (g *guest) lockHost(ctx context.Context) error {
	host, err := g.host(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := g.unbroken(ctx, "live migration: longest pause of a guest", false, func() error {
		return g.Roost(ctx, "host", "lock", host, "--wait")
	}); err != nil {
		return err
	}
	g.Figure("lock of a host with VMs", e2e.Since(began))
	if err := g.Roost(ctx, "host", "unlock", host, "--wait"); err != nil {
		return err
	}
	if err := g.awaitNova(ctx); err != nil {
		return err
	}
	return g.runsOnce(ctx)
}

// awaitNova waits until all services of nova are enabled and up.
func (s *site) awaitNova(ctx context.Context) error {
	return s.await(ctx, func() error {
		var services []struct{ Host, Status, State string }
		err := s.openstack(ctx, &services, "compute service list")
		for _, service := range services {
			if service.Status != "enabled" || service.State != "up" {
				err = fmt.Errorf("a service of nova is %+v", service)
			}
		}
		return err
	})
}

// resize changes the flavor, and then migrates the VM cold in case nova has chosen the same host.
func (g *guest) resize(ctx context.Context) error {
	for _, command := range []string{"server resize --flavor more --wait", "server migrate --wait"} {
		if err := g.restarted(ctx, command, func() error {
			if err := g.openstack(ctx, nil, command+" "+g.name); err != nil {
				return err
			}
			return g.openstack(ctx, nil, "server resize confirm "+g.name)
		}); err != nil {
			return err
		}
	}
	return nil
}

func (g *guest) checkConsole(ctx context.Context) error {
	var console struct{ URL string }
	if err := g.openstack(ctx, &console, "console url show --novnc "+g.name); err != nil {
		return err
	}
	_, err := g.stock(ctx, "", "python3", "-c", e2e.ScreenVisit, console.URL, "cloud/ca.crt")
	return err
}

// migrate moves the VM to a host.
func (g *guest) migrate(ctx context.Context, to string) error {
	if host, err := g.host(ctx); err != nil || host == to {
		return err
	}
	return g.unbroken(ctx, "live migration of "+g.name+" to "+to+": longest pause", false, func() error {
		return g.vm(ctx, "migrate "+g.name+" --to "+to)
	})
}

// loseOwner cuts the power of the host that has the guest and the control plane, which must keep a new network.
func (g *guest) loseOwner(ctx context.Context, owner string) error {
	if err := g.openstack(ctx, nil, "network create last"); err != nil {
		return err
	}
	if err := g.loseHost(ctx, "control plane lost", owner, func(began time.Time) error {
		err := g.awaitAPIs(ctx)
		g.Figure("control plane lost: until all APIs respond", e2e.Since(began))
		return err
	}); err != nil {
		return err
	}
	return g.checkNetwork(ctx, "last")
}

// checkNetwork checks that neutron and OVN both have a network.
func (s *site) checkNetwork(ctx context.Context, name string) error {
	var network struct{ ID string }
	owner, err := s.awaitOwner(ctx)
	if err != nil {
		return err
	}
	if err := s.openstack(ctx, &network, "network show "+name); err != nil {
		return err
	}
	return s.Script(ctx, s.machines[owner],
		"ovn-nbctl --db unix:/run/openstack-ovn-nb/db.sock list logical_switch neutron-"+network.ID)
}

func (g *guest) coldStart(ctx context.Context) error {
	all := append(g.except(), worker)
	return g.restarted(ctx, "shutdown and start of the site", func() error {
		err := g.shutDown(ctx, nil)
		began := time.Now()
		if err == nil {
			err = g.powerOn(ctx, all...)
		}
		if err == nil {
			err = g.awaitAPIs(ctx)
		}
		g.Figure("power on of all hosts: until all APIs respond", e2e.Since(began))
		return err
	})
}
