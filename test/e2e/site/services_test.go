package site

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/e2e"
)

const webAddress = "10.77.0.50" // of the first instance

// TestServices runs a group of two instances and a standby on three controllers, and moves it for every reason.
func TestServices(t *testing.T) {
	s := start(t, "services")
	s.Build("1", "edge-services")
	s.Build("2", "edge-services-2")
	s.MakeSite(e2e.Containers("1"))
	s.Step("install the first controller", s.InstallController)
	s.Step("two controllers join", s.GrowToThree)
	s.Step("two instances and a standby start", s.startWeb)
	s.Step("bad input is refused", s.refuseServices)
	s.Step("a restart of roostd changes nothing", s.restartUnderWeb)
	s.movesWeb("planned move (target 1 s)", func(ctx context.Context, host string) error {
		return s.Roost(ctx, "service", "move", "web", "--host", host, "--wait")
	}, nil)
	s.movesWeb("stop that hangs for 3 s", func(ctx context.Context, host string) error {
		if err := s.Script(ctx, s.MachineOf(host), "touch /run/web-hangs"); err != nil {
			return err
		}
		return s.Roost(ctx, "service", "move", "web", "--host", host)
	}, func(ctx context.Context, host string) error {
		return s.Script(ctx, s.MachineOf(host), "rm /run/web-hangs; ! ss -ltn | grep :8080")
	})
	s.movesWeb("failing check", func(ctx context.Context, host string) error {
		return s.Script(ctx, s.MachineOf(host), "touch /run/web-unhealthy")
	}, func(ctx context.Context, host string) error {
		if err := s.Script(ctx, s.MachineOf(host), "rm /run/web-unhealthy"); err != nil {
			return err
		}
		return s.Roost(ctx, "service", "clear", "web")
	})
	s.movesWeb("lock", func(ctx context.Context, host string) error {
		_, err := s.AwaitHost(ctx, host, func(h *api.Host) error { // the precheck reads its last report
			if len(h.Stop.Moves) == 0 {
				return errors.New("it reports nothing that can move")
			}
			return nil
		})
		if err != nil {
			return err
		}
		return s.Roost(ctx, "host", "lock", host, "--wait")
	}, func(ctx context.Context, host string) error { return s.Roost(ctx, "host", "unlock", host, "--wait") })
	s.Step("a group that fails on every host fails no host, and starts after its repair", s.failEverywhere)
	s.movesWeb("restart of the host", func(ctx context.Context, host string) error {
		return s.Roost(ctx, "host", "restart", host, "--wait")
	}, func(ctx context.Context, _ string) error { return s.AwaitVoters(ctx, 3) })
	s.Step("an update to a release that breaks the group waits, and one instance keeps running", s.holdBrokenRelease)
	s.Step("after a rollback, both instances have their addresses", s.leaveBrokenRelease)
	s.movesWeb("host lost (target 5 s)", func(_ context.Context, host string) error {
		return s.MachineOf(host).PowerOff()
	}, nil)
}

func (s *site) startWeb(ctx context.Context) error {
	web := spec.Service{Active: "2", Standby: 1, Addresses: []string{webAddress + "/24", "10.77.0.51/24"}}
	if err := s.ConfigureService(ctx, "web", web); err != nil {
		return err
	}
	g, err := s.AwaitStandby(ctx, "web")
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "service", "list"); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.Script(ctx, s.MachineOf(g.Standby[0]),
			"systemctl is-active web-standby; systemctl start web; ! systemctl is-active web")
	})
}

func (s *site) refuseServices(ctx context.Context) error {
	at := func(address string) error {
		return s.ConfigureService(ctx, "writer", spec.Service{Addresses: []string{address + "/24"}})
	}
	if err := s.Refusal(at(webAddress), "group web already has"); err != nil {
		return err
	}
	if err := s.Refusal(at("10.77.0.200"), "DHCP range"); err != nil {
		return err
	}
	if err := s.Refusal(s.ConfigureService(ctx, "writer", spec.Service{Volume: "1GiB"}), "needs Ceph"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"--host"}, "service", "move", "web"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"roost service list"}, "service", "stop", "none"); err != nil {
		return err
	}
	return s.Refused(ctx, []string{"roost site handover"}, "service", "move", "site")
}

// askWeb returns the epoch of the instance that responds, or 0.
func (s *site) askWeb(ctx context.Context) (epoch int64) {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	if conn, err := s.Dial(ctx, "tcp", webAddress+":8080"); err == nil {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		_, _ = fmt.Fscan(conn, &epoch)
	}
	return epoch
}

