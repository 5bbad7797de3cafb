package pxe_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/pxe"
)

// TestAddressInUse: five of six addresses of the range belong to a machine with fixed addresses. The one that is left
// goes to the machine that asks, and the operator learns who has another.
func TestAddressInUse(t *testing.T) {
	t.Parallel()
	w := newHub(t)
	for n := 1; n <= 5; n++ {
		run(t, "ip", "-n", w.name+"-other", "address", "add", fmt.Sprintf("10.77.4.%d/16", n), "dev", "eth0")
	}
	run(t, "ip", "-n", w.name+"-other", "link", "set", "eth0", "address", "52:54:00:00:00:77")
	p := w.serve(errand{Interfaces: own(func(i *pxe.Interface) {
		i.Network.First = netip.MustParseAddr("10.77.4.1")
		i.Network.Last = netip.MustParseAddr("10.77.4.6")
	})})
	for range 2 { // the second time it has the address itself, and answers for it
		if got := w.ask(pxeClass); !strings.Contains(got, "ACK from 10.77.0.1 address 10.77.4.6 ") ||
			strings.Contains(got, "address 10.77.4.1") {
			t.Errorf("the machine is told\n%s", got)
		}
		run(t, "ip", "-n", w.name+"-client", "address", "replace", "10.77.4.6/16", "dev", "eth0")
	}
	run(t, "ip", "-n", w.name+"-client", "link", "set", "eth0", "address", "52:54:00:00:00:99")
	if got := w.ask(pxeClass); strings.Contains(got, "OFFER") {
		t.Errorf("another machine is offered an address, and none is left:\n%s", got)
	}
	p.logged(t, "address is in use by another machine", time.Minute)
	p.stop()
	p.logged(t, "Free:map[eth0:0]", time.Minute)
	for len(p.events) > 0 {
		e := <-p.events
		if e.Kind == pxe.Declined &&
			regexp.MustCompile(`^10\.77\.4\.[1-5] is in use by 52:54:00:00:00:77$`).MatchString(e.Reason) {
			return
		}
	}
	t.Error("no event tells who uses an address")
}
