package control

import (
	"context"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/software"
	"roost/appliance/store"
	"roost/images"
)

// shelf is a depot with one release.
type shelf struct{ release api.Release }

func (s shelf) Release(_ context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	if digest != s.release.Digest {
		return nil, nil, api.NotFound.Errorf("there is no release %s", digest)
	}
	return &s.release, nil, nil
}

func (s shelf) Releases(context.Context) ([]api.Release, error) { return []api.Release{s.release}, nil }

// storage is a site whose hosts store data in Ceph, with its managers of alarms and updates.
type storage struct {
	t       *testing.T
	store   *store.Store
	faults  *fault.Manager
	updates *software.Manager
}

func newStorage(t *testing.T) *storage {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	depot := shelf{api.Release{
		Digest: "sha256:new", Name: "edge", Version: "2", Architecture: "amd64", Declaration: images.Declare(nil),
	}}
	o := &storage{t, s, fault.New(fault.Config{Store: s}), software.New(software.Config{Store: s, Depot: depot})}
	o.change(func(tx *store.Tx) {
		for _, name := range []string{"c0", "w1", "w2"} {
			h := &api.Host{
				Schema: 1, ID: name, Name: name, Phase: api.InService, Personality: "worker",
				HostStatus: api.HostStatus{Availability: api.Available},
			}
			if name == "c0" {
				h.Personality = "controller"
			}
			h.Components = []api.Component{{Name: "ceph", State: api.Ready}}
			h.Software.Running = &api.Release{
				Digest: "sha256:old", Name: "edge", Version: "1", Declaration: images.Declare(nil),
			}
			store.Hosts().Put(tx, h)
		}
	})
	return o
}

func (o *storage) change(f func(tx *store.Tx)) {
	o.t.Helper()
	if _, err := o.store.Update(o.t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		o.t.Fatal(err)
	}
}

// says has the controller's Ceph report what is wrong with it, and the managers act on it. It returns the update.
func (o *storage) says(wrong ...api.Condition) (u *api.Update) {
	o.t.Helper()
	o.change(func(tx *store.Tx) { tx.Reconcile("ceph", "ceph", wrong) })
	for _, ensure := range []func(context.Context) error{
		o.faults.Ensure, o.faults.Advance, o.updates.Ensure, o.updates.Ensure,
	} {
		if err := ensure(o.t.Context()); err != nil {
			o.t.Fatal(err)
		}
	}
	o.change(func(tx *store.Tx) { u = store.Updates().Last(tx) })
	return u
}

// restarts has a host run the release that it was told to.
func (o *storage) restarts(name string) {
	o.change(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, name)
		if h.Software.Wanted == nil {
			o.t.Fatalf("host %s was not told to update", name)
		}
		h.Software.Attempted = h.Software.Attempt
		h.Software.Running = h.Software.Wanted
		h.Software.Phase = "committed"
		store.Hosts().Put(tx, h)
	})
}

func states(u *api.Update) string {
	var out []string
	for _, h := range u.Hosts {
		out = append(out, h.Name+" "+h.State)
	}
	return strings.Join(out, ", ")
}

// TestUpdateWaitsForStorage updates hosts whose restarts leave the site's storage with fewer copies.
func TestUpdateWaitsForStorage(t *testing.T) {
	o := newStorage(t)
	ann := store.Actor{Name: "operator/ann"}
	damaged := api.Condition{
		Kind: "ceph-damaged", Entity: "ceph", Severity: api.Major, Text: "2 placement groups are damaged",
		Next: "ceph health detail",
	}
	missing := api.Condition{
		Kind: "ceph-copies-missing", Entity: "ceph", Severity: api.Major, Text: "12 % of the data lacks a copy",
	}
	o.says(damaged)

	// Before it starts, a person learns what it will meet, and nothing changes.
	want := &api.Update{Release: api.Release{Version: "2"}, DryRun: true}
	plan, err := o.updates.Start(t.Context(), ann, want)
	if err != nil || len(plan.Hosts) != 3 || !strings.Contains(plan.Hosts[0].Note, "ceph-damaged") ||
		o.says(damaged) != nil {
		t.Fatalf("the dry run says %+v, %v", plan, err)
	}
	want.DryRun = false
	if _, err := o.updates.Start(t.Context(), ann, want); err != nil {
		t.Fatal(err)
	}
	reason := "held back by ceph-damaged on ceph: 2 placement groups are damaged; see ceph health detail, " +
		"or continue with roost update resume --despite ceph-damaged"
	if u := o.says(damaged); u.Reason != reason || states(u) != "w1 waiting, w2 waiting, c0 waiting" {
		t.Fatalf("%s: %s", states(u), u.Reason)
	}

	// Somebody decides to go on.
	if _, err := o.updates.Continue(
		t.Context(), ann, "latest", &api.AlarmOverride{Kinds: []string{"ceph-damage"}},
	); !api.Invalid.In(err) {
		t.Errorf("an alarm that does not exist is overridden: %v", err)
	}
	if _, err := o.updates.Continue(
		t.Context(), ann, "latest", &api.AlarmOverride{Kinds: []string{"ceph-damaged"}},
	); err != nil {
		t.Fatal(err)
	}
	if u := o.says(damaged); u.Reason != "" || states(u) != "w1 running, w2 waiting, c0 waiting" {
		t.Fatalf("%s: %s", states(u), u.Reason)
	}

	// Each restart leaves Ceph with fewer copies for a while. The next host begins once they are there again.
	for _, step := range []struct{ host, while, then string }{
		{"w1", "w1 done, w2 waiting, c0 waiting", "w1 done, w2 running, c0 waiting"},
		{"w2", "w1 done, w2 done, c0 waiting", "w1 done, w2 done, c0 running"},
	} {
		o.restarts(step.host)
		if u := o.says(damaged, missing); states(u) != step.while ||
			!strings.Contains(u.Reason, "ceph-copies-missing") {
			t.Errorf("%s: %s", states(u), u.Reason)
		}
		if u := o.says(damaged); states(u) != step.then {
			t.Errorf("%s: %s", states(u), u.Reason)
		}
	}
	o.restarts("c0")
	if u := o.says(damaged, missing); u.State != api.Done || u.Reason != "" {
		t.Errorf("the update is %s: %s", u.State, u.Reason)
	}
	o.change(func(tx *store.Tx) {
		for _, r := range store.Records().List(tx) {
			if r.Action == "continue update despite ceph-damaged" && r.Actor == ann.Name {
				return
			}
		}
		t.Error("the audit record does not say who went on despite the alarm")
	})
}
