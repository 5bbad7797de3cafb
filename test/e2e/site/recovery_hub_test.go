package site

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

const (
	throughHub = "--site=hub:" + e2e.SiteName
	// hubRecoveryLimit is the longest time from the loss of the quorum to its recovery through the hub.
	hubRecoveryLimit = 5 * time.Minute
)

// rejoinAndJoinHub returns the site to three voters, of which the survivor is not the active one. The hub will then
// still have the link of a destroyed controller, which is the slower case.
func (s *site) rejoinAndJoinHub(ctx context.Context) error {
	if err := s.Script(ctx, s.MachineOf(survivor), "ip route flush type blackhole"); err != nil {
		return err
	}
	for _, name := range lostControllers() {
		if err := s.MachineOf(name).PowerOn(ctx); err != nil {
			return err
		}
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	if err := s.JoinHub(ctx, lab.Gateway); err != nil {
		return err
	}
	return s.Poll(ctx, time.Second, func() error {
		active, err := s.Active(ctx)
		if err != nil {
			return err
		}
		if active != survivor {
			return s.Roost(ctx, "host", "list", throughHub)
		}
		if err := s.Roost(ctx, "site", "handover"); err != nil {
			return err
		}
		return errors.New(survivor + " was active")
	})
}

// recoverThroughHub has the survivor refuse all connections from this computer, as a site behind NAT does.
func (s *site) recoverThroughHub(ctx context.Context) error {
	const refuse = `nft 'add table ip behind-nat
		add chain ip behind-nat input { type filter hook input priority -10; }
		add rule ip behind-nat input ip saddr ` + lab.Gateway + ` tcp flags & (syn | ack) == syn drop'`
	if err := s.Script(ctx, s.MachineOf(survivor), refuse); err != nil {
		return err
	}
	for _, name := range lostControllers() {
		if err := s.MachineOf(name).SetCable(false); err != nil { // the end of a container would close its link
			return err
		}
		if err := s.MachineOf(name).PowerOff(); err != nil {
			return err
		}
	}
	start := time.Now()
	if err := s.Refused(ctx, []string{"cannot reach"}, "site", "status"); err != nil {
		return err
	}
	if err := s.diagnoseThroughHub(ctx, start); err != nil {
		return err
	}
	lost := strings.Join(lostControllers(), ",")
	if err := s.Refused(ctx, []string{"add --yes"}, s.recoverQuorum(throughHub, "--lost", lost)...); err != nil {
		return err
	}
	if err := s.Roost(ctx, s.recoverQuorum(throughHub, "--lost", lost, "--yes")...); err != nil {
		return err
	}
	s.Figure("from the loss of two controllers to an active one, through the hub (target 5 min)", e2e.Since(start))
	if took := time.Since(start); took > hubRecoveryLimit {
		return fmt.Errorf("the recovery took %s", took)
	}
	for _, name := range lostControllers() {
		if err := s.Roost(ctx, "host", "forget", name, throughHub); err != nil {
			return err
		}
	}
	return s.Roost(ctx, "audit", throughHub)
}

// diagnoseThroughHub waits for the hub's alarm, and follows the manual.
func (s *site) diagnoseThroughHub(ctx context.Context, start time.Time) error {
	err := s.Poll(ctx, 2*time.Second, func() error {
		var alarms []api.FleetAlarm
		if err := s.Query(ctx, &alarms, "fleet", "alarms", "--kind", "site-no-quorum"); err != nil || len(alarms) > 0 {
			return err
		}
		return errors.New("the hub has not raised site-no-quorum")
	})
	if err != nil {
		return err
	}
	s.Figure("from the loss of two controllers to the hub's alarm", e2e.Since(start))
	for _, args := range [][]string{
		{"fleet", "show", e2e.SiteName},
		{"site", "status", throughHub},
		{"alarm", "list", throughHub + "/" + survivor},
		{"host", "logs", survivor, "--grep", "diagnostic link", throughHub},
		{"support", s.Path("support.tar.gz"), throughHub},
	} {
		if err := s.Roost(ctx, args...); err != nil {
			return err
		}
	}
	return s.Refused(ctx, []string{"only diagnosis and recovery"}, "host", "lock", "worker-0", throughHub)
}