// movesWeb is the step in which a cause moves the first instance to the standby host, and leaves the second alone.
func (s *site) movesWeb(name string, cause, repair func(ctx context.Context, host string) error) {
	s.T.Helper()
	s.Step("the instance moves: "+name, func(ctx context.Context) error {
		before, err := s.AwaitStandby(ctx, "web")
		if err != nil {
			return err
		}
		old := before.Instances[0]
		last := time.Now()
		causing, asking := errgroup.WithContext(ctx)
		causing.Go(func() error { return cause(ctx, old.HostName) })
		for epoch := int64(0); epoch <= old.Epoch && sleep.For(asking, 20*time.Millisecond); {
			epoch = s.askWeb(ctx)
			if epoch == old.Epoch {
				last = time.Now()
			}
		}
		s.Figure("a service's address responds again: "+name, fmt.Sprintf("%.2f s", time.Since(last).Seconds()))
		if err := causing.Wait(); err != nil {
			return err
		}
		_, err = s.AwaitGroup(ctx, "web", func(g *api.ServiceGroup) bool {
			return g.State == api.Up && g.Instances[0].HostName == before.Standby[0] && g.Epoch == before.Epoch+1
		})
		if err != nil {
			return err
		}
		if err := s.Roost(ctx, "service", "show", "web"); err != nil || repair == nil {
			return err
		}
		return repair(ctx, old.HostName)
	})
}

// restartUnderWeb stops the daemon for longer than the lifetime of an address.
func (s *site) restartUnderWeb(ctx context.Context) error {
	host, err := s.AwaitInstance(ctx, "web")
	if err != nil {
		return err
	}
	if err := s.Script(ctx, s.MachineOf(host), `runs() { systemctl show -p InvocationID web roost-address-web; }
		before=$(runs); systemctl stop roostd; sleep 5; ip address | grep -F `+webAddress+`/32
		systemctl start roostd; sleep 2; test "$before" = "$(runs)"`); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, host, e2e.Serving)
	if err == nil && slices.Contains(h.Addresses, webAddress) {
		err = fmt.Errorf("%s reports the service's address as its own", host)
	}
	return err
}

func (s *site) failEverywhere(ctx context.Context) error {
	if err := s.ConfigureService(ctx, "broken", spec.Service{Exclusive: true}); err != nil {
		return err
	}
	if _, err := s.AwaitGroup(ctx, "broken", func(g *api.ServiceGroup) bool {
		return len(g.Failures) == 3 && g.Instances[0].State == api.Failed
	}); err != nil {
		return err
	}
	err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, "service-group-down") })
	for _, host := range []string{"controller-0", "controller-1", "controller-2"} {
		if err == nil {
			err = s.Script(ctx, s.MachineOf(host), "roostd gate >&2; touch /run/repaired")
		}
	}
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "service", "clear", "broken", "--wait"); err != nil {
		return err
	}
	return s.Roost(ctx, "service", "stop", "broken", "--wait")
}

func (s *site) holdBrokenRelease(ctx context.Context) error {
	if err := s.Publish(ctx, "2"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "start", s.Digest("2")); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		var u api.Update
		if err := s.Query(ctx, &u, "update", "status"); err != nil ||
			strings.Contains(u.Reason, "service-group-start-failed") {
			return err
		}
		return fmt.Errorf("the update is %s: %s", u.State, u.Reason)
	}); err != nil {
		return err
	}
	_, err := s.AwaitGroup(ctx, "web", func(g *api.ServiceGroup) bool { return len(g.ActiveHosts()) > 0 })
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "update", "status"); err != nil {
		return err
	}
	return s.Roost(ctx, "service", "show", "web")
}

func (s *site) leaveBrokenRelease(ctx context.Context) error {
	err := s.Roost(ctx, "update", "abort")
	for _, host := range threeControllers {
		h, failed := s.AwaitHost(ctx, host, func(h *api.Host) error {
			if s.Runs("1")(h) == nil {
				return nil
			}
			return s.Runs("2")(h)
		})
		if err = errors.Join(err, failed); err == nil && s.Runs("2")(h) == nil {
			err = s.AwaitVoters(ctx, 3)
			if err == nil {
				err = s.Roost(ctx, "host", "rollback", host, "--wait")
			}
		}
	}
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "service", "clear", "web", "--wait"); err != nil {
		return err
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	g, err := s.AwaitStandby(ctx, "web")
	if err != nil {
		return err
	}
	for i, in := range g.Instances {
		if err == nil {
			err = s.Script(ctx, s.MachineOf(in.HostName), fmt.Sprintf("ip address | grep -F 10.77.0.%d/32", 50+i))
		}
	}
	return err
}
