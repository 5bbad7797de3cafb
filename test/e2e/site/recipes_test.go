package site

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRecipes moves a virtual machine to another recipe and back, with the real boot loader, and updates the site
// around it.
func TestRecipes(t *testing.T) {
	s := start(t, "recipes")
	s.BuildEdge("2")
	s.Build("gateway", "gateway")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2"})})
	s.InstallPair()
	s.Step("the worker changes its recipe, but only by an explicit order", s.changeRecipe)
	s.Step("an update of edge leaves it out", s.updateOneRecipe)
	s.Step("it rolls back to its former recipe", func(ctx context.Context) error {
		if err := s.Roost(ctx, "host", "rollback", s.Worker.MAC(), "--wait", "30m"); err != nil {
			return err
		}
		_, err := s.AwaitHost(ctx, "worker-0", s.Runs("1"))
		return err
	})
}

func (s *site) changeRecipe(ctx context.Context) error {
	if err := s.Publish(ctx, "gateway"); err != nil {
		return err
	}
	order := []string{"update", "start", "gateway:0.5.0", "--only", "worker-0", "--wait"}
	if err := s.Roost(ctx, order...); err == nil || !strings.Contains(err.Error(), "--change-recipe") {
		return fmt.Errorf("without the flag, want a refusal that names it: %w", err)
	}
	if err := s.Roost(ctx, append(order, "--change-recipe")...); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", s.Runs("gateway"))
	return err
}

func (s *site) updateOneRecipe(ctx context.Context) error {
	if err := s.UpdateAll("2", "controller-0")(ctx); err != nil {
		return err
	}
	var u api.Update
	if err := s.Query(ctx, &u, "update", "status"); err != nil {
		return err
	}
	if names := u.LeftOutNames(); names != "worker-0 (gateway)" {
		return fmt.Errorf("the update left out %q", names)
	}
	var shown strings.Builder
	show := s.Command(ctx, "site", "show")
	show.Stdout = &shown
	if err := s.Run(show); err != nil || !strings.Contains(shown.String(), "edge 2.0.0") {
		return fmt.Errorf("new machines do not get release 2: %s: %w", &shown, err)
	}
	_, err := s.AwaitHost(ctx, "worker-0", s.Runs("gateway"))
	return err
}
