package software

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// undoSite is a cloudSite with its databases on their volume. Release 19 has OpenStack 2026.1.
type undoSite struct {
	*Manager
	t        *testing.T
	store    *store.Store
	releases map[images.Version]*api.Release
}

// updatedSite returns a site whose hosts, or only some, have committed a release.
func updatedSite(t *testing.T, version images.Version, only ...string) *undoSite {
	m, s, releases := cloudSite(t)
	releases["19"] = releaseWith("19", "kubernetes=1.37.1", "ceph=18.2.7", "openstack-controller=2:33.0.0-6")
	depot := m.config.Depot.(lookupDepot)
	depot.releases = append(depot.releases, *releases["19"])
	site := &undoSite{m, t, s, releases}
	changeHosts(t, s, func(h *api.Host) { h.Components[1].State = api.Ready }, "c0", "c1", "w0")
	site.databases(api.CloudDatabases{Series: "2025.1"})
	site.update(version, only...)
	site.databases(api.CloudDatabases{Series: releases[version].SeriesOf(images.OpenStack), Snapshot: "2025.1"})
	return site
}

func (s *undoSite) update(version images.Version, only ...string) *api.Update {
	want := &api.Update{Release: api.Release{Version: version}, Only: only, NoWayBack: true}
	u, err := s.Start(s.t.Context(), store.Actor{}, want)
	if err != nil {
		s.t.Fatal(err)
	}
	s.run()
	return u
}

func (s *undoSite) databases(db api.CloudDatabases) {
	write(s.t, s.store, func(tx *store.Tx) {
		store.Placements().Put(tx, &api.Placement{Schema: 1, Cloud: &api.Cloud{Volume: api.Moved}, Databases: db})
	})
}

