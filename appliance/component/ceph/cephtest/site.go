package cephtest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

// Site is the host "one" with its steps and its loop, in a world with other hosts' OSDs.
type Site struct {
	*World
	Agent     *ceph.Agent
	Config    *spec.Config
	Placement *api.Placement
}

// WithSite runs a test on a cluster that was brought up with a configuration.
func WithSite(t *testing.T, config *spec.Config, test func(*Site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &Site{World: NewWorld(t), Config: config, Placement: PlacedOn("id-one")()}
		s.Reboot()
		if err := s.Ensure(s.Agent, config); err != nil {
			t.Fatal(err)
		}
		test(s)
	})
}

// Reboot starts a new daemon.
func (s *Site) Reboot() {
	s.Agent = s.NewAgent()
	s.Left = -1
	s.Agent.Placement = func() *api.Placement { return s.Placement }
}

// RunAgent runs the steps and then the loop for two minutes, and returns the report and the error of the steps.
func (s *Site) RunAgent() (status api.ServiceStatus, err error) {
	time.Sleep(time.Minute) // the cached status expires
	_ = s.Ensure(s.Agent, s.Config)
	ctx, cancel := context.WithTimeout(s.T.Context(), 2*time.Minute)
	defer cancel()
	var loop sync.WaitGroup
	loop.Go(func() { _ = s.Agent.Run(ctx) })
	loop.Wait()
	err = s.Ensure(s.Agent, s.Config)
	s.Agent.Report(s.Config, &status)
	return status, err
}

// Converge is run for a site whose steps must succeed.
func (s *Site) Converge() api.ServiceStatus {
	s.T.Helper()
	status, err := s.RunAgent()
	if err != nil {
		s.T.Fatal(err)
	}
	return status
}

// Depart publishes a placement with these departures.
func (s *Site) Depart(list ...api.Departure) {
	s.Placement = s.Placement.Clone()
	s.Placement.Revision++
	s.Placement.Departures = list
}

// Alarms returns the alarms of the cluster and of the disks, one in each line.
func (s *Site) Alarms() string {
	f := &component.Faults{Host: "host/1", Node: "one", Now: time.Now()}
	s.RunCheck(s.Agent, "ceph", s.Config, f)
	s.RunCheck(s.Agent, "ceph-disks", s.Config, f)
	return componenttest.Lines(s.T, f.Conditions())
}

// WantAlarm requires alarms with all of these texts, or no alarm if there is no text.
func (s *Site) WantAlarm(parts ...string) {
	s.T.Helper()
	got := s.Alarms()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			s.T.Errorf("no %q among the alarms %q", part, got)
		}
	}
	if len(parts) == 0 && got != "" {
		s.T.Errorf("alarms %q", got)
	}
}

// Grow adds hosts b, c and so on with one OSD each.
func (s *Site) Grow(hosts int) api.ServiceStatus {
	for i := range hosts {
		s.AddOSDs(string(rune('b'+i)), fmt.Sprintf("10.77.0.%d", 3+i), 1)
	}
	return s.Converge()
}

// IdOf returns the ID of the OSD on a disk.
func (s *Site) IdOf(path string) (id int) {
	found, err := s.InspectDisk(path)
	if err != nil || found.OSD == nil {
		s.T.Fatalf("disk %s has %v: %v", path, found, err)
	}
	fmt.Sscan(found.OSD.Meta["whoami"], &id)
	return id
}

// Damage makes the OSD of a disk fail at each start, and returns its unit. Its label stays readable.
func (s *Site) Damage(path string) (unit string) {
	o := &osd.Record{ID: s.IdOf(path)}
	unit = o.Unit().Name
	s.Damaged = osd.MemberOf(s.OSDs, o).UUID
	s.Units[unit] = "activating"
	s.Groups = "active+undersized+degraded"
	s.MarkDown(unit)
	return unit
}

// Starts runs the steps and the loop, and counts the starts of a unit.
func (s *Site) Starts(unit string) int {
	before := len(s.Acts)
	_, _ = s.RunAgent()
	return strings.Count(fmt.Sprint(s.Acts[before:]), "start "+unit)
}

// WantRules converges, and requires these rules for the pools. The last one applies to all further pools.
func (s *Site) WantRules(want ...string) {
	s.T.Helper()
	s.Converge()
	for i, p := range s.Pools {
		if got := s.Crush().Rules[p.Rule].Name; got != want[min(i, len(want)-1)] {
			s.T.Errorf("pool %s has the rule %s, want %q", p.Name, got, want)
		}
	}
}

// Order publishes a placement with a repair.
func (s *Site) Order(action, osd string) {
	s.Depart()
	s.Placement.Repair = &api.CephRepair{ID: s.Placement.Revision, Action: action, Host: "id-one", OSD: osd,
		Until: time.Now().Add(api.CephRepairPeriod)}
}

// WantRepair runs a repair, which must succeed if refusal is empty.
func (s *Site) WantRepair(action, osd, refusal string) {
	s.T.Helper()
	s.Order(action, osd)
	status, _ := s.RunAgent()
	if r := status.CephRepair; !r.Ends(s.Placement.Repair) || !strings.Contains(r.Error, refusal) ||
		refusal == "" && r.Error != "" {
		s.T.Errorf("%s %s has the result %+v, want %q", action, osd, r, refusal)
	}
}
