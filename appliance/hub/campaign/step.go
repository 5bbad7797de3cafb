// Package campaign decides how a rollout to many sites proceeds. It does no I/O and reads no clock.
//
//	campaign: running ⇄ paused → done | aborted;  running | done → stopped → running | aborted
//	site:     waiting → staging → staged → updating → soaking → done
//	          updating | soaking → failed | lost;  lost → updating | soaking | failed;  any → skipped
//
// Promises: no wave begins before a site has succeeded. A silent site neither blocks a later wave nor counts as a
// success, unless it is a canary, which blocks. A site that is silent or makes no progress since it began counts as
// failed. Time during which the hub was not running counts toward no limit and no soak.
package campaign

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	// restartGrace is the time in which alarms from a site's restarts may clear.
	restartGrace = 5 * time.Minute
	// beginGrace is the time in which a site must report that it has begun.
	beginGrace = 2 * time.Minute
	// reconnectTime is the time after the hub's start in which a silent site may only be slow to reconnect.
	reconnectTime = 5 * time.Minute

	maxRetries = 3  // retries after outages of the hub
	quorum     = 90 // percent of a wave that must be done
)

// Site is what the hub observes of a site.
type Site struct {
	Connected    bool
	LastSeen     time.Time
	Task         api.TaskStatus   // the last one of the campaign's kind that it has reported
	Alarms       []api.FleetAlarm // its active alarms
	Current      bool             // the site has the campaign's version or order, or a newer one
	Excluded     string           // why it cannot take part; empty if it can
	ExcludedCode api.Code         // code of that reason; may be empty
	Elsewhere    bool             // another campaign has precedence
}

// availability is what [Step] keeps of each [Site]. It is small, because a hub takes a step each second.
type availability struct {
	ready    bool // it is connected, and in no other campaign
	hindered bool // it reports why its task does not proceed
}

// World is the input of [Step].
type World struct {
	Now, HubStart time.Time
	Site          func(id string) Site
}

// since returns the time since t, or since the hub's start if that was later.
func (w World) since(t time.Time) time.Duration { return min(w.Now.Sub(t), w.Now.Sub(w.HubStart)) }

// TaskID returns the ID of a site's present attempt.
func TaskID(c *api.Campaign, s *api.CampaignSite) string { return fmt.Sprint(c.ID, ".", s.Attempt) }

// Proceeds reports whether sites of a campaign may stage and begin.
func Proceeds(c *api.Campaign) bool {
	return !c.Closed && (c.State == api.Running || c.State == api.Done)
}

// MayBegin reports whether the campaign and the wave let a site begin.
func MayBegin(c *api.Campaign, s *api.CampaignSite) bool {
	return Proceeds(c) && !c.StageOnly && s.Wave <= c.Wave
}

// Begin returns a site that has begun, or an error of kind Busy if it must wait. It may be repeated.
func Begin(c *api.Campaign, sites []api.CampaignSite, s api.CampaignSite, w World) (api.CampaignSite, error) {
	updating := 0
	for i := range sites {
		// A site between two windows has no time of progress. It could hold its place for a week.
		if other := &sites[i]; other.State == api.TaskUpdating && other.Site != s.Site && !other.Progressed.IsZero() {
			updating++
		}
	}
	site := w.Site(s.Site)
	switch {
	case !MayBegin(c, &s) || !s.State.Pending() && s.State != api.TaskUpdating,
		s.State.Pending() && site.Excluded != "": // since the last step
		return s, api.Busy.Errorf("the campaign does not let the site begin")
	case updating >= c.Parallelism:
		return s, api.Busy.Errorf("%d other sites are updating", updating)
	}
	return begun(s, site, w.Now), nil
}

func begun(s api.CampaignSite, site Site, now time.Time) api.CampaignSite {
	var known []string
	for _, a := range site.Alarms {
		if isMajor(a) {
			known = append(known, a.ID)
		}
	}
	s.Begun = now
	s.Progressed = now
	s.KnownAlarms = strings.Join(known, " ")
	return enter(s, api.TaskUpdating, "", now)
}

