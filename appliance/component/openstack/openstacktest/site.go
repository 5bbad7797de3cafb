package openstacktest

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// StepNames returns the names of steps, without those in their lanes.
func StepNames(steps []component.Step) (list []string) {
	for _, s := range steps {
		list = append(list, s.Name)
	}
	return list
}

// NewFaults returns an empty collection of the conditions of controller-0.
func NewFaults() *component.Faults { return &component.Faults{Host: "host/1", Node: "controller-0"} }

// Placed reports that the control plane is placed on this host.
func Placed() bool { return true }

// Flatten replaces each parallel step with the steps of its lanes.
func Flatten(steps []component.Step) (list []component.Step) {
	for _, step := range steps {
		if step.Parallel == nil {
			list = append(list, step)
		}
		for _, lane := range step.Parallel {
			list = append(list, Flatten(lane)...)
		}
	}
	return list
}

// ParseCloud decodes the settings of OpenStack from JSON.
func ParseCloud(t *testing.T, text string) (o spec.OpenStack) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		t.Fatal(err)
	}
	return o
}

// WantLines fails the test unless a text contains all lines.
func WantLines(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, line) {
			t.Errorf("%q is missing in\n%s", line, text)
		}
	}
}

// CloudWithDevices is the JSON of settings with SR-IOV, and with a flavor that has a GPU, huge pages and dedicated
// CPUs.
const CloudWithDevices = `{"sriov": true, "physical": {"plant": ""}, "dedicatedCPUs": "4-7", "flavors":
		{"big": {"cpus": 2, "memory": 2048, "devices": {"gpu": 1}, "hugePages": "2Mi", "dedicated": true}}}`

// Placement returns the placement of a site with one controller.
func Placement() *api.Placement { return api.FirstPlacement("c0", "controller-0", Site().Controllers) }

// Site returns a site with one controller.
func Site() *api.Site { return &api.Site{Name: "edge", Controllers: []string{"https://10.0.0.2:7443"}} }

// Controller returns that controller, with a configuration that enables OpenStack.
func Controller() component.Requester {
	return component.Requester{Host: &api.Host{ID: "c0", Name: "controller-0", Personality: "controller"},
		Placement: Placement(),
		Config: &spec.Config{
			Interfaces: []spec.Interface{{Addresses: []string{"10.0.0.2/24"}}},
			Shared:     spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}},
		}}
}

// HypervisorAt returns a worker of a cloud on several hosts.
func HypervisorAt(address string) component.Requester {
	by := Controller()
	by.Host = &api.Host{ID: "w0", Name: "worker-0", Personality: "worker"}
	by.Config.Interfaces[0].Addresses = []string{address + "/8"}
	by.Placement.Cloud = &api.Cloud{}
	return by
}

// SiteSecrets returns the secrets that an authority generates for a new site.
func SiteSecrets(t *testing.T, a component.Authority) component.Secrets {
	have := component.Secrets{}
	if _, err := a.EnsureSecrets(have, Site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	return have
}
