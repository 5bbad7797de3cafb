package config

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	someShare  = `"smb": {"server": "nas", "share": "s", "username": "u", "password": "secret"}`
	someBucket = `"s3": {"endpoint": "https://s3.example", "bucket": "one", "accessKey": "k", "password": "secret"}`
	someDir    = `"directory": "/var/lib/roost/control/a"`
)

// townWith returns a site that has the given settings, and its configuration as a client gets it.
func townWith(t *testing.T, settings string) (*town, *spec.SiteConfig) {
	t.Helper()
	o := newTown(t, map[string]*spec.Config{"c": {}})
	shown, err := o.ChangeSite(t.Context(), ann, siteWith(t, settings))
	if err != nil {
		t.Fatal(err)
	}
	return o, shown
}

func TestLossesNeedConfirmation(t *testing.T) {
	const shares = `"backup": {` + someShare + `, "data": {` + someShare + `}}`
	for _, test := range []struct{ have, path, value, removes string }{
		{`"diskEncryption": "required"`, "diskEncryption", "null", "diskEncryption.required"},
		{`"diskEncryption": "off"`, "diskEncryption", "null", ""},
		{`"diskEncryption": "required"`, "diskEncryption", "'off'", "diskEncryption"},
		{`"diskEncryption": "required"`, "diskEncryption", "auto", "diskEncryption.required"},
		{`"diskEncryption": "auto"`, "diskEncryption", "required", ""},
		{`"firewall": {"mode": "enforce"}`, "firewall.mode", "audit", "firewall.enforce"},
		{`"firewall": {"mode": "enforce"}`, "firewall.mode", "'off'", "firewall"},
		{`"firewall": {"mode": "off"}`, "firewall.mode", "audit", ""},
		{`"backup": {` + someShare + `}`, "backup.smb", "null", "backup"},
		{`"backup": {` + someBucket + `}`, "backup.s3", "null", "backup"},
		{`"backup": {` + someDir + `}`, "backup.directory", "null", "backup"},
		{`"backup": {` + someDir + `}`, "backup", "{" + someShare + "}", "backup"},
		{shares, "backup.data.smb", "null", "backup.data"},
		{shares, "backup.directory", "/var/lib/roost/control/x", "backup"},
		{shares, "backup.data.directory", "/var/lib/roost/control/x", "backup.data"},
		{shares, "backup.smb", "{server: nas, share: s, path: q, username: u}", "backup"},
		{shares, "backup.smb", "{server: nas, share: s, username: v, password: other}", ""},
		{shares, "backup.data.keep.daily", "3", ""},
	} {
		o, shown := townWith(t, test.have)
		for _, asFile := range []bool{false, true} {
			want, err := requestFor(shown, input{test.path, test.value}, asFile)
			if err != nil {
				t.Fatalf("%+v: %v", test, err)
			}
			plan, err := o.PlanSite(t.Context(), want)
			if err != nil || strings.Join(plan.Removes, ",") != test.removes {
				t.Fatalf("%+v: the plan is %+v, %v", test, plan, err)
			}
			if text, _ := json.Marshal(plan); strings.Contains(string(text), "later-release") {
				t.Errorf("%+v: the plan shows the placeholder: %s", test, text)
			}
			if test.removes != "" {
				if _, err := o.ChangeSite(t.Context(), ann, want, ConfirmedRemovals("")); !api.Conflict.In(err) {
					t.Fatalf("%+v without confirmation: %v", test, err)
				}
			}
			if asFile {
				next, err := o.ChangeSite(t.Context(), ann, want, ConfirmedRemovals(test.removes))
				if err != nil || next.Revision == shown.Revision {
					t.Errorf("%+v has no effect: %v", test, err)
				}
			}
		}
	}
}

// TestSectionWithoutTarget removes a location whose section has further settings.
func TestSectionWithoutTarget(t *testing.T) {
	o, shown := townWith(t, `"backup": {`+someShare+`, "data": {"at": "23:00", `+someShare+`}}`)
	for path, message := range map[string]string{
		"backup.smb": "backup.data alone", "backup.data.smb": "remove all of backup.data",
	} {
		want, err := requestFor(shown, input{path, "null"}, false)
		if err == nil {
			_, err = o.PlanSite(t.Context(), want)
		}
		if !api.Invalid.In(err) || !strings.Contains(err.Error(), message) {
			t.Errorf("%s: %v", path, err)
		}
	}
	o.update(func(tx *store.Tx) {
		if stored := o.BackupTarget(tx); stored.SMB == nil {
			t.Errorf("the stored target is %+v", stored)
		}
	})
}

func TestPlanTellsRefusal(t *testing.T) {
	o, site := townWith(t, `"firewall": {"mode": "enforce"}`)
	host, err := o.Show(t.Context(), "c")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		role    string
		in      input
		refused bool
	}{
		{"operator", input{"firewall.mode", "audit"}, true},
		{"operator", input{"dns", "[10.0.0.1]"}, false},
		{"admin", input{"firewall.mode", "audit"}, false},
		{"reader", input{"firewall.mode", "audit"}, false},
	} {
		planner := o.PlanningFor(store.Actor{Name: "operator/x", Role: test.role})
		wantSite, _ := requestFor(site, test.in, true)
		ofSite, err := planner.PlanSite(t.Context(), wantSite)
		if err != nil || (ofSite.Refusal != "") != test.refused {
			t.Errorf("%+v for the site: %+v, %v", test, ofSite, err)
		}
		wantHost, _ := requestFor(host, test.in, true)
		ofHost, err := planner.Plan(t.Context(), "c", wantHost)
		if err != nil || (ofHost.Refusal != "") != test.refused {
			t.Errorf("%+v for a host: %+v, %v", test, ofHost, err)
		}
	}
}
