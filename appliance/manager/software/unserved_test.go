package software

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// TestReturnNamesWhatStops takes each way back to a release without local volumes and the address pool.
func TestReturnNamesWhatStops(t *testing.T) {
	const volumes, pool = "local volumes of w0 (2)", "10.77.0.40-10.77.0.49 are unreachable while c1"
	s := updatedSite(t, "11")
	ctx, by := t.Context(), store.Actor{}
	s.releases["10"].Declaration.Features = images.Declare(nil).Features
	changeHosts(t, s.store, func(h *api.Host) { h.Software.Fallback = s.releases["10"] }, "c0", "c1", "w0")
	plan, err := s.Undo(ctx, by, "latest", &api.UndoRequest{DryRun: true})
	if err != nil || strings.Contains(fmt.Sprint(plan.Update.Notes), "unreachable") {
		t.Fatalf("without volumes and a pool: %+v, %v", plan, err)
	}

	changeHosts(t, s.store, func(h *api.Host) { h.LocalVolumes = 2 }, "w0")
	write(t, s.store, func(tx *store.Tx) {
		c := &spec.Config{}
		c.Kubernetes = &spec.Kubernetes{LoadBalancerPool: "10.77.0.40-10.77.0.49"}
		store.Configs().PutAs(tx, "c1", c)
		store.Configs().PutAs(tx, "w0", c)
	})
	if plan, err = s.Undo(ctx, by, "latest", &api.UndoRequest{DryRun: true}); err != nil {
		t.Fatal(err)
	}
	want := &api.Update{Release: api.Release{Version: "10"}, DryRun: true}
	_, refusal := s.Start(ctx, by, want)
	want.Force = true
	downgrade, err := s.Start(ctx, by, want)
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range []any{plan.Update.Notes, refusal, downgrade.Notes} {
		wantText(t, got, volumes)
		wantText(t, got, pool)
	}
	for host, text := range map[string]string{"w0": volumes, "c1": pool} {
		_, err := s.Rollback(ctx, by, host, false)
		if wantText(t, err, text); strings.Contains(fmt.Sprint(err), "while w0") {
			t.Errorf("a worker holds no pool: %v", err)
		}
		if _, err := s.Rollback(ctx, by, host, true); err != nil {
			t.Error(err)
		}
	}
}
