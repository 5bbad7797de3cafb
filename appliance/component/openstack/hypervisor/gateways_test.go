package hypervisor

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
	"roost/images"
)

// gatewayHost returns a hypervisor of a cloud on several hosts.
func gatewayHost(t *testing.T, m deployment.Machine) *Agent {
	placement := func() *api.Placement { return &api.Placement{Cloud: &api.Cloud{}} }
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Machine: m, Placement: placement}, RunsWorkloads: true}
	h.Image = append(h.Image, images.Component{Name: h.Name()})
	h.config.Store(&spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: spec.NewOpenStack()}}})
	return h
}

// TestPublishGateway has a host that loses its carrier, or is locked.
func TestPublishGateway(t *testing.T) {
	m := &openstacktest.Machine{}
	cordoned := false
	state := chassis{offers: true}
	h := gatewayHost(t, m)
	h.Cordoned = func() bool { return cordoned }
	for _, step := range []struct {
		carrier  string
		cordoned bool
		options  string // options that the host writes
	}{
		{"1", false, "enable-chassis-as-gw"},
		{"1", false, ""},
		{"0", false, "enable-chassis-as-gw,roost-cut=lan"},
		{"1", true, "enable-chassis-as-gw,roost-leaving"},
		{"1", false, "enable-chassis-as-gw"},
	} {
		plugBridge(t, h.Root, step.carrier)
		m.Ran = nil
		cordoned = step.cordoned
		h.publishGateway(t.Context(), &state)
		_, options, _ := strings.Cut(strings.Join(m.Ran, ""), "ovn-cms-options=")
		if strings.Trim(options, `"`) != step.options {
			t.Errorf("%+v: the host ran %q", step, m.Ran)
		}
		if want := cmp.Or(step.options, "enable-chassis-as-gw"); state.options != want {
			t.Errorf("%+v: the chassis has %q", step, state.options)
		}
	}
}

func TestGatewayWaitsForTunnel(t *testing.T) {
	for name, test := range map[string]struct {
		database, connection string
		want                 time.Duration // until the chassis offers to host gateways
	}{
		"its tunnel works":     {"geneve\nforwarding=true remote_state=up state=up\n", "connected", 0},
		"the daemon restarts":  {"ovn-cms-options=enable-chassis-as-gw,roost-leaving\n", "not connected", 0},
		"no tunnel is probed":  {"geneve\nremote_state=up state=init\n", "connected\n", tunnelTimeout},
		"it is alone":          {"ovn-encap-type=geneve\n", "connected\n", aloneTimeout},
		"it is not registered": {"ovn-encap-type=geneve\n", "not connected\n", time.Hour},
	} {
		h := gatewayHost(t, &openstacktest.Responder{Outputs: map[string]string{
			"list Open_vSwitch": test.database, "connection-status": test.connection}})
		plugBridge(t, h.Root, "1")
		var waited time.Duration
		h.Now = func() time.Time { return time.Unix(1, 0).Add(waited) }
		for state := (chassis{}); waited < time.Hour; waited += deployment.GatewayInterval {
			h.publishGateway(t.Context(), &state)
			if state.options != "" {
				break
			}
		}
		if waited != test.want {
			t.Errorf("%s: it has waited for %s, want %s", name, waited, test.want)
		}
	}
}
