package notify

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
)

// scene is a site with one receiver, whose clock the test sets.
type scene struct {
	t        *testing.T
	receiver api.Receiver
	delivery delivery
	alarms   map[string]*api.Alarm
	serviced map[string]bool
	log      []*api.Entry
	merged   *fault.Merged
	now      time.Time
	serial   int
	away     bool // the receiver
	got      []*api.Notification
	writes   int
}

func newScene(t *testing.T) *scene {
	start := time.Date(2026, 12, 20, 9, 0, 0, 0, time.UTC)
	return &scene{
		t: t, now: start, alarms: map[string]*api.Alarm{}, serviced: map[string]bool{},
		receiver: api.Receiver{Name: "r", Type: api.Webhook}, delivery: delivery{Summary: start},
	}
}

func (s *scene) tell(a *api.Alarm, change string) {
	s.serial++
	s.log = append(s.log, &api.Entry{
		ID: fmt.Sprintf("%018x", s.serial), Time: s.now, Change: change, Alarm: a.ID, Condition: a.Condition,
		Title: a.Title, Raised: a.Raised,
	})
}

func (s *scene) raise(kind, entity string, severity api.Severity) *api.Alarm {
	a := &api.Alarm{
		ID: kind + " " + entity, Condition: api.Condition{Kind: kind, Entity: entity, Severity: severity},
		State: api.Active, Raised: s.now,
	}
	s.alarms[a.ID] = a
	s.tell(a, "raised")
	return a
}

// clear ends an alarm whose cause was gone for as long as its kind asks for, a minute.
func (s *scene) clear(a *api.Alarm) {
	ended := *a
	ended.State = api.Cleared
	ended.Cleared = s.now.Add(-time.Minute)
	s.alarms[a.ID] = &ended
	s.tell(a, "cleared")
}

// after lets time go by, and returns the messages that arrive meanwhile: when, what, and about which kinds of alarm.
func (s *scene) after(d time.Duration) (got []string) {
	s.t.Helper()
	began := s.now
	again := time.Time{}
	seen := -1
	for ; s.now.Sub(began) < d; s.now = s.now.Add(time.Second) {
		if s.away || len(s.log) == seen && s.now.Before(again) {
			continue
		}
		for range 10 {
			m := s.moment()
			before := s.delivery.Cursor
			next, message, at := s.delivery.next(&s.receiver, m)
			s.delivery = next
			again = at
			seen = len(s.log)
			if before != next.Cursor {
				s.writes++
			}
			if message == nil {
				break
			}
			s.got = append(s.got, message)
			got = append(got, fmt.Sprintf("%s %s", s.now.Sub(began), describe(message)))
		}
	}
	return got
}

func (s *scene) moment() *siteState {
	m := &siteState{now: s.now, alarms: map[string]*api.Alarm{}, inMaintenance: s.serviced}
	var all []*api.Alarm
	for id, a := range s.alarms {
		copied := *a
		m.alarms[id] = &copied
		all = append(all, &copied)
	}
	fault.Explain(all, nil)
	for _, e := range s.log {
		if e.ID > s.delivery.Cursor {
			m.log.add(e)
		}
	}
	if s.merged != nil && s.merged.Last > s.delivery.Cursor {
		m.merged = s.merged
	}
	return m
}

func describe(m *api.Notification) string {
	words := []string{m.Change, m.Alarm.Kind}
	for _, other := range m.Others {
		words = append(words, other.Kind)
	}
	if rest := m.More - len(m.Others); rest > 0 {
		words = append(words, fmt.Sprintf("+%d", rest))
	}
	return strings.Join(words, " ")
}

func (s *scene) want(d time.Duration, want ...string) {
	s.t.Helper()
	if got := s.after(d); !slices.Equal(got, want) {
		s.t.Errorf("within %s come\n%q, want\n%q", d, got, want)
	}
}

