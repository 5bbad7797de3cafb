package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

func TestPlanWarnsOfMissingComponent(t *testing.T) {
	edge := images.Declare(nil)
	cloud := images.Declare([]images.Component{{Name: "openstack-controller", Version: "31.0.0"}})
	openStack := spec.Components{OpenStack: &spec.OpenStack{}}
	for name, test := range map[string]struct {
		personality api.Personality
		release     *images.Declaration
		have, next  spec.Components
		want        string
	}{
		"missing": {personality: "all-in-one", release: edge, next: openStack,
			want: "OpenStack cannot start, because release edge 1 does not have it"},
		"another": {personality: "worker", release: cloud, next: spec.Components{Kubernetes: &spec.Kubernetes{}},
			want: "Kubernetes cannot start"},
		"present":         {personality: "all-in-one", release: cloud, next: openStack},
		"unknown":         {personality: "all-in-one", next: openStack},
		"not needed":      {personality: "storage", release: edge, next: openStack},
		"already enabled": {personality: "all-in-one", release: edge, have: openStack, next: openStack},
	} {
		t.Run(name, func(t *testing.T) {
			o := newTown(t, map[string]*spec.Config{"c": {Shared: spec.Shared{Components: test.have}}})
			o.observe("c", func(h *api.Host) {
				h.Phase = api.InService
				h.Personality = test.personality
				h.Software.Running = &api.Release{Name: "edge", Version: "1", Declaration: test.release}
			})
			plan, err := o.Plan(t.Context(), "c", o.changed("c", func(c *spec.Config) {
				c.Components = test.next
				c.SearchDomains = []string{"harbor.example"}
			}))
			got := fmt.Sprint(plan)
			warns := strings.Contains(got, "--change-recipe")
			if err != nil || warns != (test.want != "") || !strings.Contains(got, test.want) {
				t.Errorf("got %s, %v; want %q", got, err, test.want)
			}
		})
	}
}
