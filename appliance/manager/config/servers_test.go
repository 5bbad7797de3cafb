package config

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestForbiddenServers(t *testing.T) {
	const stored = `"schema": 1, "syslog": {"server": "127.0.0.1"}`
	o := newTown(t, map[string]*spec.Config{"c": hostWithText(t, "{"+stored+"}")})
	admin := store.Actor{Name: "ann", Role: "admin"}
	if _, err := o.ChangeSite(t.Context(), admin, siteWith(t, stored+`, "dns": ["10.0.0.1"]`)); err != nil {
		t.Errorf("a stored server blocks another change: %v", err)
	}
	const changed = `"schema": 1, "syslog": {"server": "127.0.0.2"}`
	_, planErr := o.PlanSite(t.Context(), siteWith(t, changed))
	_, siteErr := o.ChangeSite(t.Context(), admin, siteWith(t, changed))
	_, hostErr := o.Change(t.Context(), admin, "c", hostWithText(t, "{"+changed+"}"))
	for n, err := range []error{planErr, siteErr, hostErr} {
		if !api.Invalid.In(err) || !strings.Contains(err.Error(), "127.0.0.2 (syslog)") {
			t.Errorf("request %d: got %v", n, err)
		}
	}
}