// TestWaits: people hear of what is urgent at once, of the rest together, and of what was over by itself never.
func TestWaits(t *testing.T) {
	s := newScene(t)
	disk := s.raise("disk-failing", "host/a/disk/1", api.Major)
	s.want(50 * time.Second)
	s.raise("memory-errors", "host/b/module/1", api.Minor)
	s.want(20*time.Second, "10s raised disk-failing memory-errors")
	worse := *disk
	worse.Severity = api.Critical
	worse.Changed = s.now
	s.alarms[disk.ID] = &worse
	s.tell(&worse, "worse")
	s.want(time.Second, "0s worse disk-failing")
	short := s.raise("service-failed", "host/a/service/x", api.Major)
	s.want(40 * time.Second)
	s.alarms[short.ID].QuietSince = s.now
	s.want(59 * time.Second)
	s.clear(short)
	s.want(5 * time.Minute)
	s.clear(&worse)
	s.want(2*time.Minute, "1m0s cleared disk-failing")
	if got := s.got[len(s.got)-1]; got.Alarm.Cleared.IsZero() || got.Alarm.Raised != disk.Raised {
		t.Errorf("the last message does not tell how long it was: %+v", got.Alarm)
	}
	s.raise("disk-worn", "host/a/disk/1", api.Warning)
	s.want(time.Hour)
	s.want(24*time.Hour, "21h51m0s summary memory-errors disk-worn")
}

// TestAway: a receiver that comes back after an hour hears of everything that people had to hear of, and of nothing
// else.
func TestAway(t *testing.T) {
	s := newScene(t)
	s.away = true
	over := s.raise("bmc-refused", "host/c", api.Major)
	s.after(20 * time.Minute)
	s.clear(over)
	offline := s.raise("host-offline", "host/b", api.Major)
	link := s.raise("link-down", "host/b/link/eth0", api.Major)
	s.after(10 * time.Minute)
	s.clear(offline)
	s.clear(link)
	short := s.raise("service-failed", "host/a/service/x", api.Major)
	s.after(90 * time.Second)
	s.clear(short)
	s.raise("disk-failing", "host/a/disk/2", api.Major)
	s.after(28 * time.Minute)
	s.away = false
	s.want(time.Minute, "0s raised bmc-refused host-offline disk-failing", "0s cleared bmc-refused host-offline")
	s.want(time.Hour)
}

// TestMerged: a receiver that was away for longer than the event log reaches back hears once how many alarms it missed.
func TestMerged(t *testing.T) {
	s := newScene(t)
	s.away = true
	s.serial = 10
	s.merged = &fault.Merged{Last: fmt.Sprintf("%018x", 7), Alarms: 3, Worst: api.Major, Since: s.now,
		Until: s.now.Add(time.Hour)}
	s.after(24 * time.Hour)
	s.delivery.Summary = s.now
	s.away = false
	s.want(time.Hour, "0s raised alarms-merged")
	if text := body(s.got[0]); !strings.Contains(text, "3 alarms were raised and cleared") {
		t.Errorf("it hears %q", text)
	}
	s.raise("disk-failing", "host/a/disk/1", api.Major)
	s.want(time.Hour, "1m0s raised disk-failing")
}

// TestConsequences: who switches a host off hears of one alarm, and later of what did not come back with it.
func TestConsequences(t *testing.T) {
	s := newScene(t)
	link := s.raise("link-down", "host/a/link/eth0", api.Major)
	service := s.raise("service-failed", "host/a/service/x",
		api.Major)
	s.after(5 * time.Second)
	offline := s.raise("host-offline", "host/a", api.Major)
	s.want(10*time.Minute, "1m0s raised host-offline")
	s.alarms[link.ID].QuietSince = s.now
	s.clear(offline)
	s.want(10*time.Second, "0s raised service-failed")
	s.clear(link)
	s.want(2*time.Minute, "50s cleared host-offline")
	_ = service
}

// TestAside: what is shelved, acknowledged, or on a host that somebody works on needs no message.
func TestAside(t *testing.T) {
	s := newScene(t)
	s.serviced["host/a"] = true
	s.raise("disk-failing", "host/a/disk/1", api.Major)
	shelved := s.raise("disk-failing", "host/b/disk/1", api.Major)
	shelved.Shelved = &api.Annotation{Until: s.now.Add(time.Hour)}
	s.want(59 * time.Minute)
	s.want(2*time.Minute, "1m0s raised disk-failing")
	delete(s.serviced, "host/a")
	s.want(2*time.Minute, "0s raised disk-failing")
}

