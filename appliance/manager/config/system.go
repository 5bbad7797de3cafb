package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// planSystem adds the effects of [spec.System] to the plan of a host. machine may return nil.
func planSystem(plan *api.HostConfigPlan, h *api.Host, machine func() *api.Inventory, have, next *spec.Config) {
	changed := have.ChangedSettings(&next.System)
	unsupported := slices.DeleteFunc(next.UsedSettings(), func(name string) bool {
		return !slices.Contains(changed, name) || supports(h, name)
	})
	warn := func(applies bool, format string, args ...any) {
		if applies {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf(format, args...))
		}
	}
	warn(len(unsupported) > 0, "The host's release does not support %s; update it to one built from a new lock.",
		strings.Join(unsupported, ", "))
	changes := func(name string) bool { return slices.Contains(changed, name) && supports(h, name) }
	const restart = "; the alarm restart-required is active until roost host restart."
	warn(changes("timeZone") && h.Personality.RunsControlPlane(),
		"The console and notifications use the new time zone after a restart"+restart)
	warn(changes("modules") && reloadsModules(have.Modules, next.Modules),
		"A loaded module is unloaded, or gets new options, only by a restart"+restart)
	warn(changes("sysctl") && changesNetworkSysctls(have, next),
		"Sysctls below net are on trial: the host rolls them back unless it reaches the site.")
	if changes("ptp") {
		plan.Restarts = append(plan.Restarts, ptpRestarts(have, next)...)
	}
	if changes("ptp") && next.PTP != nil && machine() != nil {
		warn(!slices.ContainsFunc(machine().NICs, func(n api.NIC) bool { return n.Name == next.PTP.Interface }),
			"The host has no NIC %q (ptp); unless that is a bond or a VLAN, its clock has no source.",
			next.PTP.Interface)
	}
	const runtime = "containerd.service"
	proxied := egress.Environment(have) != egress.Environment(next)
	if have.Kubernetes != nil && (proxied || changes("certificateAuthorities")) &&
		!slices.ContainsFunc(plan.Restarts, func(r api.ConfigRestart) bool { return r.Unit == runtime }) {
		plan.Restarts = append(plan.Restarts, api.ConfigRestart{
			Unit: runtime, Action: "restart", Interrupts: "pod starts, exec and logs on this host; pods keep running",
		})
	}
}

// supports reports whether a host's release has the packages for a setting. A host that is still being installed is
// assumed to.
func supports(h *api.Host, setting string) bool {
	features := map[string]string{"timeZone": api.TimeZones, "ptp": api.PrecisionTime, "ups": api.UPSDrivers}
	feature, optional := features[setting]
	return !optional || h.Phase != api.InService || slices.Contains(h.Supports, feature)
}

// reloadsModules reports whether a change removes a module or changes options.
func reloadsModules(have, next []spec.Module) bool {
	before := map[string][]string{}
	for _, m := range have {
		before[m.KernelName()] = m.Options
	}
	for _, m := range next {
		if !slices.Equal(before[m.KernelName()], m.Options) {
			return true
		}
		delete(before, m.KernelName())
	}
	return len(before) > 0
}

// changesNetworkSysctls reports whether a change of sysctls may cut the host off.
func changesNetworkSysctls(have, next *spec.Config) bool {
	return !maps.Equal(networkSysctls(have), networkSysctls(next))
}

func ptpRestarts(have, next *spec.Config) []api.ConfigRestart {
	const interrupts = "time synchronization, until the new source is locked; the clock may step"
	list := []api.ConfigRestart{{Unit: "roost-ptp4l.service", Action: "stop", Interrupts: interrupts}}
	switch {
	case have.PTP == nil:
		list[0].Unit = "systemd-timesyncd.service"
	case next.PTP != nil:
		list[0].Action = "restart"
		return list
	}
	if have.Ceph != nil {
		list = append(list, api.ConfigRestart{
			Unit: "chrony.service", Action: "restart", Interrupts: "NTP among the hosts of Ceph, for a moment",
		})
	}
	return list
}
