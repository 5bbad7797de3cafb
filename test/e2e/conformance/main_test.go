// Package conformance runs Kubernetes' own end-to-end tests against a site: conformance, NetworkPolicy and external
// storage. The tests are compiled from the published module and are never edited. Their images are stand-ins made from
// Debian, so the result is evidence and not a certification.
//
// Rejected: the published images and Sonobuoy (tests need only a Debian mirror and a Go module proxy), and a second
// attempt for a failed test (it would hide races).
package conformance

import (
	"context"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// site adds the steps of this area to those of the harness.
type site struct {
	*e2e.Site
	programs string // directory of e2e.test and ginkgo
	layers   string // directory of the layers of the stand-in images
	suites   int    // that have run
}

func start(t *testing.T, scenario string) *site {
	t.Helper()
	s := &site{Site: e2e.New(t, scenario)}
	s.Step("build the upstream suite and its images", s.buildSuite)
	return s
}

// install are the steps that make a site of a controller and a worker, whose images come from the stand-ins.
func (s *site) install(recipe string, controller, worker e2e.Machine, flags ...string) {
	s.T.Helper()
	s.Build("1", recipe)
	s.MakeSite([]e2e.Machine{controller, worker}, append(flags, "--kubernetes")...)
	s.Step("install the controller", s.InstallController)
	s.Step("mirror all registries with the stand-in images", s.serveImages)
	s.AddWorker()
	s.Step("both hosts are nodes", s.awaitNodes)
}

// installVM is [site.install] with a worker in a VM, which gets all pods.
func (s *site) installVM(recipe string, controller e2e.Machine, flags ...string) {
	s.T.Helper()
	s.Virtual = true
	s.install(recipe, controller, e2e.VM(lab.Spec{Name: "m2", CPUs: 2, Memory: 5 << 30}), flags...)
	s.Step("cordon the controller", func(ctx context.Context) error {
		_, err := s.Kubectl(ctx, "", "cordon", "controller-0")
		return err
	})
}

func controller() e2e.Machine { return e2e.Container("c1", "1") }
func worker() e2e.Machine     { return e2e.Container("c2", "1") }

func (s *site) awaitNodes(ctx context.Context) error {
	for _, name := range []string{"controller-0", "worker-0"} {
		if _, err := s.AwaitHost(ctx, name, e2e.Ready(time.Time{}, "kubernetes")); err != nil {
			return err
		}
	}
	return nil
}
