package config

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestLaterSettingsSurviveRollback changes a store that a later release has written, in each way.
func TestLaterSettingsSurviveRollback(t *testing.T) {
	own := &spec.Config{}
	if err := json.Unmarshal([]byte(`{"later": "own", "kubernetes": {"later": "shared"}}`), own); err != nil {
		t.Fatal(err)
	}
	o := newTown(t, map[string]*spec.Config{"c": own})
	var first int64
	o.update(func(tx *store.Tx) {
		first = tx.Revision() + 1
		site := siteWith(t, `"schema": 1, "laterForSite": "secret", "kubernetes": {"later": "shared"}`)
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Schema: 1, Revision: first, Config: site})
	})
	check := func(step string, err error) {
		t.Helper()
		var site []byte
		o.update(func(tx *store.Tx) { site, _ = json.Marshal(o.Site(tx).Config) })
		host, _ := json.Marshal(o.has("c"))
		if err != nil || !strings.Contains(string(site), `"later":"shared"`) ||
			!strings.Contains(string(site), "secret") || strings.Contains(string(host), "secret") ||
			!strings.Contains(string(host), `"later":"shared"`) || !strings.Contains(string(host), `"later":"own"`) {
			t.Fatalf("after %s (%v), the site has %s, and the host %s", step, err, site, host)
		}
	}
	check("the start", o.Ensure(t.Context()))
	_, err := o.change(func(c *spec.SiteConfig) { c.DNS = servers("10.0.0.1") })
	check("a change of the site", err)
	host, _ := o.Show(t.Context(), "c")
	if text, _ := json.Marshal(host); strings.Contains(string(text), "later") {
		t.Errorf("readers get %s", text)
	}
	host.NTP = servers("a.example")
	_, err = o.Change(t.Context(), operator, "c", host)
	check("a change of the host", err)
	_, err = o.Follow(t.Context(), ann, "c", servers("all"))
	check("following the site", err)
	_, err = o.Restore(t.Context(), ann, first)
	check("a restore", err)
}

func TestHostCommitsLaterSettings(t *testing.T) {
	const text = `{"schema": 1, "hostname": "a", "later": 1, "trial": true, "refused": 7, "held": {"later": 2}}`
	var record committed
	if err := json.Unmarshal([]byte(text), &record); err != nil || !record.Trial || record.Refused != 7 {
		t.Fatalf("got %+v, %v", record, err)
	}
	record.Trial = false
	got, err := json.Marshal(&record)
	const want = `{"hostname":"a","later":1,"schema":1,"refused":7,"held":{"hostname":"","later":2,"schema":0}}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
}
