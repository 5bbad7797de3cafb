package hypervisor

import (
	"cmp"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
	"roost/images"
)

// TestPublishGateway has a host that loses its carrier, or is locked.
func TestPublishGateway(t *testing.T) {
	m := &openstacktest.Machine{}
	cordoned := false
	published := ""
	placement := func() *api.Placement { return &api.Placement{Cloud: &api.Cloud{}} }
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Machine: m, Placement: placement}, RunsWorkloads: true,
		Cordoned: func() bool { return cordoned }}
	h.Image = append(h.Image, images.Component{Name: h.Name()})
	h.config.Store(&spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: spec.NewOpenStack()}}})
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
		published = h.publishGateway(t.Context(), published)
		_, options, _ := strings.Cut(strings.Join(m.Ran, ""), "ovn-cms-options=")
		if strings.Trim(options, `"`) != step.options {
			t.Errorf("%+v: the host ran %q", step, m.Ran)
		}
		if want := cmp.Or(step.options, "enable-chassis-as-gw"); published != want {
			t.Errorf("%+v: the chassis has %q", step, published)
		}
	}
}
