package client

import (
	"net/http"
	"testing"

	"roost/appliance/api"
)

func staleSite(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(api.StaleHeader, "true")
	site(w, r)
}

// TestStaleOnlyWithoutQuorum: the copy of an isolated controller is read only if no other controller has quorum.
func TestStaleOnlyWithoutQuorum(t *testing.T) {
	a := newAuthority(t)
	active := a.controller(site)
	for name, other := range map[string]string{"active": active.url, "standby": a.controller(refer(active.url)).url} {
		c := newClient(t, a, a.controller(staleSite).url, a.gone(), other)
		c.OnStale(func() { t.Errorf("the other controller is %s, and the response is stale", name) })
		if url, err := c.Active(t.Context()); err != nil || url != active.url {
			t.Errorf("the other controller is %s: the client is at %s, %v", name, url, err)
		}
	}
	first := a.controller(staleSite)
	second := a.controller(staleSite)
	warnings := 0
	c := newClient(t, a, first.url, a.gone(), second.url)
	c.OnStale(func() { warnings++ })
	for range 2 {
		if got, err := c.Site(t.Context()); err != nil || got.Name != "lab" {
			t.Errorf("without quorum: %+v, %v", got, err)
		}
	}
	if warnings != 2 {
		t.Errorf("%d responses are marked as stale, want 2", warnings)
	}
	second.want(t, "GET /v1/site/status")
}
