package site

import (
	"context"
	"fmt"
	"strings"

	"roost/appliance/api"
)

func (s *site) changeRecipe(ctx context.Context) error {
	if err := s.Publish(ctx, "gateway"); err != nil {
		return err
	}
	args := []string{"update", "start", "gateway:0.5.0", "--only", "worker-0", "--wait"}
	if err := s.Roost(ctx, args...); err == nil || !strings.Contains(err.Error(), "--change-recipe") {
		return fmt.Errorf("without the flag, want a refusal that names it: %w", err)
	}
	if err := s.Roost(ctx, append(args, "--change-recipe")...); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", s.Runs("gateway"))
	return err
}

func (s *site) updateOneRecipe(ctx context.Context) error {
	if err := s.UpdateAll("backports", "controller-0")(ctx); err != nil {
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
		return fmt.Errorf("new machines do not get the new release: %s: %w", &shown, err)
	}
	_, err := s.AwaitHost(ctx, "worker-0", s.Runs("gateway"))
	return err
}
