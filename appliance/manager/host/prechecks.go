package host

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/hold"
)

// siteState is the input of the prechecks.
type siteState struct {
	hosts []*api.Host   // all hosts of the site
	votes []*api.Member // members of the store; empty if the site has only ever had one controller
	holds *hold.Holds   // holds from the site's alarms
}

// The following functions return the blockers of a request for a host.

func checkInService(h *api.Host, _ siteState) []api.Blocker {
	if h.Phase != api.InService {
		return []api.Blocker{{Reason: "it is " + string(h.Phase) + ", not in service", Final: true}}
	}
	return nil
}

func precheckLock(h *api.Host, site siteState) []api.Blocker {
	if out := checkInService(h, site); out != nil {
		return out
	}
	return slices.Concat(checkNoUpdate(h), checkWorkloads(h, site.hosts))
}

func precheckShutdown(h *api.Host, site siteState) []api.Blocker {
	out := checkInService(h, site)
	if out == nil && h.Availability == api.Offline {
		out = []api.Blocker{{Reason: "it is offline: " + h.Reason, Final: true}}
	}
	if out != nil {
		return out
	}
	return checkOutage(h, site)
}

// checkOutage returns the reasons why the site needs a running host now.
func checkOutage(h *api.Host, site siteState) []api.Blocker {
	out := slices.Concat(checkNoUpdate(h), checkQuorum(h, site), checkWorkloads(h, site.hosts), checkAlarms(h, site))
	if risk := h.DataRisk(site.hosts); risk != "" {
		out = append(out, api.Blocker{Reason: risk})
	}
	if h.Stop != nil {
		for _, data := range h.Stop.Unreachable {
			out = append(out, api.Blocker{Reason: data + " would be unavailable until it is back"})
		}
	}
	return out
}

func checkNoUpdate(h *api.Host) []api.Blocker {
	if !h.Software.Updating() {
		return nil
	}
	return []api.Blocker{{Reason: "its update is in progress (" + string(h.Software.Phase) + ")"}}
}

// checkQuorum returns a blocker if the site would lose its quorum without the host. Learners do not vote.
func checkQuorum(h *api.Host, site siteState) []api.Blocker {
	votes := site.votes
	if len(votes) == 0 { // a site that has only ever had one controller records no members
		for _, other := range site.hosts {
			if other.Phase == api.InService && other.Personality.RunsControlPlane() {
				votes = append(votes, &api.Member{Host: other.ID, State: api.Voter})
			}
		}
	}
	voters := slices.DeleteFunc(slices.Clone(votes), func(v *api.Member) bool { return v.State != api.Voter })
	reason := h.QuorumRisk(site.hosts, votes)
	switch only := len(voters) == 1 && voters[0].Host == h.ID; {
	case only && len(votes) > 1:
		reason = "it is the only voter among the site's controllers; nothing can be changed until it is powered on"
	case only:
		reason = "it is the site's only controller; nothing can be changed until it is powered on"
	case reason == "":
		return nil
	}
	return []api.Blocker{{Reason: reason}}
}

// checkAlarms returns a blocker if an alarm indicates that the host may have the last copy of some data.
func checkAlarms(h *api.Host, site siteState) []api.Blocker {
	if held := site.holds.On(h); held.HoldsAll() {
		return []api.Blocker{{Reason: "the site needs it now because of " + held.String()}}
	}
	return nil
}

// checkWorkloads returns a blocker if no other host can run the workloads of this one.
func checkWorkloads(h *api.Host, site []*api.Host) []api.Blocker {
	if h.Stop == nil || len(h.Stop.Workloads) == 0 {
		return nil
	}
	for _, other := range site {
		if other.ID != h.ID && canRunWorkloadsOf(other, h) {
			return nil
		}
	}
	reason := "no other host can run its workloads meanwhile: " + strings.Join(h.Stop.Workloads, "; ")
	return []api.Blocker{{Reason: reason}}
}

func canRunWorkloadsOf(other, h *api.Host) bool {
	if other.Phase != api.InService || other.Operational != api.Enabled || other.Lock != nil || isOff(other) {
		return false
	}
	return slices.ContainsFunc(h.Components, func(c api.Component) bool {
		return api.Describe(c.Name).Workloads && other.Component(c.Name) != nil
	})
}
