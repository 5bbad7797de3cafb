package host

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fault/hold"
)

// surroundings of a host are what has to do without it.
type surroundings struct {
	hosts []*api.Host // all of the site
	votes []*api.Vote // places of its controllers; none where there always was one
	holds *hold.Holds // of the site's alarms
}

// These functions return what is to be said against a request for a host of a site.

func notInService(h *api.Host, _ surroundings) []api.Objection {
	if h.Phase != api.InService {
		return []api.Objection{{Reason: "it is " + string(h.Phase) + ", not in service", Final: true}}
	}
	return nil
}

func againstLock(h *api.Host, site surroundings) []api.Objection {
	if out := unable(h, api.Locks); out != nil {
		return out
	}
	return slices.Concat(updating(h), irreplaceable(h, site.hosts))
}

func againstShutdown(h *api.Host, site surroundings) []api.Objection {
	out := unable(h, api.Shutdowns)
	if out == nil && h.Availability == api.Offline {
		out = []api.Objection{{Reason: "it is offline: " + h.Reason, Final: true}}
	}
	if out != nil {
		return out
	}
	out = slices.Concat(updating(h), controls(h, site), irreplaceable(h, site.hosts), needed(h, site))
	if h.Stop != nil {
		for _, data := range h.Stop.Unreachable {
			out = append(out, api.Objection{Reason: "nobody could reach " + data + " until it is back"})
		}
	}
	return out
}

// unable returns why a host cannot take a request at all.
func unable(h *api.Host, request string) []api.Objection {
	if out := notInService(h, surroundings{}); out != nil {
		return out
	}
	if !slices.Contains(h.Supports, request) {
		reason := "its release does not support " + request + " requests; update it"
		return []api.Objection{{Reason: reason, Final: true}}
	}
	return nil
}

func updating(h *api.Host) []api.Objection {
	if !h.Software.Updating() {
		return nil
	}
	return []api.Objection{{Reason: "its update is under way (" + string(h.Software.Phase) + ")"}}
}

// controls objects if the site would have no quorum without the host. Learners have no vote.
func controls(h *api.Host, site surroundings) []api.Objection {
	votes := site.votes
	if len(votes) == 0 { // a site that always had one controller records none
		for _, other := range site.hosts {
			if other.Phase == api.InService && other.Personality.RunsControlPlane() {
				votes = append(votes, &api.Vote{Host: other.ID, State: api.Voter})
			}
		}
	}
	voters := slices.DeleteFunc(slices.Clone(votes), func(v *api.Vote) bool { return v.State != api.Voter })
	reason := h.QuorumRisk(site.hosts, votes)
	switch only := len(voters) == 1 && voters[0].Host == h.ID; {
	case only && len(votes) > 1:
		reason = "it has the only vote of the site's controllers; nothing can be changed until somebody switches it on"
	case only:
		reason = "it is the site's only controller; nothing can be changed until somebody switches it on"
	case reason == "":
		return nil
	}
	return []api.Objection{{Reason: reason}}
}

// needed objects if an alarm says that the host may have the last copy of something.
func needed(h *api.Host, site surroundings) []api.Objection {
	if held := site.holds.On(h); held.HoldsAll() {
		return []api.Objection{{Reason: "the site cannot do without it now, because of " + held.String()}}
	}
	return nil
}

// irreplaceable objects if no other host can run the loads of this one.
func irreplaceable(h *api.Host, site []*api.Host) []api.Objection {
	if h.Stop == nil || len(h.Stop.Loads) == 0 {
		return nil
	}
	for _, other := range site {
		if other.ID != h.ID && takesLoadsOf(other, h) {
			return nil
		}
	}
	return []api.Objection{{Reason: "no other host can run its loads meanwhile: " + strings.Join(h.Stop.Loads, "; ")}}
}

func takesLoadsOf(other, h *api.Host) bool {
	if other.Phase != api.InService || other.Operational != api.Enabled || other.Lock != nil || isOff(other) {
		return false
	}
	return slices.ContainsFunc(h.Components, func(c api.Component) bool {
		runsLoads := c.Name == "kubernetes" || c.Name == "openstack-compute"
		return runsLoads && other.Component(c.Name) != nil
	})
}
