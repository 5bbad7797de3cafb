package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

func TestKernelAddons(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "old": {}})
	for id, d := range map[string]*images.Declaration{"c": {Addons: servers("iommu nosmt")}, "old": nil} {
		o.observe(id, func(h *api.Host) {
			h.Phase = api.InService
			h.Software.Running = &api.Release{Declaration: d}
		})
	}
	for names, want := range map[string]string{
		"nosmt":       "restart the host",
		"nosmp":       `no kernel add-on "nosmp", only iommu, nosmt`,
		"iommu=pt":    "not a kernel argument",
		"nosmt nosmt": "twice",
	} {
		plan, err := o.Plan(t.Context(), "c", o.changed("c", func(c *spec.Config) { c.KernelAddons = servers(names) }))
		if got := fmt.Sprint(plan, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", names, got, want)
		}
	}
	_, err := o.change(func(c *spec.SiteConfig) { c.KernelAddons = servers("nosmt") })
	if !strings.Contains(fmt.Sprint(err), "host old has no kernel add-on") {
		t.Errorf("a site with an earlier release: %v", err)
	}
}

func TestIsolation(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	o.observe("c", func(h *api.Host) {
		h.Phase = api.InService
		h.Software.Running = &api.Release{Declaration: &images.Declaration{Addons: servers("isolate-except-0-1")}}
	})
	for platform, want := range map[spec.CPUs]string{
		"0-1": "Kernel add-ons change at the next boot",
		"0,2": `{name: isolate-except-0and2, arguments: ["nohz_full=1,3-N", "isolcpus=managed_irq,1,3-N", ` +
			`"irqaffinity=0,2"]}`,
	} {
		plan, err := o.Plan(t.Context(), "c", o.changed("c", func(c *spec.Config) {
			c.CPU = spec.CPUAllocation{Platform: platform, Isolate: true}
		}))
		if got := fmt.Sprint(plan, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", platform, got, want)
		}
	}
}
