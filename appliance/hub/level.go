package hub

import (
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/campaign"
	"roost/images"
)

// skipsRelease reports whether a site needs release 0.4 before it can be updated to the releases. Only those
// count that one of its hosts would get.
func (h *Hub) skipsRelease(s *site, releases []api.ReleaseRef) bool {
	lowest := h.lowestLevel(s.Report)
	return slices.ContainsFunc(s.Report.Behind(releases), func(ref api.ReleaseRef) bool {
		to, known := h.levelOf(&ref)
		return known && lowest.Skips(to)
	})
}

// lowestLevel returns the lowest level that the hosts of a site are known to run. A report has no levels, so they are
// those of the releases that the hub has ever had. For another release, the only evidence is the key for passwords,
// which a site that accepts orders reports from release 0.4 on. If there is none, the site's own trial decides.
func (h *Hub) lowestLevel(r *api.FleetReport) images.Level {
	lowest := images.CurrentLevel
	isKeyMissing := r.SealingKey == nil && slices.Contains(r.Allow, api.AllowConfigure)
	for _, host := range r.Hosts {
		if level, known := h.levelOf(host.Running); known {
			lowest = min(lowest, level)
		} else if isKeyMissing {
			return 0
		}
	}
	return lowest
}

// levelOf returns the level of a release, which may be nil.
func (h *Hub) levelOf(ref *api.ReleaseRef) (level images.Level, known bool) {
	if ref == nil || h.releases[ref.Digest] == nil || h.releases[ref.Digest].Level == nil {
		return 0, false
	}
	return *h.releases[ref.Digest].Level, true
}

// splitOutdated separates the sites that need release 0.4 before a campaign.
func (h *Hub) splitOutdated(r *run, sites []*site) (ready, outdated []*site) {
	for _, s := range sites {
		if r.Kind == api.CampaignUpdate && h.skipsRelease(s, r.Releases) {
			outdated = append(outdated, s)
		} else {
			ready = append(ready, s)
		}
	}
	return ready, outdated
}

// skipOutdated returns the steps of such sites. They are in the last wave, which takes them back after that update.
func skipOutdated(c *api.Campaign, outdated []*site, now time.Time) (steps []api.CampaignSite) {
	for _, s := range outdated {
		step := api.CampaignSite{Site: s.id, Name: s.name, Wave: c.Last, State: api.TaskWaiting}
		step = campaign.Skip(step, images.ErrSkippedRelease.Error(), now)
		step.ReasonCode = api.CodeSkipsRelease
		steps = append(steps, step)
	}
	return steps
}

// describeOutdated returns why a campaign leaves such sites out, or "" if there are none.
func describeOutdated(outdated []*site) string {
	switch len(outdated) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("site %s cannot be updated: %v", outdated[0].name, images.ErrSkippedRelease)
	}
	return fmt.Sprintf("%d sites, such as %s, cannot be updated: %v", len(outdated), outdated[0].name,
		images.ErrSkippedRelease)
}
