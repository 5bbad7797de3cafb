// Package allinone holds the scenarios of one host with all components: on its own kernel, and as a shop that is lost.
package allinone

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

const host = "controller-0"

// site adds the steps of this scenario to those of the harness.
type site struct{ *e2e.Site }

// machine has the memory that the recipe declares as its minimum. The time factor lets every timeout of the product
// keep its shipped value under emulation.
func machine(t *testing.T) e2e.Machine {
	factor, err := strconv.Atoi(cmp.Or(os.Getenv("ROOST_TIME_FACTOR"), "8"))
	if err != nil || factor < 1 {
		t.Fatal("ROOST_TIME_FACTOR must be a positive integer, such as 8")
	}
	return e2e.Machine{Release: "1", Spec: lab.Spec{
		Name: "c1", CPUs: 2, Memory: 8 << 30, Disk: 64 << 30, Disks: []int64{20 << 30, 10 << 30},
		ExtraNICs: 1, ExtraBridge: lab.SecondBridge, TimeFactor: factor,
	}}
}

// TestOwnKernel runs the code paths that containers replace: Secure Boot, dm-crypt, krbd, the kernel's CephFS client
// and Open vSwitch datapath, KVM, and memory limits.
func TestOwnKernel(t *testing.T) {
	part := func(name string, stages ...func(site)) e2e.Part {
		return e2e.Part{Name: name, Run: func(s *e2e.Site) {
			for _, run := range stages {
				run(site{s})
			}
		}}
	}
	e2e.RunParts(t, "all-in-one-vm", machine(t), func(s *e2e.Site) { s.Build("1", "all-in-one-root") },
		part("install", site.install),
		part("update", site.startWorkloads, site.update),
		part("shutdown", site.rollBack, site.cutPower, site.shutDown))
}

// checkLimits searches the journal of all boots. Only the first and the last part call it, because a failure in
// between would cost all later parts.
func (s site) checkLimits() {
	s.Step("no unit has hit its memory limit or its sandbox", func(ctx context.Context) error {
		return s.CheckLimits(ctx, s.Controller)
	})
}

func (s site) startWorkloads() {
	s.Step("create a guest that boots from a volume", s.startGuest) // it starts during the next steps
	s.StartWorkload()
	s.Step("a pod writes to a krbd volume", s.writeVolume)
	s.Step("the encrypted disk does not reveal the data", s.searchDisk)
	s.Step("the volume grows while it is mounted", s.growVolume)
	s.Step("two pods share a volume through the kernel's CephFS client", s.shareVolume)
	s.Step("Ceph requires encryption, and the kernel's clients use it", s.checkEncryption)
	s.Step("the guest responds at its floating IP address", s.reachGuest(1))
	s.Step("it runs on KVM, vhost-net, the kernel's datapath and RBD", s.checkGuestPath)
	s.Step("a guest on the host's LAN reaches neither Ceph nor the host's address", s.isolateGuest)
}

func (s site) install() {
	s.MakeSite([]e2e.Machine{machine(s.T)}, "--personality", "all-in-one", "--kubernetes", "--openstack",
		"--ceph", s.Disk(1), "--ceph-copies", "1", "--ceph-encrypt", "--ceph-files", "--ssh-key", s.AuthorizedKey())
	s.Step("boot from the network with Secure Boot, and install", func(ctx context.Context) error {
		return s.WithSeed(ctx, func() error {
			if err := s.Controller.PowerOn(ctx); err != nil {
				return err
			}
			_, err := s.AwaitHost(ctx, host, func(h *api.Host) error {
				if h.Phase != api.InService || h.SecureBoot != "enabled" {
					return fmt.Errorf("it is %s, with Secure Boot %s", h.Phase, h.SecureBoot)
				}
				return nil
			})
			return err
		})
	})
	s.Step("declare a flavor and networks", s.declareCloud)
	s.Step("all components become ready", func(ctx context.Context) error {
		_, err := s.AwaitHost(ctx, host, ready)
		return err
	})
	s.checkLimits()
}

func ready(h *api.Host) error {
	return e2e.Ready(time.Time{}, "ceph", "kubernetes", "openstack-controller", "openstack-compute")(h)
}

func (s site) declareCloud(ctx context.Context) error {
	var declared spec.OpenStack
	if err := json.Unmarshal(fmt.Appendf(nil, `{
		"physical": {"plant": %q, "lan": "br-lan"},
		"flavors": {"guest": {"cpus": 1, "memory": 320, "disk": 1}},
		"networks": {
			"outside": {"subnet": "10.78.0.0/24", "gateway": %q, "range": "10.78.0.200-10.78.0.219",
				"physical": "plant", "external": true},
			"inner": {"subnet": "192.168.7.0/24"},
			"lan": {"physical": "lan", "dhcp": "external"}
		},
		"routers": {"edge": {"external": "outside", "networks": ["inner"]}}
	}`, s.Controller.ExtraMAC(1), lab.SecondGateway), &declared); err != nil {
		return err
	}
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.OpenStack = &declared })
}
