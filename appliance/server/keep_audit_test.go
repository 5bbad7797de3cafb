package server

import (
	"net/http"
	"strings"
	"testing"

	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestKeepAudit sends an unchanged configuration during the firewall's audit.
func TestKeepAudit(t *testing.T) {
	o := newOffice(t)
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		site := &spec.SiteConfig{Shared: spec.Shared{Firewall: &spec.Firewall{Mode: spec.FirewallAudit}}}
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Schema: 1, Revision: 1, Config: site})
		record := map[string]any{"schema": 1, "revision": 1, "audit": map[string]any{"site": true, "revision": 1}}
		store.TableOf[map[string]any](config.MigrationKind).PutAs(tx, "site", &record)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		caller, method, path string
		status               int
		audits               bool
	}{
		{"admin", http.MethodPut, "", http.StatusOK, true},
		{"admin", http.MethodPost, "/plan?keepAudit=true", http.StatusOK, true},
		{"operator", http.MethodPut, "?keepAudit=true", http.StatusForbidden, true},
		{"admin", http.MethodPut, "?keepAudit=true", http.StatusConflict, true},
		{"admin", http.MethodPut, "?keepAudit=true&confirmRemoval=firewall.enforce", http.StatusOK, false},
	} {
		response := o.call(step.caller, step.method, "/v1/site/config"+step.path, `{"firewall": {"mode": "audit"}}`)
		var alarm string
		err := o.store.View(t.Context(), func(tx *store.Tx) error { alarm = config.FirewallAudit(tx); return nil })
		if err != nil || response.Code != step.status || (alarm != "") != step.audits {
			t.Errorf("%+v: %d %s, alarm %q, %v", step, response.Code, response.Body, alarm, err)
		}
	}
}

func TestKeepAuditOfHost(t *testing.T) {
	o := newOffice(t)
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		shared := spec.Shared{Firewall: &spec.Firewall{Mode: spec.FirewallAudit}}
		site := &spec.SiteConfig{Shared: shared}
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Schema: 1, Revision: 1, Config: site})
		store.FirstConfig(tx, "host", &spec.Config{Schema: 1, Hostname: "host", Shared: shared})
		record := map[string]any{"schema": 1, "revision": 1, "audit": map[string]any{"site": true, "revision": 1}}
		store.TableOf[map[string]any](config.MigrationKind).PutAs(tx, "site", &record)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		method, path string
		status       int
		asks         bool
	}{
		{http.MethodPut, "", http.StatusOK, false},
		{http.MethodPost, "/plan?keepAudit=true", http.StatusOK, true},
		{http.MethodPut, "?keepAudit=true", http.StatusConflict, true},
		{http.MethodPut, "?keepAudit=true&confirmRemoval=firewall.enforce", http.StatusOK, false},
		{http.MethodPost, "/plan?keepAudit=true", http.StatusOK, false},
	} {
		response := o.call("admin", step.method, "/v1/hosts/host/config"+step.path, `{"firewall": {"mode": "audit"}}`)
		if response.Code != step.status || strings.Contains(response.Body.String(), "firewall.enforce") != step.asks {
			t.Errorf("%+v: %d %s", step, response.Code, response.Body)
		}
	}
}
