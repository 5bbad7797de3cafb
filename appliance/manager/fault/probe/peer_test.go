package probe

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestPeers: another host does not answer, though both reach the site.
func TestPeers(t *testing.T) {
	h := newHost(t, nic("eno1", "52:54:00:00:00:01", "1", nil))
	h.config.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"192.0.2.5/24"}}}
	looked := 0
	l := &peerProbe{probes: h.Probes, resolve: func(g gateway) error {
		looked++
		if g.link != "eno1" || g.address.String() != "192.0.2.1" {
			t.Errorf("looked for %v", g)
		}
		return nil
	}}
	name := func() {
		orders := &api.Orders{Peers: []api.Peer{{Host: "h2", Name: "worker-1",
			Addresses: []string{"192.0.2.1", "198.51.100.1", "fd00::1", "x"}}}}
		if err := h.Apply(t.Context(), orders); err != nil {
			t.Fatal(err)
		}
	}
	h.set(map[string]string{"proc/net/arp": neighbours + silent})
	h.want("the site names no host", h.after(0, l.check))
	name()
	cut := "major peer-unreachable peer/h2: worker-0: cannot reach worker-1 at 192.0.2.1"
	h.want("a host is silent", h.after(0, l.check), cut)
	h.want("the site is silent, too", h.after(time.Minute, l.check))
	name()
	h.set(map[string]string{"proc/net/arp": neighbours + answers})
	h.want("it answers", h.after(0, l.check))
	h.set(map[string]string{"proc/net/arp": strings.Replace(neighbours+answers, "0x2", "0x6", 1)})
	h.want("somebody wrote its address there", h.after(0, l.check))
	h.set(map[string]string{"proc/net/arp": neighbours + silent, "sys/class/net/eno1/carrier": "0"})
	h.want("the cable is out", h.after(0, l.check))
	if looked != 2 {
		t.Errorf("it was looked for %d times", looked)
	}
}
