package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestCPUModel(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "old": {}})
	for host, models := range map[string][]string{"c": {"Haswell", "Nehalem"}, "old": {"Nehalem"}} {
		o.observe(host, func(h *api.Host) { h.OpenStack = &api.OpenStackStatus{CPUModels: models} })
	}
	for model, want := range map[string]string{
		"Nehalen": "the model is unknown", "Haswell": "that host supports Nehalem", "nehalem": "<nil>", "": "<nil>",
	} {
		_, err := o.change(func(c *spec.SiteConfig) { c.OpenStack = &spec.OpenStack{CPUModel: model} })
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", model, err, want)
		}
	}
}
