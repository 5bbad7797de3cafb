package site

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
	"roost/test/scenario"
)

// TestControllers takes the three controllers of a site away one by one: by their power, in order, for an update, and
// for good.
func TestControllers(t *testing.T) {
	s := start(t, "controllers")
	s.BuildEdge("2")
	s.installThree()
	s.outageSteps()
	graphsExist, graphsContinue := s.keepGraphs()
	s.Step("the worker's usage is in the graphs", graphsExist)
	s.Step("the active controller loses its power: another takes over", s.loseActive)
	s.Step("the graphs have survived, and continue", graphsContinue)
	s.Step("a second one loses its power, too: the last one reports it", s.loseMajority)
	s.Step("both come back, and follow", s.regainController)
	s.Step("all lose their power at once, and come back", s.darkSite)
	s.Step("all lose their power, and one controller boots: it reports what is wrong", s.bootAlone)
	s.Step("the others boot: it becomes a full member", s.bootOthers)
	s.Step("hand over in order", s.handOver)
	s.Step("return to a backup: the other controllers join again", s.restoreControllers)
	s.Step("update all, one controller at a time", s.updateControllers)
	s.Step("a controller is lost for good: a blank machine takes its place", s.replaceController)
	s.verifySteps()
}

// installThree are the steps that make a site of three controllers and a worker, in containers.
func (s *site) installThree() {
	s.T.Helper()
	s.MakeSite(e2e.Containers("1"))
	s.InstallPair()
	s.Step("approve two more controllers", s.GrowToThree)
}

// loseActive checks a failover: hosts report to the next controller, which finds the lost one offline.
func (s *site) loseActive(ctx context.Context) error {
	_, next, err := s.LoseActive(ctx)
	if err != nil {
		return err
	}
	since := time.Now()
	if err := s.AwaitReport(ctx, "worker-0", since); err != nil {
		return err
	}
	if err := s.AwaitReport(ctx, next, since); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, "host-offline") })
}

// loseMajority leaves one controller, which can change nothing but still tells what is wrong.
func (s *site) loseMajority(ctx context.Context) error {
	name, err := s.Active(ctx)
	if err != nil {
		return err
	}
	if err := s.MachineOf(name).PowerOff(); err != nil {
		return err
	}
	start := time.Now()
	lost := siteFault{kind: "quorum-lost", on: "site"}
	soon, cancel := context.WithTimeout(ctx, scenario.Stretch(3*namedWithin))
	defer cancel()
	if err := s.Eventually(soon, func() error {
		var list []api.Alarm
		err := s.Query(soon, &list, "alarm", "list", "--all")
		a := lost.isIn(list)
		if a == nil || a.State != api.Active || !strings.Contains(a.Text, name) ||
			!e2e.HasAlarm(list, "host-offline") {
			return fmt.Errorf("the last controller reports %v: %w", list, err)
		}
		return err
	}); err != nil {
		return err
	}
	s.Figure("from the loss of a second controller to its alarm", e2e.Since(start))
	status, err := s.SiteStatus(ctx)
	if err != nil || !status.Stale {
		return fmt.Errorf("without quorum the status is %+v: %w", status, err)
	}
	for _, m := range status.Store.Members {
		logs := func() error { return s.Roost(ctx, "host", "logs", m.Name, "--lines", "3") }
		if m.UnreachableSince.IsZero() {
			if err == nil {
				err = s.Eventually(ctx, logs)
			}
		}
	}
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "status"); err != nil {
		return err
	}
	return s.Roost(ctx, "alarm", "list")
}

func (s *site) regainController(ctx context.Context) error {
	for _, name := range []string{"controller-0", "controller-1", "controller-2"} {
		if err := s.MachineOf(name).PowerOn(ctx); err != nil { // those that are on stay as they are
			return err
		}
	}
	return s.AwaitVoters(ctx, 3)
}

// darkSite takes the power from every machine: the controllers must find each other before any of them can serve.
func (s *site) darkSite(ctx context.Context) error {
	return s.powerCycle(ctx, "worker-0", "controller-0", "controller-1", "controller-2")
}

