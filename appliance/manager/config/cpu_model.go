package config

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// checkCPUModel refuses a new CPU model with which a hypervisor's nova-compute would not start. Like nova, it ignores
// case.
func checkCPUModel(h *api.Host, have, next *spec.Config) error {
	models := h.Cloud().CPUModels
	if next.OpenStack == nil || next.OpenStack.CPUModel == "" || len(models) == 0 ||
		have.OpenStack != nil && have.OpenStack.CPUModel == next.OpenStack.CPUModel {
		return nil
	}
	model := next.OpenStack.CPUModel
	if slices.ContainsFunc(models, func(m string) bool { return strings.EqualFold(m, model) }) {
		return nil
	}
	return api.Invalid.Errorf("cannot use openstack.cpuModel %q: the model is unknown, or host %s does not have all "+
		"of its features; that host supports %s", model, h.Name, strings.Join(models, ", "))
}
