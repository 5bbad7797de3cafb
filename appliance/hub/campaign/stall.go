package campaign

import (
	"time"

	"roost/appliance/api"
)

const stalledReason = "its update makes no progress" // frozen: release 0.4 compares it

// track records when a site last made progress. None is expected of a site that waits for its window or
// its turn.
func track(s api.CampaignSite, task api.TaskStatus, expected bool, now time.Time) api.CampaignSite {
	switch {
	case !expected || task.Window || task.Queued:
		s.Progressed = time.Time{}
	case s.Progressed.IsZero() || task.Hosts != s.Hosts || task.Copied > s.Copied:
		s.Progressed = now
		s.Hosts = task.Hosts
		s.Copied = max(s.Copied, task.Copied) // a download that keeps starting again makes no progress
	}
	return s
}

func isStalled(c *api.Campaign, s *api.CampaignSite, w World) bool {
	return !s.Progressed.IsZero() && w.since(s.Progressed) >= time.Duration(c.StallSeconds)*time.Second
}

// watchUpdate returns the next state of a connected site that is updating. If it has stalled, it remains lost until it
// makes progress, also after a restart of the hub.
func watchUpdate(c *api.Campaign, s api.CampaignSite, task api.TaskStatus, w World) api.CampaignSite {
	next := track(s, task, true, w.Now)
	if isStalled(c, &next, w) || s.ReasonCode == api.CodeStalled && next.Progressed.Equal(s.Progressed) {
		next = enter(next, api.TaskLost, stalledReason, w.Now)
		next.Reason = stalledReason // it may have been lost for its silence
		next.ReasonCode = api.CodeStalled
		return next
	}
	return enter(next, api.TaskUpdating, "", w.Now)
}
