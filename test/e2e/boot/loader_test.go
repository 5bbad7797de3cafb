package boot

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestBootLoader updates the loader of a worker in a VM, by adding shim, and then destroys its primary partition.
func TestBootLoader(t *testing.T) {
	s := start(t, "firmware/rescue")
	s.Build("1", "edge-2")
	s.Build("2", "edge-shim")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "worker"})})
	s.InstallPair()
	s.Step("the worker tries and installs a new loader during its turn", s.UpdateLoader("2", "worker-0"))
	s.Step("it boots the rescue partition, and repairs the primary one", s.BootRescue("worker-0"))
	s.Step("the repaired partition boots", func(ctx context.Context) error {
		if err := s.Worker.PowerOff(); err != nil {
			return err
		}
		if err := s.Worker.PowerOn(ctx); err != nil {
			return err
		}
		found, err := awaitConsole(ctx, s.Worker, regexp.MustCompile(`starting Boot.*rescue|roost: (root image on)`))
		if err == nil && found[1] == "" {
			err = fmt.Errorf("the firmware prints %q", found[0])
		}
		return err
	})
}
