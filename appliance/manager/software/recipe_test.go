package software

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// mixedSite has three controllers and a worker that run edge 1, and a worker g0 that runs gateway 5. c1 is active, and
// new machines install edge 1.
func mixedSite(t *testing.T, change func(*api.Host)) (*Manager, *store.Store) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	write(t, s, func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Current: "edge-1"})
		store.Releases().Put(tx, &store.Release{Digest: "edge-1", Name: "edge", Version: "1"})
		for _, name := range []string{"c0", "c1", "c2", "g0", "w0"} {
			h := &api.Host{ID: name, Name: name, Phase: api.InService, Personality: "worker"}
			h.Availability = api.Available
			h.Software.Running = &api.Release{Digest: "edge-1", Name: "edge", Version: "1"}
			switch name[0] {
			case 'c':
				h.Personality = "controller"
			case 'g':
				h.Software.Running = &api.Release{Digest: "gateway-5", Name: "gateway", Version: "5"}
				change(h)
			}
			h.Software.Running.Declaration = images.Declare(nil)
			store.Hosts().Put(tx, h)
		}
	})
	depot := &memoryDepot{releases: []api.Release{
		{Digest: "edge-2", Name: "edge", Version: "2"},
		{Digest: "gateway-6", Name: "gateway", Version: "6"},
		{Digest: "ceph-3", Name: "ceph", Version: "3", Components: []string{"ceph"}},
	}}
	for i := range depot.releases {
		depot.releases[i].Declaration = images.Declare(nil)
	}
	active := func(context.Context) Controllers { return Controllers{Active: "c1"} }
	return New(Config{Store: s, Depot: depot, Controllers: active}), s
}

func write(t *testing.T, s *store.Store, f func(*store.Tx)) {
	t.Helper()
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

func TestPlanByRecipe(t *testing.T) {
	m, s := mixedSite(t, func(*api.Host) {})
	for _, c := range []struct {
		version images.Version
		only    string
		change  bool
		g0      func(*api.Host)
		want    string
	}{
		{"2", "", false, nil, "w0 c0 c2 c1 without [{g0 g0 gateway}]"},
		{"2", "", true, nil, "g0(changes its recipe from gateway) w0 c0 c2 c1 without []"},
		{"2", "g0", false, nil, "host g0 runs gateway, not the recipe edge (to move hosts to it"},
		{"3", "", false, nil, "no host runs the recipe ceph"},
		{"2", "g0", true, func(h *api.Host) { h.Components = []api.Component{{Name: "ceph"}} },
			"host g0 runs the component ceph, which edge 2 does not have"},
		{"3", "g0", true, nil, "g0(changes its recipe from gateway) without []"},
	} {
		if c.g0 != nil {
			write(t, s, func(tx *store.Tx) {
				h := store.Hosts().Get(tx, "g0")
				c.g0(h)
				store.Hosts().Put(tx, h)
			})
		}
		u, err := m.Start(t.Context(), store.Actor{}, &api.Update{
			Release: api.Release{Version: c.version}, Only: strings.Fields(c.only), ChangeRecipe: c.change,
			DryRun: true,
		})
		got := fmt.Sprint(err)
		if err == nil {
			got = ""
			for _, h := range u.Hosts {
				got += strings.TrimSuffix(h.Name+"("+h.Note+")", "()") + " "
			}
			got += fmt.Sprint("without ", u.LeftOut)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("version %s, only %q, change %v: got %q, want %q", c.version, c.only, c.change, got, c.want)
		}
	}
}

// TestUpdateOfOneRecipe runs updates to their end. Only a host that changes its recipe is allowed to, and new machines
// keep theirs.
func TestUpdateOfOneRecipe(t *testing.T) {
	for _, c := range []struct {
		version images.Version
		change  bool
		changed string
		current images.Digest
	}{{"6", false, "", "edge-1"}, {"2", false, "", "edge-2"}, {"2", true, "g0", "edge-2"}} {
		m, s := mixedSite(t, func(*api.Host) {})
		want := &api.Update{Release: api.Release{Version: c.version}, ChangeRecipe: c.change}
		if _, err := m.Start(t.Context(), store.Actor{}, want); err != nil {
			t.Fatal(err)
		}
		var changed string
		var site *api.Site
		var u *api.Update
		for range 7 {
			if err := m.Ensure(t.Context()); err != nil {
				t.Fatal(err)
			}
			write(t, s, func(tx *store.Tx) {
				site = store.Sites().Get(tx, "site")
				u = store.Updates().Last(tx)
				for _, h := range store.Hosts().List(tx) {
					if h.Software.ChangeRecipe {
						changed += h.Name
					}
					if h.Software.Wanted != nil {
						h.Software.Running = h.Software.Wanted
						store.Hosts().Put(tx, h)
					}
				}
			})
		}
		if u.State != api.Done || !allDone(u) || changed != c.changed || site.Current != c.current {
			t.Errorf("%+v: %s (%s), changed %q, current %s", c, u.State, summary(u), changed, site.Current)
		}
	}
}

func TestAgentChangesRecipeOnlyByOrder(t *testing.T) {
	e := &engine{}
	a := newAgent(t, e, &memory{files: map[string][]byte{}})
	apply(t, a, want("1"))
	order := want("2")
	order.ChangeRecipe = true
	apply(t, a, order)
	if got := e.take(); got != "update edge@sha256:two, change recipe edge@sha256:two" {
		t.Errorf("the engine was asked: %s", got)
	}
}
