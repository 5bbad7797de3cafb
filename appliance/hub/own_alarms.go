package hub

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/alarm"
	"roost/images"
)

const (
	warmUp      = 10 * time.Minute // time after the hub's start, in which sites reconnect
	silentAfter = 10 * time.Minute
	massWindow  = 5 * time.Minute // time in which sites must become silent to share one alarm
	doubledFor  = 15 * time.Minute
	flapLinks   = 6 // within flappingFor
	flappingFor = 30 * time.Minute
	backupAge   = 48 * time.Hour
	longPause   = 24 * time.Hour
)

// episode is a series of events.
type episode struct{ first, last time.Time }

// extend adds an event, and reports whether it begins a new episode because the last one is longer ago than gap.
func (e *episode) extend(now time.Time, gap time.Duration) bool {
	begins := now.Sub(e.last) > gap
	e.last = now
	if begins {
		e.first = now
	}
	return begins
}

func (h *Hub) warmingUp(now time.Time) bool { return now.Sub(h.started) < warmUp }

// hubAlarm returns an alarm about the hub itself.
func hubAlarm(kind string, raised time.Time, text string) []alarm.Alarm {
	a := alarm.New(kind, "hub", raised, api.Sanitize(text, maxText))
	a.Name = "hub"
	return []alarm.Alarm{a}
}

// ownAlarms derives the hub's alarms from its records.
func (h *Hub) ownAlarms(now time.Time) (out []alarm.Alarm) {
	silent := map[string][]*site{}
	sizes := map[string]int{}
	for _, s := range h.byName {
		sizes[s.group]++
		if a, active := s.noQuorumAlarm(now); active {
			out = append(out, a)
		} else if s.state() == api.SiteSilent {
			silent[s.group] = append(silent[s.group], s)
		}
		out = append(out, h.siteAlarms(s, now)...)
	}
	if !h.warmingUp(now) {
		for group, sites := range silent {
			out = append(out, silenceAlarms(group, sites, sizes[group], now)...)
		}
	}
	for _, r := range h.campaigns {
		out = append(out, r.alarms(now)...)
	}
	return out
}

func (h *Hub) siteAlarms(s *site, now time.Time) (out []alarm.Alarm) {
	add := func(kind string, raised time.Time, text string) {
		out = append(out, alarm.NewAbout(s.subject, kind, raised, api.Sanitize(text, maxText)))
	}
	if now.Sub(s.doubled.last) < doubledFor {
		add("site-doubled", s.doubled.first, "two controllers take turns on the site's link")
	} else if now.Sub(s.flapping.last) < flappingFor {
		add("site-flapping", s.flapping.first, "its link ends again and again")
	}
	if !s.Drifted.IsZero() {
		add("site-drifted", s.Drifted, "the site has changed "+strings.Join(s.Report.Drift, ", "))
	}
	if r, since := h.missedTarget(s); r != nil {
		text := "it is missing the " + r.Title() + " of campaign " + r.ID
		if h.skipsRelease(s, r.Releases) {
			text += "; " + images.ErrSkippedRelease.Error()
		}
		add("site-behind", since, text)
	}
	if h.warmingUp(now) {
		return out
	}
	if s.state() == api.SiteCalling && now.Sub(s.calling) >= silentAfter {
		add("site-calling", s.calling.Add(silentAfter), "its machine waits for the installation")
	}
	// The serial of an admission is the time of its signature, and so that of a planned site's last grant.
	expected := s.plan == nil || s.plan.Machine != "" && now.Sub(time.Unix(s.admitted.Serial, 0)) >= time.Hour
	if expected && s.Report == nil && now.Sub(s.Added) >= silentAfter {
		add("site-never-seen", s.Added.Add(silentAfter), "it has not reported since its admission")
	}
	newest := s.Added
	if len(s.backups) > 0 {
		newest = s.backups[0].Time
	}
	if s.link != nil && s.allows(api.AllowBackup) && now.Sub(newest) > backupAge {
		add("site-backup-old", newest.Add(backupAge), "the hub has received no new backup for two days")
	}
	return out
}

func (r *run) alarms(now time.Time) []alarm.Alarm {
	kind := "campaign-paused"
	text := " is on hold: "
	raised := r.Changed
	switch {
	case r.Incomplete():
		kind = "campaign-incomplete"
		text = " is done, but "
	case r.State == api.Stopped:
		kind = "campaign-stopped"
		text = " has stopped: "
	case r.State != api.Paused:
		return nil
	case r.ReasonCode == api.CodePauseRequested: // otherwise no person knows of the pause
		raised = raised.Add(longPause)
		if now.Before(raised) {
			return nil
		}
	}
	a := alarm.New(kind, r.ID, raised, api.Sanitize(r.Title()+text+r.Reason, maxText))
	a.Name = "campaign " + r.ID
	a.Next = "roost campaign status " + r.ID
	a.Groups = r.Groups
	return []alarm.Alarm{a}
}

// silenceAlarms returns one alarm for each silent site of a group, or one for many that became silent together.
func silenceAlarms(group string, silent []*site, size int, now time.Time) (out []alarm.Alarm) {
	slices.SortFunc(silent, func(a, b *site) int { return a.LastSeen.Compare(b.LastSeen) })
	for first, end := 0, 0; first < len(silent); first++ {
		s := silent[first]
		for end < len(silent) && silent[end].LastSeen.Sub(s.LastSeen) <= massWindow {
			end++
		}
		raised := s.LastSeen.Add(max(silentAfter, missedHeartbeats*api.HeartbeatInterval(s.Report.HeartbeatSeconds)))
		if now.Before(raised) {
			continue
		}
		if n := end - first; n >= 3 && n*5 >= size {
			// The scope is coarse, so that the alarm keeps its ID while its first sites return.
			scope := group + s.LastSeen.UTC().Format(" 2006-01-02T15")
			a := alarm.New("sites-silent", scope, raised, fmt.Sprintf("%d of %d sites became silent together", n, size))
			a.Name = "group " + group
			a.Groups = []string{group}
			a.Select = "group=" + group + ",state=" + api.SiteSilent
			a.Next = "roost fleet sites --select " + a.Select
			for _, covered := range silent[first:end] {
				a.Covers = append(a.Covers, covered.id)
			}
			out = append(out, a)
			first = end - 1
			continue
		}
		text := "no heartbeat since " + s.LastSeen.UTC().Format("2006-01-02 15:04 MST")
		out = append(out, alarm.NewAbout(s.subject, "site-silent", raised, text))
	}
	return out
}
