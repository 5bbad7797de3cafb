package probe

import (
	"net/netip"
	"strings"
	"testing"
)

const (
	routes = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n" +
		"eno1\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n" +
		"eno1\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
	second     = "eno2\t00000000\t020200C0\t0003\t0\t0\t10\t00000000\t0\t0\t0\n"
	neighbours = "IP address       HW type     Flags       HW address            Mask     Device\n" +
		"192.0.2.9        0x1         0x0         00:00:00:00:00:00     *        eno1\n"
	answers = "192.0.2.1        0x1         0x2         52:54:00:00:00:01     *        eno1\n"
	silent  = "192.0.2.1        0x1         0x0         00:00:00:00:00:00     *        eno1\n"
)

func TestGateways(t *testing.T) {
	h := newHost(t, map[string]string{"proc/net/route": routes, "proc/net/arp": neighbours})
	var looked []gateway
	l := &gatewayProbe{probes: h.Probes, resolve: func(g gateway) error { looked = append(looked, g); return nil }}
	h.want("not looked for yet", h.after(0, l.check))
	if len(looked) != 1 || looked[0].address.String() != "192.0.2.1" || looked[0].link != "eno1" {
		t.Errorf("looked for %v", looked)
	}
	h.set(map[string]string{"proc/net/arp": neighbours + answers})
	h.want("it answers", h.after(0, l.check))
	h.set(map[string]string{"proc/net/arp": neighbours + silent})
	h.want("it is silent", h.after(0, l.check),
		"major gateway-unreachable: worker-0: gateway 192.0.2.1 does not respond")
	looked = nil
	h.set(map[string]string{"proc/net/arp": strings.Replace(neighbours+answers, "0x2", "0x6", 1)})
	h.want("it was written there", h.after(0, l.check))
	if len(looked) > 0 {
		t.Errorf("looked for %v", looked)
	}
	h.set(map[string]string{"proc/net/route": routes + second, "proc/net/arp": neighbours + silent})
	h.want("there is a second one", h.after(0, l.check))
	h.set(map[string]string{"proc/net/route": ""})
	h.want("a site without a way out", h.after(0, l.check))
}

func FuzzNeighbors(f *testing.F) {
	f.Add(neighbours + silent)
	f.Fuzz(func(_ *testing.T, table string) { stateOf(table, gateway{"eno1", netip.MustParseAddr("192.0.2.1")}) })
}

// routesOn returns a routing table with one route on each interface.
func routesOn(links ...string) string {
	table, _, _ := strings.Cut(routes, "\n")
	for _, name := range links {
		table += "\n" + name + "\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0"
	}
	return table + "\n"
}