// TestLockHidesNoNews: maintenance of a host explains neither a custom alarm nor an outage of the entire site.
func TestLockHidesNoNews(t *testing.T) {
	for kind, entity := range map[string]string{"custom": "host/a/person/leak", "site-address-lost": "host/a"} {
		s := newScene(t)
		s.serviced["host/a"] = true
		s.raise(kind, entity, api.Major)
		s.want(2*time.Minute, "1m0s raised "+kind)
	}
}

// TestReminders: a critical alarm that nobody works on is told again after 30 minutes, then every 4 hours.
func TestReminders(t *testing.T) {
	s := newScene(t)
	a := s.raise("ceph-stopped", "ceph", api.Critical)
	s.want(5*time.Hour, "10s raised ceph-stopped", "30m10s reminder ceph-stopped", "4h30m10s reminder ceph-stopped")
	a.Acknowledged = &api.Annotation{By: "operator/ann"}
	s.want(12 * time.Hour)
}

// TestBurst: a storm of alarms is one message with their number, then one in 5 minutes, unless something worse comes.
func TestBurst(t *testing.T) {
	s := newScene(t)
	for i := range 100 {
		s.raise("disk-failing", fmt.Sprintf("host/%d/disk/1", i), api.Major)
	}
	s.after(time.Minute)
	got := s.after(time.Second)
	if len(got) != 1 || !strings.HasSuffix(got[0], " +80") {
		t.Fatalf("100 alarms are told as %q", got)
	}
	for i := range 60 {
		s.raise("disk-errors", fmt.Sprintf("host/x%d/disk/1", i), api.Major)
		if more := s.after(time.Second); len(more) > 0 {
			t.Fatalf("in the storm comes %q", more)
		}
	}
	s.raise("ceph-stopped", "ceph", api.Critical)
	if got := s.after(15 * time.Second); len(got) != 1 ||
		!strings.HasPrefix(got[0], "10s raised ceph-stopped disk-errors") {
		t.Errorf("the critical alarm is told as %q", got)
	}
	for _, a := range s.alarms {
		s.clear(a)
	}
	if got := s.after(10 * time.Minute); len(got) != 1 || !strings.HasPrefix(got[0], "1m0s cleared ceph-stopped") {
		t.Errorf("the end is told as %q", got)
	}
	if b, err := json.Marshal(s.delivery); err != nil || len(b) > 1000 {
		t.Errorf("%v: %d bytes stay of the storm", err, len(b))
	}
}

// TestSeverity: a receiver for what is severe hears of nothing else, and of an alarm that becomes so.
func TestSeverity(t *testing.T) {
	s := newScene(t)
	s.receiver.Severity = api.Major
	a := s.raise("filesystem-full", "host/a/filesystem/var", api.Minor)
	s.raise("messages-undelivered", "receiver/r", api.Major)
	s.want(24 * time.Hour)
	a.Severity = api.Major
	a.Changed = s.now
	s.tell(a, "worse")
	s.want(2*time.Minute, "0s raised filesystem-full")
}

// TestClock: the site's clock is set by an hour, back and forth.
func TestClock(t *testing.T) {
	s := newScene(t)
	s.raise("disk-failing", "host/a/disk/1", api.Major)
	s.now = s.now.Add(-time.Hour)
	s.want(time.Minute, "0s raised disk-failing")
	a := s.raise("disk-failing", "host/a/disk/2", api.Major)
	s.now = s.now.Add(time.Hour)
	s.want(time.Minute, "0s raised disk-failing")
	s.now = s.now.Add(-time.Hour)
	s.clear(a)
	s.want(2*time.Minute, "1m0s cleared disk-failing")
}

// TestFewWrites: the place in the log follows without a write for each event.
func TestFewWrites(t *testing.T) {
	s := newScene(t)
	for range 1000 {
		a := s.raise("service-failed", "host/a/service/x", api.Major)
		s.after(2 * time.Second)
		s.clear(a)
	}
	s.after(time.Hour)
	if s.writes > 11 || len(s.got) > 0 {
		t.Errorf("2000 events without a message cost %d writes, and %d messages", s.writes, len(s.got))
	}
}
