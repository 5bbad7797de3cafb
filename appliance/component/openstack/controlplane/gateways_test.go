package controlplane

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

func TestGatewayOrder(t *testing.T) {
	for name, test := range map[string]struct{ hosts, owner, options, want string }{
		"the control plane":        {"a b c", "a", "", "b c a"},
		"it is not the next":       {"b a c", "a", "", "b c a"},
		"nothing moves back":       {"c b a", "x", "", "c b a"},
		"two hosts":                {"a b", "a", "", "a b"},
		"an uplink is down":        {"a b", "b", "a:roost-cut=out", "b a"},
		"another physical network": {"a b", "b", "a:roost-cut=outer", "a b"},
		"all uplinks are down":     {"a b", "b", "a:roost-cut=out b:roost-cut=out", "a b"},
		"a restart":                {"a b c", "c", "a:roost-leaving", "b c a"},
		"the lesser harm":          {"a b c", "c", "a:roost-cut=out b:roost-leaving", "c b a"},
	} {
		g := gateway{physical: "out"}
		options := map[string]string{}
		for host := range strings.FieldsSeq(test.hosts) {
			g.candidates = append(g.candidates, candidate{host: host})
		}
		for pair := range strings.FieldsSeq(test.options) {
			host, option, _ := strings.Cut(pair, ":")
			options[host] = deployment.OptionGateway + "," + option
		}
		var got []string
		for _, c := range g.sorted(options, test.owner) {
			got = append(got, c.host)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %v, want %s", name, got, test.want)
		}
	}
}

// northbound is the output of ovn-nbctl for a router with a gateway on the physical network lan, and an interface.
const northbound = `_uuid,chassis_name,priority
g2,b,1
g1,a,2

_uuid,options
p2,localnet_learn_fdb=true mcast_flood=false network_name=lan

name,ports
neutron-1,p1 p2 p3
neutron-2,p4

name,external_ids,gateway_chassis
lrp-1,neutron:is_ext_gw=True neutron:network_name=neutron-1 neutron:subnet_ids=s1 s2,g1 g2
lrp-2,neutron:network_name=neutron-2,
`

// TestGatewayFollowsUplink moves a gateway away from a host that has lost its carrier, or is locked.
func TestGatewayFollowsUplink(t *testing.T) {
	for published, want := range map[string]bool{
		"enable-chassis-as-gw":               false,
		"enable-chassis-as-gw,roost-cut=lan": true,
		"enable-chassis-as-gw,roost-leaving": true,
	} {
		ovn := &openstacktest.Responder{Outputs: map[string]string{"list Gateway_Chassis": northbound}}
		owner := &Agent{Part: deployment.Part{Machine: ovn}}
		moves, err := owner.placeGateways(t.Context(), map[string]string{"a": published})
		const swap = "-- set Gateway_Chassis g2 priority=2 -- set Gateway_Chassis g1 priority=1"
		swapped := strings.Contains(fmt.Sprint(ovn.Ran), swap)
		if err != nil || (moves["lrp-1"] == "b") != want || swapped != want {
			t.Errorf("%s: the control plane ran %q, and moved %v: %v", published, ovn.Ran, moves, err)
		}
	}
}

func TestTunnelToProbe(t *testing.T) {
	const offers = deployment.OptionGateway
	for want, options := range map[string]map[string]string{
		"[b a]": {"a": "", "b": offers + "," + deployment.OptionLeaving},
		"[a b]": {"a": offers, "b": "", "c": ""},
		"[a c]": {"a": "", "c": ""},
		"[]":    {"a": offers, "b": offers, "c": ""},
	} {
		if got := fmt.Sprint(tunnelToProbe(options)); got != want {
			t.Errorf("%v: got %s, want %s", options, got, want)
		}
	}
}
