package group

import (
	"fmt"
	"maps"
	"slices"

	"roost/appliance/api"
)

const maxFaults = 50

// summarize derives the parts of a record that explain the placement. before is the previous record.
func (p *placer) summarize(before *api.ServiceGroup) {
	stable := true
	for i := range p.Instances {
		in := &p.Instances[i]
		in.Since = p.now
		for _, was := range before.Instances {
			if was.Index == in.Index && was.State == in.State && was.Epoch == in.Epoch {
				in.Since = was.Since
			}
		}
		stable = stable && in.State == api.InstanceActive && p.now.Sub(in.Since) >= failureTimeout
	}
	if stable {
		p.Attempts = 0
	}
	p.each(true, p.predict)
	p.describeHosts()
	p.State, p.Reason = p.state()
}

// predict records what the loss of its host would do to an instance.
func (p *placer) predict(in *api.ServiceInstance) {
	in.Successor = ""
	if p.spec.Instances() == 0 && !in.Exclusive { // all hosts have one
		return
	}
	if n := p.successor(in); n != nil && !p.Paused {
		in.Successor = n.Name
	}
	in.Guarded = in.Exclusive && !p.Paused && slices.ContainsFunc(p.nodes, func(n *node) bool {
		return p.excluded(n) == "" && n.reaches(in.Address) && !p.taken(n, in.Index)
	})
}

func (p *placer) describeHosts() {
	p.Ineligible = map[string]string{}
	p.Faults = nil
	for _, name := range p.spec.Hosts {
		p.Ineligible[name] = "is not a host of the site"
	}
	for _, n := range p.nodes {
		if _, named := p.Ineligible[n.Name]; p.Spec == nil || !named && !n.offers(p.Name) {
			continue
		}
		p.Ineligible[n.Name] = p.ineligible(n, p.spec.Address(0))
		faults := n.statusOf(p.Name).Faults
		for _, unit := range slices.Sorted(maps.Keys(faults)) {
			fault := api.UnitFault{Impact: api.Minor, Text: api.Sanitize(n.Name+": "+faults[unit].Text, maxText)}
			if faults[unit].Impact == api.Major {
				fault.Impact = api.Major
			}
			p.Faults = append(p.Faults, fault)
		}
	}
	maps.DeleteFunc(p.Ineligible, func(_, why string) bool { return why == "" })
	slices.SortStableFunc(p.Faults, func(a, b api.UnitFault) int { return b.Impact.Rank() - a.Impact.Rank() })
	p.Faults = p.Faults[:min(len(p.Faults), maxFaults)]
}

func (p *placer) state() (_ api.State, reason string) {
	for _, in := range slices.Backward(p.Instances) {
		if in.State != api.InstanceActive && in.State != api.InstanceStopped {
			reason = fmt.Sprintf("instance %d is %s: %s", in.Index, in.State, in.Reason)
		}
	}
	switch {
	case p.Spec == nil:
		return api.Removed, reason
	case p.Stopped || p.shutdown:
		return api.InstanceStopped, reason
	case len(p.ActiveHosts()) == 0:
		return api.Down, reason
	case reason != "":
		return api.Degraded, reason
	case len(p.Faults) > 0:
		return api.Degraded, p.Faults[0].Text
	}
	return api.Up, ""
}
