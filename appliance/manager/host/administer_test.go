package host

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// modern sends the report of a healthy host of the watchtower; change completes the report.
func (w *watchtower) modern(id string, change func(*api.Report)) *api.Orders {
	w.t.Helper()
	r := &api.Report{
		Schema: 1, Phase: api.InService,
		HostReport: api.HostReport{Healthy: true, BootID: "b1", Origin: "disk", Stop: &api.RestartImpact{}},
	}
	if change != nil {
		change(r)
	}
	orders, err := w.Report(w.t.Context(), id, r)
	if err != nil {
		w.t.Fatal(err)
	}
	return orders
}

// TestLockFollowsTheLoads has a host locked, forced, and taken back at each point.
func TestLockFollowsTheLoads(t *testing.T) {
	w := newWatchtower(t, 1)
	ann := store.Actor{Name: "ann"}
	lock := func(force bool) *api.Host {
		t.Helper()
		answer, err := w.Lock(t.Context(), ann, "h000", &api.AdminRequest{Force: force})
		if err != nil {
			t.Fatal(err)
		}
		return answer.Host
	}
	w.modern("h000", nil)
	first := lock(false)
	if first.Administrative != api.Unlocked || first.Lock == nil || lock(false).Lock.ID != first.Lock.ID {
		t.Errorf("a lock is not one operation: %+v", first.Lock)
	}
	leaving := func(left ...string) func(*api.Report) {
		return func(r *api.Report) {
			r.Locked = first.Lock.ID
			r.Left = left
		}
	}
	if orders := w.modern("h000", leaving("pod a/web is ending")); orders.Lock == nil ||
		orders.Lock.ID != first.Lock.ID {
		t.Errorf("the host is told %+v", orders.Lock)
	}
	h := w.host("h000")
	if h.Administrative != api.Unlocked || h.Availability != api.Available ||
		!strings.Contains(h.Reason, "pod a/web is ending") {
		t.Errorf("while a pod is left: %s %s %q", h.Administrative, h.Availability, h.Reason)
	}
	w.modern("h000", leaving())
	h = w.host("h000")
	if h.Administrative != api.Locked || h.Reason != "locked by ann" {
		t.Errorf("once all have left: %s %q", h.Administrative, h.Reason)
	}
	// it has just restarted, and has not looked at its loads yet
	w.modern("h000", func(r *api.Report) { r.BootID = "b2" })
	h = w.host("h000")
	if h.Administrative != api.Locked {
		t.Error("a restart unlocks the host")
	}
	if answer, err := w.Unlock(t.Context(), ann, "h000", &api.AdminRequest{}); err != nil ||
		answer.Host.Administrative != api.Unlocked || answer.Host.Lock != nil {
		t.Errorf("unlock: %+v, %v", answer, err)
	}
	late := func(r *api.Report) {
		r.BootID = "b2"
		r.Locked = first.Lock.ID
	}
	if orders := w.modern("h000", late); orders.Lock != nil || w.host("h000").Administrative != api.Unlocked {
		t.Error("a late report locks the host again")
	}
	h = lock(true)
	if h.Administrative != api.Locked {
		t.Error("a forced lock waits")
	}
}

// TestShutDownIsNoFault has a host switched off on request, and on again.
func TestShutDownIsNoFault(t *testing.T) {
	w := newWatchtower(t, 1)
	ann := store.Actor{Name: "ann"}
	w.modern("h000", nil)
	answer, err := w.Shutdown(t.Context(), ann, "h000", &api.AdminRequest{})
	if err != nil {
		t.Fatal(err)
	}
	orders := w.modern("h000", nil)
	if orders.Restart != nil || orders.Shutdown == nil || orders.Shutdown.ID != answer.Host.Restart.ID {
		t.Errorf("the host is told %+v and %+v", orders.Restart, orders.Shutdown)
	}
	w.pass(time.Minute)
	w.ensure()
	if h := w.host("h000"); h.Availability != api.Offline || h.Reason != "shut down by ann" {
		t.Errorf("%s: %s", h.Availability, h.Reason)
	}
	if _, err := w.Restart(t.Context(), ann, "h000", &api.Restart{}, false); err == nil ||
		!strings.Contains(err.Error(), "roost host power h000 on") {
		t.Errorf("restart of a host that is off: %v", err)
	}
	w.modern("h000", func(r *api.Report) {
		r.BootID = "b2"
		r.Restarted = orders.Shutdown.ID
	})
	if h := w.host("h000"); h.Availability != api.Available || h.Restart != nil || h.Reason != "" {
		t.Errorf("switched on again: %s %+v %q", h.Availability, h.Restart, h.Reason)
	}
}

