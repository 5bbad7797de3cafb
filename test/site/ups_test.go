package site

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/linux"
)

// TestUPS configures a UPS, and shows the state that the controller's daemon has read.
func TestUPS(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	shows := func(command, want string, succeeds bool) {
		t.Helper()
		out, ok := s.roost(strings.Fields(command)...)
		if ok != succeeds || !strings.Contains(out, want) || strings.Contains(out, "Winter") {
			t.Errorf("roost %s: succeeded %v\n%s\nwant %q", command, ok, out, want)
		}
	}
	community := filepath.Join(s.dir, "community")
	if err := os.WriteFile(community, []byte("Winter\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const card = "site config set ups.driver=snmp-ups ups.port=192.0.2.5"
	shows(card, "want ups.password", false)
	shows(card+" --from-file ups.password="+community, "is now", true)
	shows("site config set ups.reserve=10m", "is now", true)
	shows("site config", "snmp-ups", true)
	shows("host config set worker-0 ups.reserve=20m", "ups belongs to the site", false)
	shows("site status", "UPS: no contact", true)

	reading := api.UPSStatus{Source: api.OnBattery, ChargePercent: new(80), RuntimeSeconds: new(1200)}
	publish := func() { // a view expires
		view, err := json.Marshal(map[string]any{"site": reading})
		if err == nil {
			err = linux.Replace(filepath.Join(s.controller.dir, "control/run/roost/ups/view.json"), view, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	publish()
	shows("site status", "UPS: on battery, 80 % charged, runtime 20m0s.", true)
	publish()
	shows("site metrics", "roost_ups_charge_ratio 0.8\n", true)

	s.succeeds("site config unset ups", "is now")
	if out, _ := s.roost("site", "status"); strings.Contains(out, "UPS:") {
		t.Errorf("without the setting the status is %s", out)
	}
}