func isMajor(a api.FleetAlarm) bool { return a.Severity.Rank() >= api.Major.Rank() }

func enter(s api.CampaignSite, state api.TaskState, reason string, now time.Time) api.CampaignSite {
	if s.State != state {
		s.State = state
		s.Reason = reason
		s.Since = now
		s.ReasonCode = ""
	}
	return s
}

// exclude skips a site that cannot take part.
func exclude(s api.CampaignSite, site Site, now time.Time) api.CampaignSite {
	if s.State != api.TaskSkipped {
		s = enter(s, api.TaskSkipped, site.Excluded, now)
		s.ReasonCode = site.ExcludedCode
	}
	return s
}

// Step returns the next state of a campaign and of its sites. It changes neither argument.
func Step(c api.Campaign, sites []api.CampaignSite, w World) (api.Campaign, []api.CampaignSite) {
	if c.Closed {
		return c, sites
	}
	next := slices.Clone(sites)
	observed := make([]availability, len(sites))
	for i := range next {
		if !next[i].State.Finished() {
			site := w.Site(next[i].Site)
			observed[i] = availability{ready: site.Connected && !site.Elsewhere, hindered: site.Task.Reason != ""}
			next[i] = stepSite(&c, next[i], site, w)
		}
	}
	before := c.State
	if Proceeds(&c) {
		c.Reason = stopReason(&c, next, w)
		if c.Reason != "" {
			c.State = api.Stopped
		}
	}
	if c.State == api.Running {
		advance(&c, next, observed, w)
	}
	if Proceeds(&c) {
		stage(&c, next, observed, w.Now)
	}
	if c.State == api.Done {
		c.Reason = describeFailures(next)
	}
	if c.State != before {
		c.Changed = w.Now
	}
	c.Closed = isOver(&c, next)
	return c, next
}

func stepSite(c *api.Campaign, s api.CampaignSite, site Site, w World) api.CampaignSite {
	task := site.Task
	if task.ID != TaskID(c, &s) {
		task = api.TaskStatus{}
	}
	if s.State == api.TaskSoaking && c.State == api.Aborted && site.Excluded != "" { // a correction would wait for it
		return exclude(s, site, w.Now)
	}
	if !s.State.Pending() {
		s = follow(c, s, site, task, w)
		if s.State.Pending() { // it tries again
			s.Progressed = time.Time{}
		}
		return s
	}
	due := MayBegin(c, &s) && (s.Wave == 0 || s.State != api.TaskWaiting)
	s = track(s, task, due && site.Connected && !site.Elsewhere, w.Now)
	switch {
	case task.State == api.TaskUpdating || task.State == api.TaskDone: // the hub was restored, or took the begin back
		return begun(s, site, w.Now)
	case c.State == api.Aborted:
		return enter(s, api.TaskSkipped, "the campaign was aborted", w.Now)
	case site.Excluded != "":
		return exclude(s, site, w.Now)
	case site.Current:
		return enter(s, api.TaskSkipped, "it is already up to date", w.Now)
	case task.State == api.TaskFailed:
		return enter(s, api.TaskFailed, task.Reason, w.Now)
	case s.Wave > 0 && isStalled(c, &s, w): // it would hold its wave for ever; a canary stops the campaign instead
		return enter(s, api.TaskFailed, "it does not begin: "+cmp.Or(task.Reason, "its download is too slow"), w.Now)
	case task.State == api.TaskStaged && c.StageOnly:
		return enter(s, api.TaskDone, "", w.Now)
	case task.State == api.TaskStaged:
		return enter(s, api.TaskStaged, "", w.Now)
	}
	return s
}

