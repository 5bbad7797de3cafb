package kubernetes

import (
	"testing"

	"roost/appliance/component"
)

// TestServiceRoute notices that the route to services is gone, once the host has its address again.
func TestServiceRoute(t *testing.T) {
	h, m := newHost(t)
	follow(t, h)
	place(t, h, servers("h1"))
	const link = "Iface\tDestination\tGateway\neth0\t00004D0A\t00000000\n"
	for _, test := range []struct {
		table, address string
		missing        bool
	}{{link + "lo\t0000600A\t00000000\n", "10.77.0.2", false}, {link, "10.77.0.2", true}, {link, "10.77.0.9", false}} {
		if err := (component.File{Path: "proc/net/route", Mode: 0o644, Text: test.table}).Write(m.root); err != nil {
			t.Fatal(err)
		}
		r := &reconciler{Agent: h, plan: plan{spec: wanted().Kubernetes.Defaults(), address: test.address}}
		if err := r.hasServiceRoute(t.Context()); (err != nil) != test.missing {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
