package client

import "testing"

// TestControllerWithoutQuorum: a controller that names no active one for long does not keep the client from the others.
func TestControllerWithoutQuorum(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	isolated := a.controller(refer(""))
	active := a.controller(site)
	c := newClient(t, a, isolated.url, a.gone(), active.url)
	if _, err := c.SetCurrent(t.Context(), "x"); err != nil || c.URL() != active.url {
		t.Errorf("the client is at %s: %v", c.URL(), err)
	}
	active.want(t, `PUT /v1/site/current {"release":"x"}`)
}
