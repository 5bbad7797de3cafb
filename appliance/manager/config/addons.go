package config

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkAddons refuses kernel add-ons that a change adds and that the host's release does not have. A host that has not
// reported its release yet raises an alarm for them instead.
func checkAddons(h *api.Host, have, next *spec.Config) error {
	release := h.Software.Running
	if release == nil || h.Phase != api.InService {
		return nil
	}
	for _, name := range next.KernelAddons {
		if err := release.Declaration.CheckAddon(name); err != nil && !slices.Contains(have.KernelAddons, name) {
			return api.Invalid.Errorf("cannot use %q (kernelAddons): release %s %s of host %s has %v; "+
				"correct the name, or first update to a release that has it",
				name, release.Name, release.Version, h.Name, err)
		}
	}
	return nil
}

// checkIsolation refuses to isolate CPUs for which the host's release has no add-on, and spells that add-on out.
func checkIsolation(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	release := h.Software.Running
	name := next.CPU.IsolationAddon()
	if release == nil || h.Phase != api.InService || name == "" || name == have.CPU.IsolationAddon() {
		return nil
	}
	missing := release.Declaration.CheckAddon(name)
	if missing == nil {
		return nil
	}
	cpus := 0
	if machine := store.Inventories().Peek(tx, h.ID); machine != nil {
		cpus = machine.CPU.Threads
	}
	return api.Invalid.Errorf("cannot isolate all CPUs but %s: release %s %s of host %s has %v; give the platform "+
		`the CPUs of one of its add-ons, or first update to a release with {name: %s, arguments: ["%s"]} in `+
		"kernel.addons of its recipe", next.CPU.Platform, release.Name, release.Version, h.Name, missing, name,
		strings.Join(next.CPU.IsolationArguments(cpus), `", "`))
}

// addonWarnings returns the plan's notice of a changed selection of kernel add-ons.
func addonWarnings(h *api.Host, have, next *spec.Config) []string {
	sorted := func(c *spec.Config) []string { return slices.Sorted(slices.Values(c.Addons())) }
	switch {
	case slices.Equal(sorted(have), sorted(next)):
		return nil
	case h.Origin == "container":
		return []string{"Kernel add-ons need a restart, but have no effect in a container, which has no kernel."}
	}
	return []string{"Kernel add-ons change at the next boot, on trial; restart the host with roost host restart."}
}
