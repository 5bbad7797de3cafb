package openstack

import (
	"context"
	"fmt"
	"testing"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestAllInOne brings all components up in one container: pods with claims, and a virtual machine with a volume, which
// QEMU reads from Ceph itself. They come back after a power cut.
func TestAllInOne(t *testing.T) {
	s := start(t, "all-in-one")
	s.Build("1", "all-in-one")
	const size = 10 << 30 // sparse
	s.MakeSingle(lab.Spec{Disks: []int64{size, size, size}, ExtraNICs: 1},
		s.CephFlags("--personality", "all-in-one", "--kubernetes", "--openstack")...)
	s.BringUp(allComponents()...)
	s.Step("measure it", s.measureAll)
	s.Step("site verify tests a pod and a VM, and removes them", s.verifyWorkloads)
	s.StartWorkload()
	s.Step("a claim gets an image in Ceph", s.ClaimVolume)
	s.Step("the ingress has port 443 of a pool address, and Horizon that of the host", s.startIngress)
	s.guestSteps()
	s.supportSteps()
	deleteStorage := s.storageSteps()
	s.Step("pods and the virtual machine are back after a power cut", s.restartAll)
	s.Step("so are the ingress and Horizon", s.checkIngress)
	s.Step("the virtual machine has not waited for OpenStack", s.checkEarlyStart)
	s.Step("the volumes are intact, and can be cloned", s.checkVolumes)
	s.Step("deleted images and volumes are gone from Ceph", deleteStorage)
}

func allComponents() []string { return append(cloudComponents(), "ceph", "kubernetes") }

func (s *site) measureAll(ctx context.Context) error {
	for _, name := range allComponents() {
		took, err := s.TimeToReady(ctx, name)
		if err != nil {
			return err
		}
		s.Figure("roostd start to "+name+" ready, all four at once", took.String())
	}
	used, err := s.HostMemory(ctx)
	if err != nil {
		return err
	}
	s.Figure("memory of the host, proportional", fmt.Sprintf("%d MiB", used))
	return s.CheckCeph(ctx)
}

// restartAll cuts the power, and checks that all workloads return.
func (s *site) restartAll(ctx context.Context) error {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start, err := s.PowerOnComponents(ctx, allComponents()...)
	if err != nil {
		return err
	}
	s.Figure("power on to all components ready again", e2e.Since(start))
	return s.useAll(ctx)
}

// useAll checks claims, pods and the virtual machine, whose volume must have counted two boots.
func (s *site) useAll(ctx context.Context) error {
	if err := s.forgetCloud(); err != nil {
		return err
	}
	out, err := s.Kubectl(ctx, "", "get", "pvc", "-o", "jsonpath={.items[*].status.phase}")
	if err != nil {
		return err
	}
	if out != "Bound Bound" {
		return fmt.Errorf("claims are %q", out)
	}
	if err := s.CheckWorkload(ctx); err != nil {
		return err
	}
	if err := s.reachGuest("stored", 2)(ctx); err != nil {
		return err
	}
	return s.reachOutside("stored", 2)(ctx)
}
