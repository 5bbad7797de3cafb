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
	s.BuildEdge("2")
	s.Step("verify the signature of release 1", s.verify)
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"})})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("boot a blank virtual machine from the network with Secure Boot, and discover it", s.DiscoverWorker)
	s.Step("approve it as a worker, and install it", s.InstallWorker)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("roll the worker back to release 1", s.RollBack)
}

// TestNetworkBoot installs and updates a blank virtual machine. It is a worker, because an idle control plane alone
// saturates an emulated CPU on a slow computer.
func TestNetworkBoot(t *testing.T) {
	s := start(t, "netboot")
	s.BuildEdge("2")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"})})
	s.InstallPair()
	s.Step("update it to release 2", s.updateVM("worker-0", 60))
}

// TestVirtualLearner makes a controller of a blank virtual machine. Its control plane runs on the release's own kernel.
func TestVirtualLearner(t *testing.T) {
	const name = "controller-1"
	s := start(t, "vm-learner")
	s.BuildEdge("2")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.Container("c2", "1"), e2e.VM(lab.Spec{Name: "m3"})})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("boot a virtual machine from the network with Secure Boot, and install it as a controller",
		func(ctx context.Context) error { return s.JoinController(ctx, name) })
	s.Step("its store has a copy of the site", s.awaitMember(name))
	s.Step("update it to release 2", s.updateVM(name, 150))
	s.Step("its store is back", s.awaitMember(name))
}

// TestVirtualSite has only virtual machines: the seed installs the controller, from which the worker boots.
func TestVirtualSite(t *testing.T) {
	s := start(t, "vm-site")
	s.BuildEdge("2", "3", "4")
	// The controller's disk is like a server's, the worker's like that of a virtual machine in a cloud.
	s.MakeSite([]e2e.Machine{e2e.VM(lab.Spec{Name: "m1", DiskKind: "nvme"}), e2e.VM(lab.Spec{Name: "m2"})})
	s.InstallPair()
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("release 3 fails its health gate on the controller: roll back", s.FailGate("controller-0"))
	s.Step("release 4 panics on the controller: roll back", s.panicLate("controller-0"))
	s.Step("measure the daemons", s.ReportMemory)
}

// TestVirtualControllers adds two virtual machines as controllers to a container, so that one of them must take over.
func TestVirtualControllers(t *testing.T) {
	s := start(t, "vm-controllers")
	s.BuildEdge("2")
	s.MakeSite([]e2e.Machine{
		e2e.Container("c1", "1"), e2e.Container("c2", "1"), e2e.VM(lab.Spec{Name: "m3"}), e2e.VM(lab.Spec{Name: "m4"}),
	})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("approve two more controllers", s.GrowToThree)
	s.Step("the active controller loses its power: another takes over", s.FailOver)
	s.Step("so does that one", s.FailOver)
	s.Step("update one controller at a time", s.UpdateAll("2", "controller-0", "controller-1", "controller-2"))
	s.Step("all three vote again", func(ctx context.Context) error { return s.AwaitVoters(ctx, 3) })
}

// TestBadReleases offers a virtual machine all that it must refuse or return from.
func TestBadReleases(t *testing.T) {
	s := start(t, "vm-rollback")
	s.BuildEdge("2", "3", "4", "5")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"})})
	s.InstallPair()
	s.Step("refuse release 2 while the worker's EFI system partition is full", s.fillPartition)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("refuse bad requests", s.refuseRequests)
	s.Step("release 3 fails its health gate: roll back", s.FailGate("worker-0"))
	s.Step("release 4 panics while it starts: roll back", s.panicLate("worker-0"))
	s.Step("release 5 panics before any record can be kept: roll back", s.panicEarly("worker-0"))
	s.Step("refuse to approve a machine that left", s.approveAbsent)
}

func (s *site) verify(ctx context.Context) error {
	return s.Roost(ctx, "image", "verify", s.Depot("1"), "--release", s.Digest("1"), "--key",
		filepath.Join(s.Fixture.Keys, "release.pub"))
}

// updateVM returns the step that updates one host to release 2. megabytes is the target for the memory of its roostd.
func (s *site) updateVM(name string, megabytes int) func(context.Context) error {
	return func(ctx context.Context) error {
		s.AllowIdle(10 * time.Minute) // the push may wait silently until a controller has replicated both releases
		if err := s.Publish(ctx, "2"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--only", name, "--wait"); err != nil {
			return err
		}
		h, err := s.AwaitHost(ctx, name, s.Runs("2"))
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

// awaitMember returns the step that waits until the store of a controller answers the active one.
func (s *site) awaitMember(name string) func(context.Context) error {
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
		if log := strings.Join(f.Log, "\n"); !strings.Contains(log, "sysrq") && !strings.Contains(log, "panic") {
			return fmt.Errorf("want the panic in the evidence, got %q", f.Log)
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
