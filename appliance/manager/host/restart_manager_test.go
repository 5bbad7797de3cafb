package host

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestRestartRequest follows a request from the operator to the host and back.
func TestRestartRequest(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	able := joined()
	able.ID = "a"
	able.Name = "able"
	able.Stop = &api.RestartImpact{Stops: []string{"pods"}}
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, able)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s, Now: func() time.Time { return noon }})
	by := store.Actor{Name: "operator/ada"}
	ask := func(ref string, now bool) (*api.Host, error) {
		return m.Restart(t.Context(), by, ref, &api.Restart{ID: "forged", By: "nobody", Now: now}, false)
	}
	h, err := ask("able", false)
	if err != nil || h.Restart == nil || h.Restart.ID == "forged" || h.Restart.By != "operator/ada" || h.Restart.Now {
		t.Fatalf("got %+v, %v", h, err)
	}
	id := h.Restart.ID
	h, err = ask("able", true)
	if err != nil || h.Restart.ID != id || !h.Restart.Now {
		t.Errorf("asked again, to go on at once: %+v, %v", h.Restart, err)
	}
	h, err = ask("able", false)
	if err != nil || h.Restart.ID != id || !h.Restart.Now {
		t.Errorf("asked a third time: %+v, %v", h.Restart, err)
	}
	report := &api.Report{
		Schema: 1, Phase: api.InService,
		HostReport: api.HostReport{Healthy: true, BootID: "b1", Stop: &api.RestartImpact{}},
	}
	orders, err := m.Report(t.Context(), "a", report)
	if err != nil || orders.Restart == nil || orders.Restart.ID != id {
		t.Fatalf("the host hears %+v, %v", orders, err)
	}
	report.BootID = "b2"
	report.Restarted = id
	orders, err = m.Report(t.Context(), "a", report)
	if err != nil || orders.Restart != nil {
		t.Errorf("after it restarted the host hears %+v, %v", orders.Restart, err)
	}
	h, err = ask("able", false)
	if err != nil || h.Restart.ID == id {
		t.Errorf("the next request has the id of the last: %+v, %v", h.Restart, err)
	}
}
