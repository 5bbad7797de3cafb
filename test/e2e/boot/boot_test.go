package boot

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestDemo is the main job as make run shows it: a container as controller, and a virtual machine as worker.
func TestDemo(t *testing.T) {
	s := start(t, "demo")
	s.Virtual = true
	s.BuildEdge("2")
	s.Step("verify the signature of release 1", s.verify)
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", TPM: true})})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("boot a blank virtual machine from the network with Secure Boot, and discover it", s.DiscoverWorker)
	s.Step("approve it as a worker, and install it", s.InstallWorker)
	s.Step("its state partition is encrypted, with a key in its TPM", s.awaitEncrypted)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("roll the worker back to release 1", s.RollBack)
}

// TestNetworkBoot installs a blank virtual machine. It is a worker, which starts faster than a controller.
func TestNetworkBoot(t *testing.T) {
	s := start(t, "netboot")
	s.BuildEdge()
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", TPM: true})})
	s.InstallPair()
	s.Step("it has booted from its disk with Secure Boot", s.checkBoot("worker-0", "1", 60))
	s.Step("its state partition is encrypted, with a key in its TPM", s.awaitEncrypted)
}

// TestVirtualSite updates a site whose only controller is a virtual machine, and then offers it bad releases. No other
// host can help the controller to roll back.
func TestVirtualSite(t *testing.T) {
	const host = "controller-0"
	s := start(t, "vm-site/controller")
	s.Virtual = true
	s.BuildEdge("2", "3", "4")
	s.MakeSite([]e2e.Machine{e2e.VM(lab.Spec{Name: "m1", CPUs: 2, DiskKind: "nvme"}), e2e.Container("c2", "1")})
	s.InstallPair()
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("the controller has booted from its disk with Secure Boot", s.checkBoot(host, "2", 150))
	s.Step("release 3 fails its health gate: roll back", s.FailGate(host))
	s.Step("release 4 panics while it starts: roll back", s.panicLate(host))
	s.Step("measure the daemons", s.ReportMemory)
}

// TestVirtualWorker offers bad releases to a worker in a virtual machine. Its controller keeps running, and must
// tolerate the worker's absence until it has rolled back.
func TestVirtualWorker(t *testing.T) {
	const host = "worker-0"
	s := start(t, "vm-site/worker")
	s.Virtual = true
	s.BuildEdge("2", "5")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"}), e2e.Container("c3", "1")})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("discover a machine, and power it off", s.discoverAndPowerOff) // it times out while the worker installs
	s.AddWorker()
	s.Step("a machine that is offline cannot be approved", s.approveAbsent)
	s.Step("release 2 is refused while the EFI system partition is full", s.fillPartition)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("the worker has booted from its disk with Secure Boot", s.checkBoot(host, "2", 60))
	s.Step("bad requests and a corrupt release are refused", s.refuseRequests)
	s.Step("release 5 panics before it can save a log: roll back", s.panicEarly(host))
}

// TestVirtualControllers adds two virtual machines as controllers to a container, so that one of them must take over.
func TestVirtualControllers(t *testing.T) {
	const learner = "controller-1"
	s := start(t, "vm-controllers")
	s.Virtual = true
	s.BuildEdge("2")
	s.MakeSite([]e2e.Machine{
		e2e.Container("c1", "1"), e2e.Container("c2", "1"),
		// An idle control plane takes most of an emulated CPU.
		e2e.VM(lab.Spec{Name: "m3", CPUs: 2}), e2e.VM(lab.Spec{Name: "m4", CPUs: 2}),
	})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("a VM boots from the network with Secure Boot, and becomes a controller",
		func(ctx context.Context) error { return s.JoinController(ctx, learner) })
	s.Step("its store is a learner", s.awaitLearner(learner))
	s.Step("update it to release 2", func(ctx context.Context) error {
		s.AllowIdle(20 * time.Minute) // the push waits silently until the VM has replicated both releases
		if err := s.Publish(ctx, "2"); err != nil {
			return err
		}
		return s.Roost(ctx, "update", "start", s.Digest("2"), "--only", learner, "--wait")
	})
	s.Step("it has booted from its disk with Secure Boot", s.checkBoot(learner, "2", 150))
	s.Step("its store is a learner again", s.awaitLearner(learner))
	s.Step("with a second VM, the site has three voters", func(ctx context.Context) error {
		if err := s.JoinController(ctx, "controller-2"); err != nil {
			return err
		}
		return s.AwaitVoters(ctx, 3)
	})
	s.Step("the active controller loses its power: another takes over", s.FailOver)
	s.Step("the next active controller loses its power, too", s.FailOver)
	s.Step("update the others, one at a time", s.UpdateAll("2", "controller-0", "controller-1", "controller-2"))
	s.Step("all three are voters again", func(ctx context.Context) error { return s.AwaitVoters(ctx, 3) })
}

func (s *site) verify(ctx context.Context) error {
	return s.Roost(ctx, "image", "verify", s.Depot("1"), "--release", s.Digest("1"), "--key",
		filepath.Join(s.Fixture.Keys, "release.pub"))
}

// checkBoot returns the step that checks how a host has booted release n. megabytes is the memory target of its roostd.
func (s *site) checkBoot(name, n string, megabytes int) func(context.Context) error {
	return func(ctx context.Context) error {
		h, err := s.AwaitHost(ctx, name, s.Runs(n))
		if err != nil {
			return err
		}
		s.ReportVitals(h, megabytes)
		if h.Origin != "disk" || h.SecureBoot != "enabled" {
			return fmt.Errorf("it booted from %s with Secure Boot %s", h.Origin, h.SecureBoot)
		}
		return nil
	}
}

// awaitLearner returns the step that waits until a controller is a reachable learner of the store.
func (s *site) awaitLearner(name string) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.Eventually(ctx, func() error {
			status, err := s.SiteStatus(ctx)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(status.Store.Members, func(m api.Member) bool {
				return m.Name == name && m.State == api.Learner && m.UnreachableSince.IsZero()
			}) {
				return fmt.Errorf("the members of the store are %+v", status.Store.Members)
			}
			return nil
		})
	}
}

func (s *site) panicLate(host string) func(context.Context) error {
	return s.RejectRelease("4", host, func(f *api.Failure) error {
		if f.Source != "pstore" || !strings.Contains(strings.Join(f.Log, "\n"), "Kernel panic - not syncing") {
			return fmt.Errorf("want the panic from pstore, got from %q: %q", f.Source, f.Log)
		}
		return nil
	})
}

func (s *site) panicEarly(host string) func(context.Context) error {
	return s.RejectRelease("5", host, func(f *api.Failure) error {
		if f.Reason == "" {
			return errors.New("want a reason, got none")
		}
		return nil
	})
}
