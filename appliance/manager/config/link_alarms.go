package config

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
)

// machine returns the host's hardware, which is empty if it is unknown.
func (a *Agent) machine() *api.Inventory {
	if a.Hardware != nil {
		if machine, err := a.Hardware(); err == nil {
			return machine
		}
	}
	return &api.Inventory{}
}

// linkAlarms returns the conditions for a network section. NICs without carrier have the link probe's alarm instead.
// refused has the settings that drivers did not accept, by NIC.
func linkAlarms(
	host string, c *spec.Config, machine *api.Inventory, refused map[string][]string,
) (conditions []api.Condition) {
	status := machine.CompareLinks(c)
	if len(status) == 0 {
		return nil
	}
	add := func(id, link, text string) {
		kind, _ := catalogue.Of(c.Alarms, id)
		conditions = append(conditions, api.Condition{
			Kind: id, Entity: "host/" + host + "/link/" + link, Severity: api.Severity(kind.Severity),
			Text: c.Hostname + ": " + text, Next: "roost host links " + c.Hostname,
		})
	}
	for n, l := range c.Links() { // in the order of status
		s := status[n]
		s.Differences = slices.Concat(s.Differences, refused[s.Name])
		var failed []string
		for _, member := range status {
			if l.Kind == spec.KindBond && slices.Contains(s.Desired.Lower, member.Name) && !member.Actual.Works() {
				failed = append(failed, member.Name+": "+strings.Join(member.Differences, ", "))
			}
		}
		switch {
		case len(failed) > 0 && s.Actual != nil:
			add("bond-degraded", s.Name, fmt.Sprintf("%d of %d members of %s work (%s)",
				len(l.Lower)-len(failed), len(l.Lower), s.Name, strings.Join(failed, "; ")))
		case l.Optional:
		case s.Actual == nil:
			add("interface-missing", s.Name, "interface "+s.Name+" of its configuration is missing")
		case s.Actual.Works() && len(s.Differences) > 0:
			add("link-misconfigured", s.Name, s.Name+": "+strings.Join(s.Differences, ", "))
		}
	}
	return conditions
}
