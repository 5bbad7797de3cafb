package host

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestPeers: a host looks for those next to it that are up, and for none that somebody is about to restart.
func TestPeers(t *testing.T) {
	w := newWatchtower(t, 6)
	_, err := w.store.Update(t.Context(), func(tx *store.Tx) error {
		for _, h := range store.Hosts().List(tx) {
			address := "10.0.0." + h.ID[3:]
			config := &spec.Config{
				Hostname: h.Name, Interfaces: []spec.Interface{{Addresses: []string{address + "/24"}}},
			}
			switch h.ID {
			case "h000":
				h.Restart = &api.Restart{}
			case "h003":
				config.Interfaces = nil
			case "h005":
				h.Availability = api.Offline
			}
			store.Configs().PutAs(tx, h.ID, config)
			store.Hosts().Put(tx, h)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.store.Update(t.Context(), func(tx *store.Tx) error {
		for _, h := range store.Hosts().List(tx) { // each uses its newest configuration
			h.Config = store.Configs().Get(tx, h.ID).Revision
			store.Hosts().Put(tx, h)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	look := func(wants map[string]string) {
		t.Helper()
		for id, want := range wants {
			orders, err := w.Report(t.Context(), id, &api.Report{
				Schema: 1, Phase: api.InService,
				HostReport:   api.HostReport{Healthy: true, BootID: "b1", Origin: "disk"},
				ConfigStatus: api.ConfigStatus{Config: w.host(id).Config},
			})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, p := range orders.Peers {
				got = append(got, p.Addresses...)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s looks for %q, want %q", id, got, want)
			}
		}
	}
	look(map[string]string{"h004": "10.0.0.1 10.0.0.2", "h001": "10.0.0.2 10.0.0.4"})
	if _, err = w.store.Update(t.Context(), func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, "h002")
		h.Administrative = api.Locked
		store.Hosts().Put(tx, h)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	look(map[string]string{"h001": "10.0.0.2 10.0.0.4"}) // not all hosts are read for each report
	w.pass(ringRefresh)
	look(map[string]string{"h001": "10.0.0.4", "h002": "10.0.0.4 10.0.0.1"})
}
