package server

import (
	"net/http"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// TestForce interrupts a witness while another voter is offline.
func TestForce(t *testing.T) {
	o := newOffice(t)
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		states := map[string]api.State{"a": api.Available, "b": api.Offline, "w": api.Available}
		for id, availability := range states {
			store.Hosts().Put(tx, &api.Host{
				Schema: 1, ID: id, Name: id, Phase: api.InService,
				Software:   api.Software{Fallback: &api.Release{Declaration: images.Declare(nil)}},
				HostStatus: api.HostStatus{Availability: availability, Stop: &api.RestartImpact{}},
			})
			store.Votes().PutAs(tx, id, &api.Member{Schema: 1, Host: id, State: api.Voter})
		}
		store.Configs().PutAs(tx, "w", &spec.Config{Schema: 1, Hostname: "w", Vote: true})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for path, method := range map[string]string{
		"restart": http.MethodPost, "rollback": http.MethodPost, "config": http.MethodPut,
	} {
		for i, query := range []string{"", "?force=false", "?force=true"} {
			want := []int{http.StatusConflict, http.StatusConflict, http.StatusOK}[i]
			if w := o.call("operator", method, "/v1/hosts/w/"+path+query, "{}"); w.Code != want {
				t.Errorf("%s%s: %d %s", path, query, w.Code, w.Body)
			}
		}
	}
}