func TestBlockers(t *testing.T) {
	site := func(n int, change func(*api.Host)) []*api.Host {
		var list []*api.Host
		for i := range n {
			h := joined()
			h.ID = string(rune('a' + i))
			h.Personality = "all-in-one"
			h.Components = []api.Component{{Name: "kubernetes"}}
			h.Stop = &api.RestartImpact{Workloads: []string{"3 pods"}}
			list = append(list, h)
		}
		change(list[0])
		return list
	}
	const (
		alone = "no other host can run its workloads meanwhile: 3 pods"
		sole  = "it is the site's only controller; nothing can be changed until it is powered on"
		only  = "it is the only voter among the site's controllers; nothing can be changed until it is powered on"
		data  = "all data in Ceph would be unavailable until it is back"
	)
	none := func(*api.Host) {}
	for name, test := range map[string]struct {
		hosts          int
		change         func(*api.Host)
		lock, shutdown string
		votes          []api.State // of the site's controllers; nil: it always had one
	}{
		"one of three":       {3, none, "", "", nil},
		"the only one":       {1, none, alone, sole + "; " + alone, nil},
		"one of two":         {2, none, "", "the site would lose its quorum: only 1 of 2 voters would be left", nil},
		"one that follows":   {2, none, "", "", []api.State{api.Learner, api.Voter}},
		"followed by one":    {2, none, "", only, []api.State{api.Voter, api.Learner}},
		"one of three votes": {4, none, "", "", []api.State{api.Voter, api.Voter, api.Voter, api.Learner}},
		"without loads":      {3, func(h *api.Host) { h.Stop = nil }, "", "", nil},
		"with the only data": {3, func(h *api.Host) {
			h.Stop = &api.RestartImpact{Unreachable: []string{"all data in Ceph"}}
		}, "", data, nil},
		"during its update": {3, func(h *api.Host) { h.Software.Phase = "written" },
			"its update is in progress (written)", "its update is in progress (written)", nil},
		"offline": {3, func(h *api.Host) {
			h.Availability = api.Offline
			h.Reason = "no report"
		}, "", "it is offline: no report", nil},
		"waiting for approval": {3, func(h *api.Host) { h.Phase = api.Discovered },
			"it is discovered, not in service", "it is discovered, not in service", nil},
	} {
		hosts := site(test.hosts, test.change)
		around := siteState{hosts: hosts}
		for i, state := range test.votes {
			around.votes = append(around.votes, &api.Member{Host: hosts[i].ID, State: state})
		}
		if got := api.Reasons(precheckLock(hosts[0], around)); got != test.lock {
			t.Errorf("%s: lock: %s", name, got)
		}
		if got := api.Reasons(precheckShutdown(hosts[0], around)); got != test.shutdown {
			t.Errorf("%s: shutdown: %s", name, got)
		}
	}
	soft := []api.Blocker{{Reason: "x"}}
	firm := []api.Blocker{{Reason: "x"}, {Reason: "y", Final: true}}
	if api.Refusal("lock", "h", soft, true) != nil || api.Refusal("lock", "h", soft, false) == nil ||
		api.Refusal("lock", "h", firm, true) == nil {
		t.Error("--force overrides what can be overridden, and nothing else")
	}
}
