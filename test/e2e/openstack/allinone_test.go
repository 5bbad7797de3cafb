package openstack

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"roost/test/e2e"
)

// TestAllInOne brings all components up in one container: pods with claims, and a virtual machine with a volume, which
// QEMU reads from Ceph itself. They come back after a power cut, an update and a rollback.
func TestAllInOne(t *testing.T) {
	s := start(t, "all-in-one")
	s.Build("1", "all-in-one")
	s.Build("2", "all-in-one-2")
	s.MakeSingle(threeDisks(), s.CephFlags("--personality", "all-in-one", "--kubernetes", "--openstack")...)
	s.BringUp(wholeCloud()...)
	s.Step("measure it", s.measureAll)
	s.StartWorkload()
	s.Step("a claim is answered with an image in Ceph", s.ClaimVolume)
	s.startStored()
	s.Step("pods and the virtual machine are back after a power cut", s.restartAll)
	s.Step("all components come back on release 2", s.UpdateComponents(wholeCloud()...))
	s.Step("pods and the virtual machine, too", s.useAll(3))
	s.Step("release 2 makes a network and a secret", s.markSecond)
	s.Step("all components come back on release 1", s.RollBackComponents(wholeCloud()...))
	s.Step("pods and the virtual machine, too", s.useAll(4))
	s.Step("OpenStack, Kubernetes and Ceph kept their data", s.seeSecond)
}

func wholeCloud() []string { return append(cloudComponents(), "ceph", "kubernetes") }

func (s *site) measureAll(ctx context.Context) error {
	for _, name := range wholeCloud() {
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

// restartAll pulls the plug and demands all as it was: the virtual machine's volume counts its starts.
func (s *site) restartAll(ctx context.Context) error {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start, err := s.PowerOnComponents(ctx, wholeCloud()...)
	if err != nil {
		return err
	}
	s.Figure("power on to all of it ready again", e2e.Since(start))
	return s.useAll(2)(ctx)
}

// useAll demands claims, pods and the virtual machine, in its n-th start.
func (s *site) useAll(n int) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.forgetCloud(); err != nil {
			return err
		}
		out, err := s.Kubectl(ctx, "", "get", "pvc", "-o", "jsonpath={.items[*].status.phase}")
		if err == nil && out != "Bound Bound" {
			err = fmt.Errorf("claims are %q", out)
		}
		return errors.Join(err, s.CheckWorkload(ctx), s.reachGuest("stored", n)(ctx))
	}
}

// markSecond makes something in each store while release 2 runs.
func (s *site) markSecond(ctx context.Context) error {
	_, err := s.Kubectl(ctx, "", "create", "secret", "generic", "of-release-2")
	return errors.Join(err, s.openstack(ctx, nil, "network", "create", "of-release-2"))
}

// seeSecond demands what release 2 made, because no schema has changed.
func (s *site) seeSecond(ctx context.Context) error {
	_, err := s.Kubectl(ctx, "", "get", "secret", "of-release-2")
	return errors.Join(err, s.openstack(ctx, nil, "network", "show", "of-release-2"), s.CheckCeph(ctx))
}
