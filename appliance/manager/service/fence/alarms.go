package fence

import (
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
)

// conditions returns the alarms of a host with the given records.
func conditions(h *host, g *api.Guard, f *api.Fence) (list []api.Condition) {
	list = []api.Condition{}
	add := func(id, part, next, format string, args ...any) {
		kind, _ := catalogue.Get(id)
		list = append(list, api.Condition{
			Kind: id, Entity: "host/" + h.ID + part, Severity: api.Severity(kind.Severity),
			Text: h.Name + fmt.Sprintf(format, args...), Next: next,
		})
	}
	show := "roost host fence " + h.Name
	switch {
	case f == nil || h.forgotten:
	case f.State == api.FenceHeld:
		add("fencing-held", "", show+" --is-off", " has failed, and its workloads cannot move: %s", f.Reason)
	case f.IsProven():
		add("host-fenced", "", show, " was fenced in boot %.8s: %s", f.BootID, f.Reason)
	}
	if g == nil || g.Silent {
		return list
	}
	if g.Failed != "" && !h.isFenced() && (!g.Expected || g.Failed != api.PartDaemon) {
		text := g.Failed.Failure()
		next := show + " --force"
		if h.partial.blocker != "" {
			text += "; the site does not fence it, because " + h.partial.blocker
		}
		if g.Failed == api.PartStorage {
			next = "roost host links " + h.Name
		} else if !h.bmc && !g.IsArmed() {
			next = "roost host health " + h.Name
		}
		add("host-impaired", "", next, " has failed in part: %s", text)
	}
	for _, p := range g.Paths {
		if !p.Up && !g.Expected {
			add("path-down", "/path/"+strings.ReplaceAll(p.Network, "/", "-"), "roost host links "+h.Name,
				" gets no answer to its heartbeats in %s", p.Network)
		}
	}
	if !g.Frozen.IsZero() {
		add("host-frozen", "", show, " lost the site, and froze its guarded workloads meanwhile")
	}
	if g.Guarded && g.Lease == nil && !h.bmc && g.UnarmedCode != api.CodeLeaseOff {
		add("fencing-unavailable", "", show, " has no automatic fence: no BMC may power it off, and %s", g.Unarmed)
	}
	return list
}