// follow returns the next state of a site that has begun.
func follow(c *api.Campaign, s api.CampaignSite, site Site, task api.TaskStatus, w World) api.CampaignSite {
	switch {
	case task.State == api.TaskFailed:
		if task.Uplink && (task.Outage || w.HubStart.After(s.Begun)) && s.Attempt < maxRetries {
			s.Attempt++
			return enter(s, api.TaskWaiting, "it rolled back during an outage of the hub, and tries again", w.Now)
		}
		return enter(s, api.TaskFailed, task.Reason, w.Now)
	case !site.Connected:
		if min(w.since(site.LastSeen), w.since(s.Begun)) >= time.Duration(c.LostSeconds)*time.Second {
			return enter(s, api.TaskLost, "it is silent since its update", w.Now)
		}
		return s
	case task.State == api.TaskUpdating:
		return watchUpdate(c, s, task, w)
	case task.State == api.TaskDone:
		s = enter(s, api.TaskSoaking, "", w.Now)
		return soak(c, s, site, w.since(s.Since), w.Now)
	case w.since(s.Begun) < beginGrace:
		return s
	case s.State == api.TaskSoaking:
		return enter(s, api.TaskFailed, "it has no record of the update any more", w.Now)
	}
	return enter(s, api.TaskWaiting, "", w.Now) // the permission did not reach it
}

func soak(c *api.Campaign, s api.CampaignSite, site Site, soaked time.Duration, now time.Time) api.CampaignSite {
	duration := time.Duration(c.SoakSeconds) * time.Second
	if soaked < min(restartGrace, duration) {
		return s
	}
	for _, a := range site.Alarms {
		if isMajor(a) && !slices.Contains(strings.Fields(s.KnownAlarms), a.ID) {
			return enter(s, api.TaskFailed, "it has a new alarm: "+a.Kind, now)
		}
	}
	switch {
	case !site.Current:
		return enter(s, api.TaskFailed, "it was rolled back during the soak", now)
	case soaked >= duration:
		return enter(s, api.TaskDone, "", now)
	}
	return s
}

func isFailure(s *api.CampaignSite) bool {
	return (s.State == api.TaskFailed || s.State == api.TaskLost) && !s.Accepted
}

func anyDone(sites []api.CampaignSite) bool {
	return slices.ContainsFunc(sites, func(s api.CampaignSite) bool { return s.State == api.TaskDone })
}

// stopReason returns why a campaign must stop, or "".
func stopReason(c *api.Campaign, sites []api.CampaignSite, w World) string {
	failures := 0
	begun := 0
	for i := range sites {
		s := &sites[i]
		if !s.Begun.IsZero() {
			begun++
		}
		if s.State.Pending() && isStalled(c, s, w) {
			return "canary " + s.Name + " does not begin; roost campaign status --sites shows why"
		}
		if !isFailure(s) {
			continue
		}
		failures++
		if s.Wave == 0 && !c.StageOnly {
			return "canary " + s.Name + ": " + s.Reason
		}
	}
	if failures >= cmp.Or(c.MaxFailures, max(5, begun*2/100)) {
		return describeFailures(sites)
	}
	return ""
}

// describeFailures describes the failures that no person has accepted, or returns "".
func describeFailures(sites []api.CampaignSite) string {
	failures := 0
	last := ""
	for i := range sites {
		if s := &sites[i]; isFailure(s) {
			failures++
			last = s.Name + ": " + s.Reason
		}
	}
	switch failures {
	case 0:
		return ""
	case 1:
		return "1 site has failed, " + last
	}
	return fmt.Sprintf("%d sites have failed, such as %s", failures, last)
}

// tally counts the sites of a campaign's waves that have begun.
type tally struct{ done, failed, open int }

