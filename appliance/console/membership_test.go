package console

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/api"
)

// joinFleet makes the site a member with an order. With faults, its link is down, it has drifted, and a further order
// has failed.
func (h *harbour) joinFleet(faults bool) {
	encode := func(v any) []byte { text, _ := json.Marshal(v); return text }
	document := func(v any) *api.SignedDocument { return &api.SignedDocument{Document: encode(v)} }
	m := &api.FleetMembership{Allow: []string{api.AllowUpdate, api.AllowConfigure}, Connected: !faults, Rate: "2Mbit"}
	m.Documents = api.FleetDocuments{
		Charter:   document(api.Charter{Name: "ports", URLs: []string{"https://hub.example.org:8443"}}),
		Admission: document(api.Admission{Name: "harbour-1", Group: "north"}),
		Order:     document(api.SiteOrder{Config: []byte(`{"updates": null, "ntp": ["time.example.org"]}`)}),
	}
	report := api.FleetReport{Configure: &api.TaskStatus{State: api.TaskDone}}
	if faults {
		m.Problem = "the proxy responds with <b>403</b>"
		report.Drift = []string{"ntp"}
		report.Configure = &api.TaskStatus{State: api.TaskFailed, Reason: "the hub was unreachable with it"}
	}
	h.answers["GET "+membershipCall] = m
	h.answers["GET "+membershipCall+"/report"] = &api.SignedReport{Report: encode(report), Documents: m.Documents}
}

func TestMembership(t *testing.T) {
	h := healthy()
	if strings.Contains(ask(h, "/").Body.String(), `href="/hub"`) || ask(h, "/hub").Code != 404 {
		t.Error("a site outside any fleet has the page")
	}
	h.joinFleet(false)
	contains(t, ask(h, "/").Body.String(), `href="/hub"`)
	page := ask(h, "/hub").Body.String()
	contains(t, page, "is connected", "every 1 min", "ports", "https://hub.example.org:8443", "harbour-1 in north",
		"2Mbit", "no drift", "The order sets: ntp, updates.")
	if strings.Count(page, "not allowed") != 3 || strings.Contains(page, "newest order") {
		t.Error(page)
	}
	h.joinFleet(true)
	contains(t, ask(h, "/hub").Body.String(), "link to the hub is down", "responds with &lt;b&gt;403",
		"drifted from it: ntp", "has failed: the hub was unreachable")
	h.answers["GET "+membershipCall].(*api.FleetMembership).Offline = true
	h.answers["GET "+membershipCall+"/report"] = &api.SignedReport{Report: []byte("{}")}
	contains(t, ask(h, "/hub").Body.String(), "has no link", "applied no order")
	h.answers["GET "+membershipCall] = &api.Problem{Kind: api.Misdirected, Controller: "https://10.77.0.3:7443"}
	contains(t, ask(h, "/hub").Body.String(), `href="https://10.77.0.3:7443/hub"`)
}