// step advances the newest update, and returns it.
func (s *undoSite) step() (u *api.Update) {
	if err := s.Ensure(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	write(s.t, s.store, func(tx *store.Tx) { u, _ = Find(tx, "latest") })
	return u
}

// run lets the hosts reach their targets until none has one, and returns their order.
func (s *undoSite) run() (order []string) {
	for before := -1; before < len(order); {
		before = len(order)
		s.step() // withdraws the target of the last host, which ends its turn
		s.step()
		changeHosts(s.t, s.store, func(h *api.Host) {
			switch sw := &h.Software; {
			case sw.Rollback != "" && sw.Wanted == nil:
				sw.Running = sw.Fallback
				sw.Fallback = nil
				sw.Rollback = ""
				sw.Phase = api.UpdateRolledBack
			case sw.Wanted != nil && sw.Attempted != sw.Attempt:
				sw.Fallback = sw.Running
				sw.Running = sw.Wanted
				sw.Attempted = sw.Attempt
				sw.Phase = api.UpdateCommitted
			default:
				return
			}
			order = append(order, h.Name)
		}, "c0", "c1", "w0")
	}
	return order
}

func (s *undoSite) undo(id string, want api.UndoRequest) string {
	plan, err := s.Undo(s.t.Context(), store.Actor{}, id, &want)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(plan.Update.Title(), ": ", plan.Summary(), plan.Changes)
}

func (s *undoSite) wantState(state api.State, reason string) {
	s.t.Helper()
	u := s.step()
	wantText(s.t, string(u.State)+": "+u.Reason, string(state)+": "+reason)
}

func (s *undoSite) resume() {
	if _, err := s.Resume(s.t.Context(), store.Actor{}, "latest"); err != nil {
		s.t.Fatal(err)
	}
}

func TestUndoReversesTheOrder(t *testing.T) {
	for version, want := range map[images.Version]string{"11": "[c1 c0 w0]", "12": "[w0 c1 c0]"} {
		s := updatedSite(t, version)
		wantText(t, s.undo("latest", api.UndoRequest{}), "cloud 10 (undo): no data is lost")
		wantText(t, s.run(), want)
		s.wantState(api.Done, "")
		wantText(t, s.undo("latest", api.UndoRequest{}), "no host runs the release of an update")
		wantText(t, s.undo(s.step().ID, api.UndoRequest{}), "it is an undo")
	}
}

func TestUndoOfOpenStackSeries(t *testing.T) {
	s := updatedSite(t, "19")
	wantText(t, s.step().Notes[0], "loses all later changes")
	_, err := s.Rollback(t.Context(), store.Actor{}, "c1", true)
	wantText(t, err, "OpenStack 2025.1 cannot run with the databases of 2026.1 (roost update undo")
	wantText(t, planOf(t, s.Manager, "10"), "(roost update undo")

	dry := api.UndoRequest{DryRun: true}
	wantText(t, s.undo("latest", dry), "their list is unavailable")
	failure := errors.New("no snapshot")
	s.config.CloudChanges = func(context.Context) ([]api.CloudChange, error) {
		return []api.CloudChange{{Kind: "vm", ID: "7", Name: "web", Change: "created"}}, failure
	}
	wantText(t, s.undo("latest", dry), "unavailable: no snapshot[]")
	failure = nil
	wantText(t, s.undo("latest", dry), "[{vm 7 web created}]")
	wantText(t, s.undo("latest", api.UndoRequest{}), "would be lost")

	s.databases(api.CloudDatabases{Series: "2026.1"})
	wantText(t, s.undo("latest", dry), "has no snapshot from before it")

	db := api.CloudDatabases{Series: "2026.1", Snapshot: "2025.1", Restore: api.CloudRestore{ID: "1"}}
	s.databases(db)
	wantText(t, s.undo("latest", dry), "are being restored")
	wantText(t, planOf(t, s.Manager, "19"), "are being restored")
	db.Restore.Error = "an earlier failure"
	s.databases(db)
	s.undo("latest", api.UndoRequest{AcceptLoss: true})
	wantText(t, s.run(), "[w0 c1 c0]")
	s.wantState(api.Running, "waiting for OpenStack's databases")
	db.Restore = api.CloudRestore{ID: "2", Error: "Ceph is full"}
	s.databases(db)
	s.wantState(api.Paused, "cannot restore OpenStack's databases: Ceph is full")
	s.resume()
	s.wantState(api.Running, "waiting")
	s.databases(api.CloudDatabases{Series: "2025.1", Restore: api.CloudRestore{ID: "3"}})
	s.wantState(api.Running, "waiting")
	s.databases(api.CloudDatabases{Series: "2025.1"})
	s.wantState(api.Done, "")
	wantText(t, planOf(t, s.Manager, "11"), "[w0 c1 c0] []")
}

// TestUndoLeavesDatabasesToAnotherController undoes the second of two updates to the same release.
func TestUndoLeavesDatabasesToAnotherController(t *testing.T) {
	s := updatedSite(t, "19", "c1")
	s.update("19", "c0")
	wantText(t, s.undo("latest", api.UndoRequest{}), "no data is lost")
	wantText(t, s.run(), "[c0]")
	s.wantState(api.Done, "")
	wantText(t, s.undo("latest", api.UndoRequest{}), "would be lost")
}

func TestUndoRefusals(t *testing.T) {
	s := updatedSite(t, "19")
	write(t, s.store, func(tx *store.Tx) { store.Placements().Put(tx, &api.Placement{Schema: 1}) })
	wantText(t, s.undo("latest", api.UndoRequest{}), "no longer has the snapshot")

	s = updatedSite(t, "11")
	first := s.step().ID
	wantText(t, s.undo("none", api.UndoRequest{}), "cannot find update")
	wantText(t, s.undo(first, api.UndoRequest{Despite: []string{"typo"}}), "typo")
	changeHosts(t, s.store, func(h *api.Host) { h.Software.Fallback = nil }, "w0")
	wantText(t, s.undo(first, api.UndoRequest{}), "host w0 cannot roll back: its other slot no longer has")
	second := s.update("12", "c1")
	wantText(t, s.undo(first, api.UndoRequest{}), "(undo that with roost update undo "+second.ID)
}

func TestUndoAbortsPausedUpdate(t *testing.T) {
	s := updatedSite(t, "11", "w0")
	u, _ := s.Start(t.Context(), store.Actor{}, &api.Update{Release: *s.releases["11"]})
	wantText(t, s.undo("latest", api.UndoRequest{}), "pause it first")
	s.step()
	if _, err := s.Pause(t.Context(), store.Actor{}, u.ID); err != nil {
		t.Fatal(err)
	}
	wantText(t, s.undo("latest", api.UndoRequest{}), "host c1 is changing its release")
	s.run()
	s.undo("latest", api.UndoRequest{})
	wantText(t, s.run(), "[c1 w0]")
	write(t, s.store, func(tx *store.Tx) { wantText(t, store.Updates().Get(tx, u.ID).Reason, "aborted") })
}

func TestUndoPausesOnRefusedRollback(t *testing.T) {
	s := updatedSite(t, "11", "w0")
	changeHosts(t, s.store, func(h *api.Host) {
		h.Software.Phase = api.UpdateRefused
		h.Software.Error = "no"
	}, "w0")
	s.undo("latest", api.UndoRequest{})
	s.step()
	s.wantState(api.Running, "") // the refusal precedes the request
	changeHosts(t, s.store, func(h *api.Host) { h.Software.Rollback = "" }, "w0")
	s.wantState(api.Paused, "host w0 has not rolled back: no; it runs 11")
	s.resume()
	s.step()
	if _, err := s.Abort(t.Context(), store.Actor{}, "latest"); err != nil {
		t.Fatal(err)
	}
	wantText(t, s.run(), "[]")
	s.undo("latest", api.UndoRequest{})
	wantText(t, s.run(), "[w0]")
}

func TestUndoWhileOpenStackIsDown(t *testing.T) {
	s := updatedSite(t, "19")
	changeHosts(t, s.store, func(h *api.Host) {
		h.Availability = api.Starting
		h.Findings = []api.Finding{{Kind: api.GateFinding, Name: "openstack-compute"}}
	}, "c0", "c1", "w0")
	write(t, s.store, func(tx *store.Tx) {
		a := &api.Alarm{ID: "a", State: api.Active}
		a.Kind = "service-group-start-failed"
		a.Entity = "site/service"
		a.Severity = api.Minor
		store.Alarms().Put(tx, a)
	})
	s.undo("latest", api.UndoRequest{AcceptLoss: true})
	for _, name := range []string{"w0", "c1", "c0"} {
		wantText(t, s.run(), "["+name+"]") // the next host waits for cloudGrace
		u := s.step()
		i := slices.IndexFunc(u.Hosts, func(hu api.HostUpdate) bool { return hu.Name == name })
		u.Hosts[i].Progressed = u.Hosts[i].Progressed.Add(-cloudGrace - time.Second)
		write(t, s.store, func(tx *store.Tx) { store.Updates().Put(tx, u) })
	}
	s.wantState(api.Running, "waiting for OpenStack's databases")
}
