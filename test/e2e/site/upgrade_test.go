package site

import (
	"context"
	"testing"

	"roost/test/e2e"
	"roost/test/lab"
)

// TestUpgrade installs a virtual machine with the first release of Roost, updates it to these sources, and adds two
// more controllers, which are containers.
func TestUpgrade(t *testing.T) {
	s := start(t, "upgrade")
	s.WithFirstRelease(func() { s.BuildEdge() })
	s.Build("2", "edge-2")
	s.Build("next", "edge-next")
	machines := e2e.Containers("2")
	machines[0] = e2e.VM(lab.Spec{Name: "m1"}) // the first release cannot install to NVMe with two paths
	s.WithFirstRelease(func() {
		s.MakeSite(machines)
		s.Step("install the first controller with the first release", s.InstallController)
	})
	s.Step("update to release 2, of these sources", s.UpdateAll("2", "controller-0"))
	s.Step("approve two more controllers", s.GrowToThree)
	s.Step("the active controller loses its power: another takes over", s.FailOver)
	s.Step("update one controller at a time", s.UpdateAll("next", "controller-0", "controller-1", "controller-2"))
	s.Step("all three vote again", func(ctx context.Context) error { return s.AwaitVoters(ctx, 3) })
}