// bootAlone starts one controller of a site that is off. It answers from its own copy, and accepts no change.
func (s *site) bootAlone(ctx context.Context) error {
	for _, name := range []string{"worker-0", "controller-0", "controller-1", "controller-2"} {
		if err := s.MachineOf(name).PowerOff(); err != nil {
			return err
		}
	}
	start := time.Now()
	if err := s.MachineOf("controller-1").PowerOn(ctx); err != nil {
		return err
	}
	lost := siteFault{kind: "quorum-lost", on: "site"}
	if err := s.Eventually(ctx, func() error {
		var list []api.Alarm
		err := s.Query(ctx, &list, "alarm", "list")
		if a := lost.isIn(list); a == nil || !strings.Contains(a.Text, "controller-0") {
			return fmt.Errorf("the only controller reports %v: %w", list, err)
		}
		return err
	}); err != nil {
		return err
	}
	s.Figure("from the power of one controller to its alarm", e2e.Since(start))
	if status, err := s.SiteStatus(ctx); err != nil || !status.Stale || len(status.Store.Members) != 3 {
		return fmt.Errorf("without quorum the status is %+v: %w", status, err)
	}
	if err := s.Eventually(ctx,
		func() error { return s.Roost(ctx, "host", "logs", "controller-1", "--lines", "3") }); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"cannot change the site"}, "alarm", "raise", "leak", "water"); err != nil {
		return err
	}
	return s.Refused(ctx, []string{"cannot sign in", "roost site status"}, "console")
}

func (s *site) bootOthers(ctx context.Context) error {
	start := time.Now()
	if err := s.MachineOf("worker-0").PowerOn(ctx); err != nil {
		return err
	}
	if err := s.regainController(ctx); err != nil {
		return err
	}
	if err := s.AwaitReport(ctx, "worker-0", start); err != nil {
		return err
	}
	return s.AwaitReport(ctx, "controller-1", start)
}

func (s *site) powerCycle(ctx context.Context, names ...string) error {
	for _, name := range names {
		if err := s.MachineOf(name).PowerOff(); err != nil {
			return err
		}
	}
	start := time.Now()
	for _, name := range names {
		if err := s.MachineOf(name).PowerOn(ctx); err != nil {
			return err
		}
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	s.Figure("from a dark site to three votes", e2e.Since(start))
	return s.AwaitReport(ctx, "worker-0", start)
}

func (s *site) handOver(ctx context.Context) error {
	before, err := s.Active(ctx)
	if err != nil {
		return err
	}
	start := time.Now()
	if err := s.Roost(ctx, "site", "handover"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "release", "use", s.Digest("1")); err != nil {
		return err
	}
	s.Figure("from the order to hand over to a change of the site", e2e.Since(start))
	if after, err := s.Active(ctx); err != nil || after == before {
		return fmt.Errorf("after %s handed over, %s is active: %w", before, after, err)
	}
	return nil
}

// restoreControllers changes the configuration after a backup, restores that, and checks that the change is undone.
func (s *site) restoreControllers(ctx context.Context) error {
	if err := s.Roost(ctx, "site", "backup", s.Path("site.backup")); err != nil {
		return err
	}
	const entry = "10.77.0.9 added.example"
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Hosts = append(c.Hosts, entry) }); err != nil {
		return err
	}
	start := time.Now()
	// Another controller than the one that made the backup may be the active one.
	if err := s.Roost(
		ctx, "site", "restore", s.Path("site.backup"), "--root-key", s.Path("site", "root.key"), "--yes",
	); err != nil {
		return err
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	s.Figure("from the order to restore the site to three votes", e2e.Since(start))
	var config spec.SiteConfig
	if err := s.Query(ctx, &config, "site", "config"); err != nil {
		return err
	}
	if slices.Contains(config.Hosts, entry) {
		return fmt.Errorf("after the restore the site still has the host entry %q", entry)
	}
	return nil
}

// updateControllers checks that the site has an active controller at every moment of an update.
func (s *site) updateControllers(ctx context.Context) error {
	if err := s.Publish(ctx, "2"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--only", "worker-0", "--wait"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return e2e.HasAlarm(list, "releases-differ")
	}); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--wait"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return !e2e.HasAlarm(list, "releases-differ")
	}); err != nil {
		return err
	}
	for _, name := range []string{"worker-0", "controller-0", "controller-1", "controller-2"} {
		if _, err := s.AwaitHost(ctx, name, s.Runs("2")); err != nil {
			return err
		}
	}
	return s.AwaitVoters(ctx, 3)
}

// replaceController loses a controller that is not the first, which holds the components' control planes.
func (s *site) replaceController(ctx context.Context) error {
	if err := s.MachineOf("controller-2").PowerOff(); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "forget", "controller-2"); err != nil {
		return err
	}
	if err := s.JoinController(ctx, "controller-3"); err != nil {
		return err
	}
	return s.AwaitVoters(ctx, 3)
}
