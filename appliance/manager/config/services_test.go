package config

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestOmittedServicesAreKept(t *testing.T) {
	have := &spec.SiteRevision{Config: &spec.SiteConfig{Schema: 1, Services: map[string]spec.Service{"db": {}}}}
	for want, services := range []map[string]spec.Service{{}, nil} {
		sent, _ := json.Marshal(spec.SiteConfig{Schema: 1, Services: services})
		var received spec.SiteConfig
		if err := json.Unmarshal(sent, &received); err != nil {
			t.Fatal(err)
		}
		if got, err := replacingSite(&received)(nil, have); err != nil || len(got.Services) != want {
			t.Errorf("%s: got %+v, %v; want %d groups", sent, got, err, want)
		}
	}
}

func TestPlanWarnsOfServicesThatCannotRun(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {Interfaces: static(1, "10.77.0.2/24")}})
	o.observe("c", func(h *api.Host) { h.Supports = append(h.Supports, api.GroupFeature+"db") })
	for services, want := range map[string]string{
		`"db": {"addresses": ["10.77.0.5/24"]}`: "[]",
		`"db": {"addresses": ["10.99.0.5/24"]}`: "no host is in the subnet",
		`"db": {"hosts": ["d"]}`:                "there is no host d",
		`"db": {"active": 2}`:                   "needs 2 hosts",
		`"bd": {}`:                              "check its name",
	} {
		plan, err := o.PlanSite(t.Context(), siteWith(t, `"services": {`+services+`}`))
		if err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), want) {
			t.Errorf("%s: got %+v, %v; want the warning %q", services, plan, err, want)
		}
	}
}
