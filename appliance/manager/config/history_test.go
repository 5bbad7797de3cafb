package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func (o *town) history(id string) []spec.HostRevision {
	o.t.Helper()
	list, err := o.HostHistory(o.t.Context(), id)
	if err != nil {
		o.t.Fatal(err)
	}
	return list.Items
}

func (o *town) configure(id string, change func(*spec.Config)) {
	o.t.Helper()
	if _, err := o.Change(o.t.Context(), ann, id, o.changed(id, change)); err != nil {
		o.t.Fatal(err)
	}
}

// TestHostHistory undoes a file that removed a host's settings. The site may get its own configuration at any time.
func TestHostHistory(t *testing.T) {
	for _, test := range []struct{ host, revoked string }{
		{"c", "never"}, {"w", "never"}, {"w", "before"}, {"w", "after"},
	} {
		shared := spec.Shared{DNS: servers("10.0.0.1"), AuthorizedKeys: []string{annKey}}
		o := newTown(t, map[string]*spec.Config{"c": {Shared: shared}, "w": {Shared: shared}})
		revoke := func(when string) {
			if when != test.revoked {
				return
			}
			if _, err := o.change(func(c *spec.SiteConfig) { c.AuthorizedKeys = nil }); err != nil {
				t.Fatal(err)
			}
		}
		revoke("before")
		o.configure(test.host, func(c *spec.Config) {
			c.Proxy = &spec.Proxy{URL: "http://proxy.example:3128", Username: "u", Password: "Winter"}
		})
		good := o.has(test.host).Revision
		o.configure(test.host, func(c *spec.Config) {
			c.DNS = nil
			c.Proxy = nil
			c.NTP = servers("10.0.0.7")
		})
		revoke("after")

		const summary = "changed ntp, removed dns proxy"
		if list := o.history(test.host); len(list) != 3 || list[0].Changes != summary || list[1].Revision != good {
			t.Fatalf("%v: the history is %+v", test, list)
		}
		shown, err := o.ShowRevision(t.Context(), test.host, good)
		if err != nil || shown.Proxy.Username != "u" || shown.Proxy.Password != "" || len(shown.DNS) != 1 {
			t.Errorf("%v: the revision is %+v, %v", test, shown, err)
		}
		if _, err := o.RestoreHost(t.Context(), ann, test.host, good, false); err != nil {
			t.Fatal(err)
		}
		if c := o.has(test.host); c.Proxy == nil || c.Proxy.Password != "Winter" || len(c.DNS) != 1 || c.NTP != nil ||
			(len(c.AuthorizedKeys) == 1) != (test.revoked == "never") {
			t.Errorf("%v: restored %v", test, toDocument(c))
		}
		o.update(func(tx *store.Tx) {
			if !slices.ContainsFunc(store.Records().List(tx), func(r *api.Record) bool {
				return r.Detail == "name "+test.host+", "+summary
			}) {
				t.Errorf("%v: the audit log does not name the fields", test)
			}
		})
	}
}

func TestHostHistoryIsBounded(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "w": {}})
	first := o.has("w").Revision
	for i := range keptHostRevisions {
		o.configure("w", func(c *spec.Config) { c.NTP = servers(fmt.Sprint("10.0.0.", i+1)) })
	}
	if _, err := o.RestoreHost(t.Context(), ann, "w", first, false); !api.NotFound.In(err) ||
		len(o.history("w")) != keptHostRevisions {
		t.Errorf("%d revisions remain; restoring the first: %v", len(o.history("w")), err)
	}
	for _, letter := range []string{"a", "b", "c"} {
		o.configure("w", func(c *spec.Config) { c.Sysctl = map[string]string{"vm.x": strings.Repeat(letter, 100<<10)} })
	}
	if n := len(o.history("w")); n != 2 {
		t.Errorf("%d large revisions remain", n)
	}
	o.update(func(tx *store.Tx) { store.Forget(tx, "w") })
	if err := o.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.update(func(tx *store.Tx) {
		if ids := store.HostHistories().IDs(tx); len(ids) > 0 {
			t.Errorf("the histories of %q remain", ids)
		}
	})
}
