package hypervisor

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/oslo"
	"roost/appliance/spec"
)

// deviceSet has the PCI devices of a hypervisor. Only its steps have functions and dpdk.
type deviceSet struct {
	devices   spec.Devices
	functions []deployment.Function // functions of its VMs and its switch
	dpdk      *dpdk                 // nil: Open vSwitch does not use DPDK in this boot
}

// devicesStep returns the step that adds the functions to the plan. It precedes nova-compute, which resumes VMs when it
// starts. A device that the host cannot bind has an alarm, and is omitted.
func (a *Agent) devicesStep(r *reconciler, c *spec.Config, running bool) component.Step {
	return component.Step{
		Name: "devices", Limit: 6 * time.Minute, Serves: func(context.Context) bool { return running },
		Check: func(context.Context) error {
			vms, vmErr := a.Functions(c, spec.ForVMs)
			uplinks, err := a.Functions(c, spec.ForSwitch)
			r.functions = append(vms, uplinks...)
			return cmp.Or(vmErr, err)
		},
	}
}

func (s *deviceSet) functionsFor(owner spec.Owner) []deployment.Function {
	return slices.DeleteFunc(slices.Clone(s.functions), func(f deployment.Function) bool {
		return f.Device.For != owner
	})
}

const sriovConf = deployment.RunDir + "/neutron-sriov.conf"

// sriovAgent returns the configuration of the agent that sets the link state and spoof check of SR-IOV ports.
func (l layout) sriovAgent() component.File {
	var mappings []string
	for _, f := range l.functionsFor(spec.ForVMs) {
		if f.Device.Physical != "" && f.Netdev != "" {
			mappings = append(mappings, f.Device.Physical+":"+f.Netdev)
		}
	}
	return deployment.SettingsFile("neutron-sriov.conf",
		oslo.NewSection("DEFAULT", "transport_url", l.transportURL(), "state_path", "/var/lib/neutron",
			"host", l.NodeName),
		oslo.NewSection("sriov_nic", "physical_device_mappings", strings.Join(slices.Compact(mappings), ",")),
		// The privsep helper inherits the unit's capability, instead of using sudo.
		oslo.NewSection("agent", "root_helper", "/usr/bin/env"),
		oslo.NewSection("privsep_link", "capabilities", "CAP_NET_ADMIN"),
		oslo.NewSection("oslo_concurrency", "lock_path", "/var/lib/neutron/tmp"))
}

func sriovUnit() deployment.Service {
	return deployment.Service{
		Name: unitSRIOV, Description: "OpenStack, SR-IOV ports", User: "neutron",
		Exec: []string{"/usr/bin/neutron-sriov-nic-agent", "--config-file=%d/neutron-sriov.conf"},
		Keys: []string{sriovConf}, Writes: deployment.StateOf("neutron"),
		Lines: append([]string{"Type=exec", "WorkingDirectory=" + deployment.HomeOf("neutron"),
			deployment.LowMemoryEnv},
			deployment.Capabilities(true, "CAP_NET_ADMIN")...),
	}
}
