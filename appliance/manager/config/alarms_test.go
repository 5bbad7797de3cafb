package config

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestAlarms gives a site and one of its hosts limits of their own.
func TestAlarms(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "w": {}})
	limit := func(value float64) func(*spec.SiteConfig) {
		return func(c *spec.SiteConfig) { c.Alarms = spec.Alarms{"filesystem-full": {Limit: &value}} }
	}
	check := func(what string, host string, full float64, off string) {
		t.Helper()
		alarms := o.has(host).Alarms
		if got := alarms["filesystem-full"].Limit; got == nil || *got != full || alarms["disk-worn"].Off != off {
			t.Errorf("%s: host %s has %+v", what, host, alarms)
		}
	}
	if _, err := o.change(limit(90)); err != nil {
		t.Fatal(err)
	}
	own := clone(o.has("w"))
	own.Alarms["disk-worn"] = spec.AlarmKind{Off: "it is replaced"}
	if _, err := o.Change(t.Context(), ann, "w", own); err != nil {
		t.Fatal(err)
	}
	check("the first limit", "w", 90, "it is replaced")
	if _, err := o.change(limit(92)); err != nil {
		t.Fatal(err)
	}
	check("another limit", "w", 92, "it is replaced")
	check("another limit", "c", 92, "")

	if _, err := o.change(limit(200)); !api.Invalid.In(err) ||
		!strings.Contains(err.Error(), "200 is not a valid limit") {
		t.Errorf("a site with a limit of 200 %%: %v", err)
	}
	own = clone(o.has("w"))
	own.Alarms["disk-wrn"] = spec.AlarmKind{Off: "x"}
	if _, err := o.Change(t.Context(), ann, "w", own); !api.Invalid.In(err) ||
		!strings.Contains(err.Error(), "did you mean disk-worn?") {
		t.Errorf("a host with an unknown alarm: %v", err)
	}
}
