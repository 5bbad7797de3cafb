package site

import (
	"context"
	"fmt"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestVariants moves a virtual machine to another recipe, to the backports kernel and to Debian 14, and rolls it back
// each time. Its controller is a container, which takes the last two.
func TestVariants(t *testing.T) {
	s := start(t, "platforms/variants")
	s.BuildEdge()
	s.Build("gateway", "gateway")
	variants := []string{"backports", "debian-14"}
	for _, variant := range variants {
		s.Build(variant, "edge-"+variant)
	}
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"})})
	s.InstallPair()
	s.Step("the worker changes its recipe, but only with --change-recipe", s.changeRecipe)
	s.Step("an update of edge leaves it out", s.updateOneRecipe)
	s.Step("it rolls back to its former recipe", s.rollBackWorker)
	for _, variant := range variants {
		s.Step("update the site to "+variant, func(ctx context.Context) error {
			if err := s.UpdateAll(variant, "worker-0", "controller-0")(ctx); err != nil {
				return err
			}
			return s.checkWorker(ctx, variant)
		})
		s.Step("the worker rolls back", s.rollBackWorker)
	}
}

func (s *site) rollBackWorker(ctx context.Context) error {
	if err := s.Roost(ctx, "host", "rollback", s.Worker.MAC(), "--wait", "30m"); err != nil {
		return err
	}
	return s.checkWorker(ctx, "1")
}

// TestArm64 adds an emulated Arm machine to a site on amd64, and updates each architecture on its own.
func TestArm64(t *testing.T) {
	s := start(t, "platforms/arm64")
	s.BuildEdge("2")
	s.Build("arm", "edge-arm64")
	s.Build("arm-2", "edge-arm64-2")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", Architecture: lab.Arm64})})
	s.Step("discover and install the first controller", s.InstallController)
	s.Step("push the release for arm64", func(ctx context.Context) error { return s.Publish(ctx, "arm") })
	s.AddWorker()
	s.Step("a release for amd64 is refused for the worker", func(ctx context.Context) error {
		if err := s.checkWorker(ctx, "arm"); err != nil {
			return err
		}
		if err := s.Publish(ctx, "2"); err != nil {
			return err
		}
		return s.Refused(ctx, []string{"is for amd64"},
			"update", "start", s.Digest("2"), "--only", "worker-0", "--change-recipe")
	})
	s.Step("update the worker", s.UpdateAll("arm-2", "worker-0"))
	s.Step("update the controller", s.UpdateAll("2", "controller-0"))
	s.Step("the worker keeps its release", func(ctx context.Context) error { return s.checkWorker(ctx, "arm-2") })
}

// checkWorker checks that the worker runs release n with Secure Boot, and that no unit of the site has failed.
func (s *site) checkWorker(ctx context.Context, n string) error {
	r, err := s.Open(ctx, n)
	if err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, "worker-0", s.Runs(n))
	if err != nil {
		return err
	}
	var alarms []api.Alarm
	if err := s.Query(ctx, &alarms, "alarm", "list"); err != nil {
		return err
	}
	if h.SecureBoot != "enabled" || e2e.HasAlarm(alarms, "service-failed") {
		return fmt.Errorf("the worker has Secure Boot %s; alarms: %+v", h.SecureBoot, alarms)
	}
	s.Figure("kernel of "+n, r.Document.Kernel)
	return nil
}
