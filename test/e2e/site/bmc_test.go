package site

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/lab/redfish"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/e2e"
)

// TestBMC controls the hosts of a site of two containers through their BMCs.
func TestBMC(t *testing.T) {
	s := start(t, "bmc")
	s.Build("1", "edge-services")
	s.MakeSite(e2e.Containers("1")[:2])
	s.InstallPair()
	s.Step("register both BMCs, and refuse another machine's", s.registerBMCs)
	s.Step("a tunnel reaches a BMC", s.forwardBMC)
	s.Step("a failed fan raises an alarm", s.failFan)
	s.Step("a BMC that has changed switches nothing", s.changeBMC)
	s.Step("power the worker off and on", s.cycleWorker)
	s.Step("reinstall the worker", s.reinstallWorker)
	s.Step("a switch failure fences nothing, but a cut cable does", s.fenceWorker)
}

func (s *site) fenceWorker(ctx context.Context) error {
	err := s.ConfigureService(ctx, "writer", spec.Service{Exclusive: true, Hosts: []string{"worker-0", "controller-0"}})
	_, failed := s.AwaitInstance(ctx, "writer", "controller-0")
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	if err := s.AwaitFencing(ctx, "worker-0", "unarmed"); err != nil {
		return err
	}
	if err := s.awaitHeartbeats(ctx, "worker-0"); err != nil {
		return err
	}
	if err := s.Lab.SetSwitch(lab.Bridge, false); err != nil {
		return err
	}
	sleep.For(ctx, 25*time.Second)
	if err := s.Lab.SetSwitch(lab.Bridge, true); err != nil {
		return err
	}
	if err := s.AwaitReport(ctx, "worker-0", time.Now()); err != nil {
		return err
	}
	if err := s.awaitHeartbeats(ctx, "worker-0"); err != nil {
		return err
	}
	var audit []api.Record
	if err := s.Query(ctx, &audit, "audit"); err != nil {
		return err
	}
	attempted := func(e api.Record) bool { return e.Action == "power off silent host" }
	if slices.ContainsFunc(audit, attempted) {
		return errors.New("the site tried to power the worker off")
	}
	err = s.Worker.SetCable(false)
	if err == nil {
		err = s.awaitTakeover(ctx, "worker-0", api.ProofPower)
	}
	if err == nil {
		err = s.Query(ctx, &audit, "audit")
	}
	if err == nil && !slices.ContainsFunc(audit, attempted) {
		err = errors.New("the audit log has no power-off")
	}
	return err
}

// awaitHeartbeats waits until a voter receives a host's heartbeats. Before the first one, the host has time to boot.
func (s *site) awaitHeartbeats(ctx context.Context, host string) error {
	return s.Eventually(ctx, func() error {
		var f api.HostFencing
		err := s.Query(ctx, &f, "host", "fence", host)
		up := func(p api.Path) bool { return p.Up }
		if err == nil && (f.Guard == nil || !slices.ContainsFunc(f.Guard.Paths, up)) {
			return fmt.Errorf("no network carries the heartbeats of %s", host)
		}
		return err
	})
}

func (s *site) registerBMCs(ctx context.Context) error {
	if err := s.AddBMC(ctx, "controller-0"); err != nil {
		return err
	}
	if err := s.AddBMC(ctx, "worker-0"); err != nil {
		return err
	}
	b := s.Controller.BMC()
	if err := s.Refused(ctx, []string{"another machine"},
		"host", "bmc", "worker-0", "--address", b.URL(), "--user", b.User,
		"--password-file", b.PasswordFile); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"in-band"}, "host", "bmc", "worker-0"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"only controller", "--force"}, "host", "power", "controller-0",
		"off"); err != nil {
		return err
	}
	if err := s.CheckMemory(ctx, s.Controller, "roost-control.service", 150); err != nil {
		return err
	}
	return s.CheckMemory(ctx, s.Worker, "roostd.service", e2e.DaemonMemory)
}

func (s *site) failFan(ctx context.Context) error {
	_, err := s.Worker.StartBMC(redfish.FanFailed)
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "bmc", "worker-0", "--check"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "sensors", "worker-0"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "sensors", "worker-0", "--log"); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, "fan-failed") })
}

func (s *site) changeBMC(ctx context.Context) error {
	for fault, text := range map[redfish.Fault]string{
		redfish.OtherMachine: "another machine", redfish.NewCertificate: "certificate", redfish.NewPassword: "password",
	} {
		_, err := s.Worker.StartBMC(fault)
		if err == nil {
			err = s.Refused(ctx, []string{text}, "host", "power", "worker-0", "off")
		}
		if err != nil || !s.Worker.Running() {
			return fmt.Errorf("%s: running: %v, error: %v", fault, s.Worker.Running(), err)
		}
	}
	return nil
}

// restartWorker runs an action, and waits until the worker serves in another boot.
func (s *site) restartWorker(ctx context.Context, action func() error) error {
	before, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	if err != nil {
		return err
	}
	if err := action(); err != nil {
		return err
	}
	_, err = s.AwaitHost(ctx, "worker-0", func(h *api.Host) error {
		if h.BootID == before.BootID {
			return errors.New("it has not booted again")
		}
		return e2e.Serving(h)
	})
	return err
}

func (s *site) cycleWorker(ctx context.Context) error {
	return s.restartWorker(ctx, func() error {
		if _, err := s.Worker.StartBMC(redfish.EarlyOff); err != nil {
			return err
		}
		if err := s.Roost(ctx, "host", "power", "worker-0", "off"); err != nil || s.Worker.Running() {
			return fmt.Errorf("running: %v, error: %v", s.Worker.Running(), err)
		}
		return s.Roost(ctx, "host", "power", "worker-0", "on")
	})
}

func (s *site) reinstallWorker(ctx context.Context) error {
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.TimeZone = "UTC" }); err != nil {
		return err
	}
	if err := s.restartWorker(ctx, func() error { return s.Roost(ctx, "host", "reinstall", "worker-0") }); err != nil {
		return err
	}
	var config spec.Config
	if err := s.Query(ctx, &config, "host", "config", "worker-0"); err != nil || config.TimeZone != "UTC" {
		return fmt.Errorf("its own time zone is now %q: %v", config.TimeZone, err)
	}
	return s.Roost(ctx, "host", "bmc", "worker-0", "--check")
}