// count counts the newest wave. A site that is silent or in another campaign is open only if it is a canary.
func count(c *api.Campaign, sites []api.CampaignSite, observed []availability) (t tally) {
	for i := range sites {
		switch s := &sites[i]; {
		case s.Wave != c.Wave || s.Accepted:
		case s.State == api.TaskDone:
			t.done++
		case isFailure(s):
			t.failed++
		case s.State == api.TaskSkipped:
		case !s.State.Pending() || s.Wave == 0 && !c.StageOnly || observed[i].ready:
			t.open++
		}
	}
	return t
}

// advance begins the next wave or ends the campaign, if the newest wave allows that.
func advance(c *api.Campaign, sites []api.CampaignSite, observed []availability, w World) {
	t := count(c, sites, observed)
	passed := t.done*100 >= quorum*(t.done+t.failed+t.open)
	switch {
	case t.open > 0 && (c.Wave == 0 || c.Wave == c.Last || !passed):
	case c.Wave == 0 && !c.StageOnly && !anyDone(sites):
		promote(c, sites, observed)
	case c.Wave == c.Last:
		if w.Now.Sub(w.HubStart) >= min(reconnectTime, time.Duration(c.SoakSeconds)*time.Second) {
			c.State = api.Done
		}
	case !passed:
		c.State = api.Stopped
		c.Reason = fmt.Sprintf("%d of %d sites of wave %d have failed", t.failed, t.done+t.failed, c.Wave)
	case !refill(c, sites, observed):
		c.Wave++
	}
}

// refill exchanges the silent sites of the newest wave for connected ones of later waves, so that each wave tests the
// release on its full number of sites. It reports whether the wave must continue. Without replacements it must if most
// sites are silent: an outage of the hub or a carrier would otherwise pass all waves.
func refill(c *api.Campaign, sites []api.CampaignSite, observed []availability) bool {
	var absent, spare []*api.CampaignSite
	silent := 0
	for i := range sites {
		switch s, available := &sites[i], observed[i].ready; {
		case !s.State.Pending():
		case available && s.Wave > c.Wave:
			spare = append(spare, s)
		case !available:
			silent++
			if s.Wave == c.Wave {
				absent = append(absent, s)
			}
		}
	}
	for i := range min(len(absent), len(spare)) {
		absent[i].Wave = spare[i].Wave
		spare[i].Wave = c.Wave
	}
	return len(absent) > 0 && (len(spare) > 0 || 2*silent > len(sites))
}

// promote makes another site a canary, because none of the others has tried. Without any, the campaign is done.
func promote(c *api.Campaign, sites []api.CampaignSite, observed []availability) {
	pending := false
	for i := range sites {
		if s := &sites[i]; s.State.Pending() {
			pending = true
			if observed[i].ready {
				s.Wave = 0
				return
			}
		}
	}
	if !pending {
		c.State = api.Done
	}
}

// stage lets further sites download. A site that is silent or has a problem does not occupy a place.
func stage(c *api.Campaign, sites []api.CampaignSite, observed []availability, now time.Time) {
	free := c.StageParallelism
	for i := range sites {
		if o := &observed[i]; sites[i].State == api.TaskStaging && o.ready && !o.hindered {
			free--
		}
	}
	for _, canaries := range []bool{true, false} {
		for i := range sites {
			s := &sites[i]
			o := &observed[i]
			if s.State == api.TaskWaiting && o.ready && (s.Wave == 0) == canaries && free > 0 {
				*s = enter(*s, api.TaskStaging, s.Reason, now)
				free--
			}
		}
	}
}

// isOver reports whether no site of a campaign will change any more. An update that has succeeded somewhere stays open
// for new sites.
func isOver(c *api.Campaign, sites []api.CampaignSite) bool {
	target := c.Kind == api.CampaignUpdate && !c.StageOnly && c.Wave == c.Last && anyDone(sites)
	if c.State != api.Aborted && (c.State != api.Done || target) {
		return false
	}
	return !slices.ContainsFunc(sites, func(s api.CampaignSite) bool {
		return !s.State.Finished() && s.State != api.TaskLost
	})
}
