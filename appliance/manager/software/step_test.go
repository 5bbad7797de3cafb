package software

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/images"
)

// TestStep runs rollouts as text: hosts are declared, facts change, and each step prints the update and its targets.
func TestStep(t *testing.T) {
	datadriven.Walk(t, "testdata/step", func(t *testing.T, path string) {
		site := &script{now: time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC), hosts: map[string]*api.Host{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			return site.run(t, d)
		})
	})
}

type script struct {
	now    time.Time
	hosts  map[string]*api.Host
	update *api.Update
	serial int

	controllers Controllers
	alarms      []*api.Alarm
}

const wantedDigest = images.Digest("sha256:wanted")

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "host": // host NAME personality=worker ceph
		name := d.CmdArgs[0].Key
		h := &api.Host{
			ID: name, Name: name, Phase: api.InService, Personality: "worker",
			HostStatus: api.HostStatus{Availability: api.Available},
		}
		h.Software.Running = &api.Release{Digest: "sha256:old", Version: "1"}
		if d.HasArg("personality") {
			d.ScanArgs(t, "personality", (*string)(&h.Personality))
		}
		if d.HasArg("ceph") {
			h.Components = []api.Component{{Name: "ceph", State: api.Ready}}
		}
		s.hosts[name] = h
		return ""
	case "update": // update parallelism=2
		s.update = &api.Update{
			ID: "u", State: api.Running, Parallelism: 1, Release: api.Release{Digest: wantedDigest, Version: "2"},
			Started: s.now,
		}
		if d.HasArg("parallelism") {
			d.ScanArgs(t, "parallelism", &s.update.Parallelism)
		}
		var names []string
		for name := range s.hosts {
			names = append(names, name)
		}
		slices.SortFunc(names, func(a, b string) int {
			if x, y := s.hosts[a].Personality.RunsControlPlane(), s.hosts[b].Personality.RunsControlPlane(); x != y {
				if y {
					return -1
				}
				return 1
			}
			return strings.Compare(a, b)
		})
		for _, name := range names {
			s.update.Hosts = append(s.update.Hosts, api.HostUpdate{Host: name, Name: name, State: waiting})
		}
		return s.step()
	case "fact": // fact NAME running=2 phase=… fails=reason availability=offline trial cleared gone
		s.fact(t, d)
		return s.step()
	case "votes": // votes c0 c1 c2=away: the first is active
		s.controllers = Controllers{Active: d.CmdArgs[0].Key, Votes: map[string]bool{}}
		for _, arg := range d.CmdArgs {
			s.controllers.Votes[arg.Key] = len(arg.Vals) == 0
		}
		return s.step()
	case "alarm": // alarm KIND ENTITY severity=major pending over: it is there, or gone
		s.alarm(t, d)
		return s.step()
	case "despite": // despite KIND
		s.update.Despite = append(s.update.Despite, d.CmdArgs[0].Key)
		return s.step()
	case "wait": // wait 30m
		pause, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			t.Fatal(err)
		}
		s.now = s.now.Add(pause)
		return s.step()
	case "pause":
		s.update.State = api.Paused
		s.update.PausedBy = "ann"
		s.update.SetReason("", "requested by ann")
		return s.step()
	case "resume":
		for i := range s.update.Hosts {
			if hu := &s.update.Hosts[i]; hu.State == failed {
				hu.State = waiting
				if slices.Contains(refusals(s.hosts[hu.Host]), wantedDigest) {
					hu.State = skipped
				}
			}
		}
		s.update.State = api.Running
		s.update.PausedBy = ""
		return s.step()
	}
	t.Fatalf("unknown command %q", d.Cmd)
	return ""
}

func (s *script) overdue(hu *api.HostUpdate) (bool, time.Duration) {
	return s.now.Sub(cmp.Or(hu.Progressed, hu.Started)) > time.Hour, time.Hour
}

func (s *script) alarm(t *testing.T, d *datadriven.TestData) {
	a := &api.Alarm{
		Condition: api.Condition{
			Kind: d.CmdArgs[0].Key, Entity: d.CmdArgs[1].Key, Severity: api.Major, Text: "it is so", Next: "look",
		},
		State: api.Active,
	}
	s.alarms = slices.DeleteFunc(s.alarms, func(b *api.Alarm) bool { return a.Kind == b.Kind && a.Entity == b.Entity })
	if d.HasArg("severity") {
		d.ScanArgs(t, "severity", (*string)(&a.Severity))
	}
	if d.HasArg("pending") {
		a.State = api.Pending
	}
	if d.HasArg("over") {
		a.QuietSince = s.now
	}
	s.alarms = append(s.alarms, a)
}

func (s *script) fact(t *testing.T, d *datadriven.TestData) {
	name := d.CmdArgs[0].Key
	h := s.hosts[name]
	for _, arg := range d.CmdArgs[1:] {
		value := strings.Join(arg.Vals, " ")
		switch arg.Key {
		case "running":
			h.Software.Running = &api.Release{Digest: "sha256:old", Version: "1"}
			if value == "2" {
				h.Software.Running = &api.Release{Digest: wantedDigest, Version: "2"}
			}
		case "phase":
			h.Software.Phase = api.UpdatePhase(value)
		case "written":
			h.Software.Attempted = h.Software.Attempt
			d.ScanArgs(t, "written", &h.Software.Written)
		case "answers":
			h.Software.Attempted = h.Software.Attempt
		case "fails":
			h.Software.Failures = []api.Failure{{Release: wantedDigest, Version: "2", Reason: value}}
		case "error":
			h.Software.Error = value
		case "cleared":
			h.Software.Cleared = []images.Digest{wantedDigest}
		case "availability":
			h.Availability = api.State(value)
		case "trial":
			h.Software.Trial = value != "no"
		case "rolledback":
			h.Software.Target = withdrawn(h)
		case "gone":
			delete(s.hosts, name)
		default:
			t.Fatalf("unknown fact %q", arg.Key)
		}
	}
}

