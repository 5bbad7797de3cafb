package console

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestUPS(t *testing.T) {
	h := healthy()
	h.answers["GET /v1/site/status"] = &api.SiteStatus{
		UPS: &api.UPSStatus{Source: api.OnBattery, ChargePercent: new(80), Model: "<b>Smart", Host: "controller-0"},
	}
	page := ask(h, "/controllers").Body.String()
	if !strings.Contains(page, "On battery, 80 % charged.") || !strings.Contains(page, "&lt;b&gt;Smart") {
		t.Errorf("the page is %s", page)
	}
}
