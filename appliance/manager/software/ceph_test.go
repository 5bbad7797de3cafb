package software

import (
	"context"
	"errors"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// cephSite is a cloudSite whose controllers have the monitors.
func cephSite(t *testing.T) (*Manager, *store.Store, map[images.Version]*api.Release) {
	m, s, releases := cloudSite(t)
	m.config.Controllers = nil
	placeCeph(t, s, api.CephVersion{})
	return m, s, releases
}

func placeCeph(t *testing.T, s *store.Store, version api.CephVersion) {
	write(t, s, func(tx *store.Tx) {
		role := api.Instances{{Host: "c0"}, {Host: "c1"}}
		store.Placements().Put(tx, &api.Placement{Schema: 1, Monitors: role, Managers: role, Ceph: version})
	})
}

// runUpdate lets the hosts follow the current update until it is done. While a host holds Ceph, the others have lost
// their quorum: they are unhealthy, and restart only if the update accepts an outage.
func runUpdate(t *testing.T, m *Manager, s *store.Store) {
	t.Helper()
	var u *api.Update
	for range 20 {
		if err := errors.Join(m.Ensure(t.Context()), m.recordSeries(t.Context())); err != nil {
			t.Fatal(err)
		}
		write(t, s, func(tx *store.Tx) {
			u = store.Updates().Last(tx)
			p := store.Placement(tx)
			stopped := false
			hosts := store.Hosts().List(tx)
			for _, h := range hosts {
				switch w := &h.Software; {
				case isBlocked(h) && !w.Disrupt:
				case w.Wanted != nil && w.Attempted != w.Attempt:
					w.Attempted = w.Attempt
					w.Phase = api.UpdateCommitted
					w.Fallback = w.Running
					w.Running = w.Wanted
				case w.Rollback != "":
					w.Rollback = ""
					w.Phase = api.UpdateRolledBack
					w.Running = w.Fallback
					w.Fallback = nil
				}
				stopped = stopped || p.HoldsCeph(h)
			}
			for _, h := range hosts {
				h.Availability = api.Available
				h.Stop = nil
				h.Findings = nil
				if stopped && !p.HoldsCeph(h) {
					h.Availability = api.Degraded
					h.Stop = &api.RestartImpact{Blockers: []string{"no quorum"}}
					h.Findings = []api.Finding{{Kind: api.GateFinding, Name: "ceph"}}
				}
				store.Hosts().Put(tx, h)
			}
			alarm := &api.Alarm{ID: "1", State: api.Cleared}
			alarm.Kind = "ceph-silent"
			alarm.Entity = "ceph"
			alarm.Severity = api.Critical
			if stopped {
				alarm.State = api.Active
			}
			store.Alarms().Put(tx, alarm)
		})
		if u.State == api.Done && allDone(u) {
			return
		}
	}
	t.Fatalf("the update is %s: %s: %+v", u.State, u.Reason, u.Hosts)
}

func startCephUpgrade(t *testing.T, m *Manager, s *store.Store) {
	t.Helper()
	want := &api.Update{Release: api.Release{Version: "15"}, NoWayBack: true}
	if _, err := m.Start(t.Context(), store.Actor{}, want); err != nil {
		t.Fatal(err)
	}
	runUpdate(t, m, s)
}

func TestNewMajorOfCephIsAnnounced(t *testing.T) {
	m, s, releases := cephSite(t)
	for _, want := range []string{"[c0 c1] [the new major version of Ceph is a step without return",
		"unavailable from the restart of the first host", "start the update again after roost update finish"} {
		wantText(t, planOf(t, m, "15"), want)
	}
	wantText(t, planOf(t, m, "15", "w0"), "then run roost update finish")
	want := &api.Update{Release: api.Release{Version: "15"}}
	_, err := m.Start(t.Context(), store.Actor{}, want)
	wantText(t, err, "--no-way-back")
	want.NoWayBack = true
	want.Canary = 1
	_, err = m.Start(t.Context(), store.Actor{}, want)
	wantText(t, err, "a canary cannot test")
	m.config.Backup = func(context.Context) error { return errors.New("the disk is full") }
	_, err = m.Start(t.Context(), store.Actor{}, want)
	wantText(t, err, "cannot back up the site first: the disk is full")
	changeHosts(t, s, func(h *api.Host) { h.Software.Running = releases["9"] }, "w0") // its Ceph has no upgrade
	wantText(t, planOf(t, m, "15"), "the release on host w0 cannot take part")
}

func TestUndoBeforeConfirmationOfCeph(t *testing.T) {
	m, s, _ := cephSite(t)
	startCephUpgrade(t, m, s)
	wantText(t, planOf(t, m, "15"), "has not been confirmed")
	if _, err := m.Undo(t.Context(), store.Actor{}, "latest", &api.UndoRequest{}); err != nil {
		t.Fatal(err)
	}
	runUpdate(t, m, s)
	wantText(t, planOf(t, m, "11"), "[w0 c0 c1] []")
}

func TestNoRollbackAfterConfirmationOfCeph(t *testing.T) {
	m, s, _ := cephSite(t)
	startCephUpgrade(t, m, s)
	placeCeph(t, s, api.CephVersion{Series: "20", Stage: api.CephMonitors})
	const refusal = "ceph 18 cannot go back from 20"
	_, err := m.Rollback(t.Context(), store.Actor{}, "c1", true)
	wantText(t, err, refusal)
	_, err = m.Undo(t.Context(), store.Actor{}, "latest", &api.UndoRequest{})
	wantText(t, err, refusal)
	wantText(t, planOf(t, m, "11", "w0"), refusal)
	wantText(t, planOf(t, m, "15"), "Ceph is still upgrading its monitors")
	placeCeph(t, s, api.CephVersion{Series: "20", Stage: api.CephOSDs})
	wantText(t, planOf(t, m, "15"), "[c0 c1 w0] [Ceph 20 converts a host's OSDs after its commit")
}

// TestHostKeepsFallbackUntilConfirmation checks the rule by which a host also removes its fallback release.
func TestHostKeepsFallbackUntilConfirmation(t *testing.T) {
	placement := &api.Placement{}
	old := releaseWith("1", "ceph=18.2.7").Declaration
	accepts := func(own *images.Declaration) error {
		return Accept(own, func() []api.Component { return []api.Component{{Name: "ceph"}} },
			func() *api.Placement { return placement })(old, true)
	}
	next := releaseWith("2", "ceph=20.2.4").Declaration
	before := accepts(next)
	placement.Ceph.Series = "20"
	if err := errors.Join(before, accepts(old)); err != nil {
		t.Error(err)
	}
	wantText(t, accepts(next), "ceph 18 cannot go back from 20")
}

func TestUpdateWhileCephIsOff(t *testing.T) {
	m, s, _ := cephSite(t)
	if err := m.recordSeries(t.Context()); err != nil {
		t.Fatal(err)
	}
	changeHosts(t, s, func(h *api.Host) { h.Components = nil }, "c0", "c1", "w0")
	u, err := m.Start(t.Context(), store.Actor{}, &api.Update{Release: api.Release{Version: "15"}})
	if err != nil || u.UpgradesCeph {
		t.Errorf("got %+v, %v", u, err)
	}
}

// TestWitnessFollowsNewMajorOfCeph updates a witness of its own recipe after the servers, while Ceph is stopped.
func TestWitnessFollowsNewMajorOfCeph(t *testing.T) {
	m, s, _ := cephSite(t)
	own := func(version images.Version, ceph string) *api.Release {
		r := releaseWith(version, "ceph="+ceph, "witness=")
		r.Name = "witness"
		r.Components = []string{"ceph"}
		return r
	}
	depot := m.config.Depot.(lookupDepot)
	depot.releases = append(depot.releases, *own("21", "18.2.8"), *own("22", "20.2.0"))
	changeHosts(t, s, func(h *api.Host) {
		h.Personality = "witness"
		h.Software.Running = own("20", "18.2.7")
		h.Components = []api.Component{{Name: "ceph"}}
	}, "w0")
	write(t, s, func(tx *store.Tx) {
		p := store.Placement(tx).Clone()
		p.Monitors = append(p.Monitors, api.Instance{Host: "w0"})
		store.Placements().Put(tx, p)
	})
	wantText(t, planOf(t, m, "21"), "[w0] []")
	wantText(t, planOf(t, m, "22"), "must change its ceph from 18 to 20 before host w0")
	want := &api.Update{Release: api.Release{Version: "21"}, ChangeRecipe: true}
	_, err := m.Start(t.Context(), store.Actor{}, want)
	wantText(t, err, "only for the personality witness")

	startCephUpgrade(t, m, s)
	want = &api.Update{Release: api.Release{Version: "22"}, NoWayBack: true}
	if _, err := m.Start(t.Context(), store.Actor{}, want); err != nil {
		t.Fatal(err)
	}
	runUpdate(t, m, s)
}
