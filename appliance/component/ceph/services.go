package ceph

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
)

// services runs the manager of this host, and what the metadata server and the gateway have in common with it.
type services struct {
	plan
	runner
	client  *cephClient
	cache   *statusCache
	users   *userKeeper
	history *history
	dial    dialer
}

// startAs returns the step that starts a service with a Ceph user of its own. It imports that user first, because the
// monitor may have been created before the user existed.
func (s *services) startAs(u component.Unit, name string, limit time.Duration, user string) component.Step {
	step := s.start(u, name, limit)
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		if err := s.users.importUser(ctx, user); err != nil {
			return err
		}
		return start(ctx)
	}
	return step
}

// metricsPort is the port of a manager's Prometheus module, which only the active one runs.
const metricsPort = 9283

// startManager returns the step that starts the manager, with metrics on this host's address only.
func (s *services) startManager() component.Step {
	step := s.startAs(managerUnit(s.plan), "manager", time.Minute, manager(s.node))
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		address := SetModuleOption("mgr/prometheus/"+s.node+"/server_addr", s.own.String())
		if err := s.client.Do(ctx, address); err != nil {
			return err
		}
		return start(ctx)
	}
	return step
}

func (s *services) metricsStep() component.Step {
	return s.once(managerUnit(s.plan), component.Step{Name: "metrics", Check: s.isManagerUp, Limit: 2 * time.Minute})
}

// isManagerUp returns nil if this host's manager serves metrics, or is a standby. A standby of Debian's Ceph 18
// does not listen, because it fails to load the module's class for standbys.
func (s *services) isManagerUp(ctx context.Context) error {
	conn, err := s.dial(ctx, "tcp", netip.AddrPortFrom(s.own, metricsPort).String())
	if err == nil {
		return conn.Close()
	}
	if len(s.placement.Managers) > 1 && s.client.IsStandbyManager(ctx, s.node) {
		return nil
	}
	return fmt.Errorf("the Ceph manager neither serves metrics nor is a standby yet: %w", err)
}

// once returns a step that is checked until it succeeds after each start of a unit. Its check would otherwise fail
// whenever Ceph pauses for the loss of another host.
func (s *services) once(u component.Unit, step component.Step) component.Step {
	check := step.Check
	step.Check = func(ctx context.Context) error {
		started, err := s.Machine.UnitStarted(ctx, u.Name)
		if err != nil {
			return err
		}
		s.history.mu.Lock()
		last, found := s.history.confirmed[step.Name]
		s.history.mu.Unlock()
		if found && last.Equal(started) {
			return nil
		}
		if err := check(ctx); err != nil {
			return err
		}
		s.history.mu.Lock()
		defer s.history.mu.Unlock()
		if s.history.confirmed == nil {
			s.history.confirmed = map[string]time.Time{}
		}
		s.history.confirmed[step.Name] = started
		return nil
	}
	return step
}

// serviceLanes returns the steps for the configured services besides block devices, one sequence for each.
func (r *reconciler) serviceLanes() (lanes [][]component.Step) {
	if r.spec.Files {
		lanes = append(lanes, r.fileSystem.cephFSSteps())
	}
	if r.spec.Objects {
		lanes = append(lanes, r.gateway.gatewaySteps())
	}
	return lanes
}

// unusedServices lists the units of services that are no longer configured, or have moved to other hosts.
func (s *services) unusedServices() []string {
	return slices.DeleteFunc(s.units(), func(name string) bool {
		return strings.HasPrefix(name, "ceph-osd") || strings.HasPrefix(name, "ceph-mon") ||
			slices.ContainsFunc(managerUnits(s.plan), func(u component.Unit) bool { return u.Name == name })
	})
}

func (s *services) hasNoUnusedServices(context.Context) error {
	if list := s.unusedServices(); len(list) > 0 {
		return fmt.Errorf("not removed yet: %s", strings.Join(list, ", "))
	}
	return nil
}

// removeUnusedServices removes these units. Their data stays in the cluster. Ceph reports a file system without a
// metadata server as an error until an operator removes the file system.
func (s *services) removeUnusedServices(ctx context.Context) error {
	s.cache.invalidate()
	for _, name := range s.unusedServices() {
		if err := s.removeUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// dialer connects to a daemon of this host.
type dialer func(ctx context.Context, network, address string) (net.Conn, error)