func (s *script) surroundings() siteState {
	all := slices.Collect(maps.Values(s.hosts))
	return siteState{
		hosts: s.hosts, controllers: s.controllers, holds: hold.Of(s.alarms, all, s.update.Despite), now: s.now,
	}
}

// step steps until nothing changes, writing targets as the manager does, and checks that it comes to rest.
func (s *script) step() string {
	if s.update == nil {
		return ""
	}
	var out strings.Builder
	for round := 0; ; round++ {
		next, targets, successor := step(s.update, s.surroundings(), s.overdue)
		if successor != "" {
			fmt.Fprintf(&out, "hand over to %s\n", successor)
			s.controllers.Active = successor
		}
		for _, w := range targets {
			verb := "withdraw"
			if w.update {
				verb = "want"
			}
			fmt.Fprintf(&out, "%s %s\n", verb, w.host)
			if h := s.hosts[w.host]; h != nil {
				h.Software.Target = withdrawn(h)
				if w.update {
					s.serial++
					h.Software.Wanted = &next.Release
					h.Software.Attempt = fmt.Sprint(s.serial)
				}
			}
		}
		s.update = next
		if len(targets) == 0 && successor == "" {
			break
		}
		if round > 10 {
			return "does not come to rest"
		}
	}
	fmt.Fprintf(&out, "%s", s.update.State)
	if s.update.Reason != "" {
		fmt.Fprintf(&out, ": %s", s.update.Reason)
	}
	// The code is the one that a record gets back after release 0.4 has dropped it.
	rewritten := api.Update{State: s.update.State, Reason: s.update.Reason}
	api.AddCodes(&rewritten)
	if rewritten.ReasonCode != s.update.ReasonCode || rewritten.BlockedBy != s.update.BlockedBy {
		fmt.Fprintf(&out, " (wrong code %q, blocked by %q)", s.update.ReasonCode, s.update.BlockedBy)
	}
	for _, hu := range s.update.Hosts {
		fmt.Fprintf(&out, "\n  %s %s", hu.Name, hu.State)
		if hu.Failure != nil {
			fmt.Fprintf(&out, " (%s)", hu.Failure.Reason)
		}
	}
	return out.String() + "\n"
}

// TestSavedBytes checks that an update follows a host's fallback to the full image, and keeps the figure after the
// host's restart.
func TestSavedBytes(t *testing.T) {
	u := &api.Update{}
	hu := &api.HostUpdate{State: running}
	h := &api.Host{}
	h.Software.Attempt = "1"
	h.Software.Attempted = "1"
	for _, report := range []struct{ written, saved, want int64 }{{1, 90, 90}, {2, 0, 0}, {1, 80, 80}, {0, 0, 80}} {
		h.Software.Written = report.written
		h.Software.Saved = report.saved
		observe(hu, h, u, time.Time{}, func(*api.HostUpdate) (bool, time.Duration) { return false, 0 })
		if hu.Saved != report.want {
			t.Errorf("after %+v: %d", report, hu.Saved)
		}
	}
}

// TestNoteOfUnhealthyHost checks that an update names the reason while it waits for a host that has committed, and
// does not show the phase of an earlier update.
func TestNoteOfUnhealthyHost(t *testing.T) {
	u := &api.Update{Release: api.Release{Digest: wantedDigest}}
	hu := &api.HostUpdate{State: running}
	h := &api.Host{Name: "w1"}
	h.Software.Attempt = "2"
	h.Software.Phase = api.UpdateRolledBack
	inTime := func(*api.HostUpdate) (bool, time.Duration) { return false, 0 }
	observe(hu, h, u, time.Time{}, inTime)
	if hu.Phase != "" {
		t.Errorf("before the host starts, its phase is %s", hu.Phase)
	}
	h.Software.Attempted = "2"
	h.Software.Phase = api.UpdateCommitted
	h.Software.Running = &u.Release
	h.Availability = api.Failed
	h.Reason = "health gate till failed"
	observe(hu, h, u, time.Time{}, inTime)
	if hu.State != running || !strings.Contains(hu.Note, h.Reason) || !strings.Contains(hu.Note, "rollback w1") {
		t.Errorf("the host is %s, with the note %q", hu.State, hu.Note)
	}
	h.Software.Phase = api.UpdateRollingBack
	observe(hu, h, u, time.Time{}, inTime)
	if hu.Note != "" {
		t.Errorf("a host that is rolling back has the note %q", hu.Note)
	}
	h.Availability = api.Available // the uplink check is no health gate of the release
	observe(hu, h, u, time.Time{}, inTime)
	if hu.State != running {
		t.Errorf("an available host that is rolling back is %s", hu.State)
	}
}

// TestNoteOfEarlierFailure checks that a new update does not quote the error of the previous one, and does quote an
// error that remains.
func TestNoteOfEarlierFailure(t *testing.T) {
	hu := &api.HostUpdate{State: running, Started: time.Unix(0, 0)}
	h := &api.Host{}
	h.Software.Attempt = "2"
	h.Software.Attempted = "1"
	h.Software.Phase = api.UpdateRefused
	for _, report := range []struct {
		after       time.Duration
		error, want string
	}{{time.Second, "does not fit", ""}, {time.Minute, "no response", "no response"}} {
		h.Software.Error = report.error
		observe(hu, h, &api.Update{}, hu.Started.Add(report.after),
			func(*api.HostUpdate) (bool, time.Duration) { return false, 0 })
		if hu.Note != report.want {
			t.Errorf("after %s, the note is %q, want %q", report.after, hu.Note, report.want)
		}
	}
}
