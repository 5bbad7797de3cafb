package server

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// TestRefused counts who is refused: strangers, not operators who may do less.
func TestRefused(t *testing.T) {
	o := newOffice(t)
	for range 3 {
		o.call("stranger", http.MethodGet, "/v1/hosts", "")
		o.call("reader", http.MethodPost, "/v1/hosts/host/lock", "{}")
	}
	total := 0
	for _, n := range o.server.Refused() {
		total += n
	}
	if total != 3 {
		t.Errorf("refused are %v, want the stranger three times", o.server.Refused())
	}
}

// TestDenialsAreBounded has strangers come from many addresses, and one ask without end.
func TestDenialsAreBounded(t *testing.T) {
	var d denials
	now := time.Unix(0, 0)
	for n := range 10 * maxDeniedAddresses {
		d.add(fmt.Sprint(n), now)
		d.add("one", now)
	}
	if len(d.by) != maxDeniedAddresses || len(d.by["one"]) != maxDenials {
		t.Errorf("%d addresses are remembered, %d times of one", len(d.by), len(d.by["one"]))
	}
	now = now.Add(2 * denialWindow)
	d.add("new", now)
	if len(d.by) != 1 {
		t.Errorf("%d addresses are remembered for ever", len(d.by)-1)
	}
}
