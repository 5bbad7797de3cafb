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
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
)

// services runs the manager of this host. It also has the steps that the metadata server and the gateway share.
type services struct {
	plan.Plan
	units.Runner
	client  *client.Client
	cache   *client.Cache
	users   *userKeeper
	history *history
	dial    dialer
}

// startAs returns the step that starts a service with a Ceph user of its own. It imports that user first, because the
// monitor may have been created before the user existed.
func (s *services) startAs(u component.Unit, name string, limit time.Duration, user string) component.Step {
	step := s.Start(u, name, limit)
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
	step := s.startAs(managerUnit(s.Plan), "manager", time.Minute, cephx.ManagerUser(s.Node))
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		address := client.SetModuleOption("mgr/prometheus/"+s.Node+"/server_addr", s.Own.String())
		if err := s.client.Do(ctx, address); err != nil {
			return err
		}
		return start(ctx)
	}
	return step
}

func (s *services) metricsStep() component.Step {
	return s.once(managerUnit(s.Plan), component.Step{Name: "metrics", Check: s.isManagerUp, Limit: 2 * time.Minute})
}

// isManagerUp returns nil if this host's manager serves metrics, or is a standby. A standby of Debian's Ceph 18
// does not listen, because it fails to load the module's class for standbys.
func (s *services) isManagerUp(ctx context.Context) error {
	conn, err := s.dial(ctx, "tcp", netip.AddrPortFrom(s.Own, metricsPort).String())
	if err == nil {
		return conn.Close()
	}
	if len(s.Placement.Managers) > 1 && s.client.IsStandbyManager(ctx, s.Node) {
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

// unusedServices lists the units of services that are no longer configured, or have moved to other hosts.
func (s *services) unusedServices() []string {
	return slices.DeleteFunc(s.Installed(), func(name string) bool {
		return strings.HasPrefix(name, "ceph-osd") || strings.HasPrefix(name, "ceph-mon") ||
			slices.ContainsFunc(managerUnits(s.Plan), func(u component.Unit) bool { return u.Name == name })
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
	s.cache.Invalidate()
	for _, name := range s.unusedServices() {
		if err := s.RemoveUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// dialer connects to a daemon of this host.
type dialer func(ctx context.Context, network, address string) (net.Conn, error)

// aroundOSDs returns the steps of the OSDs with the start of the manager. That comes first, unless the host is
// blocklisted: then it waits, and with it the metadata server and the gateway. OSDs are not affected by the blocklist.
func (s *services) aroundOSDs(osds []component.Step) []component.Step {
	early := s.startManager()
	runs := early.Check
	early.Check = func(ctx context.Context) error {
		if err := runs(ctx); err != nil && s.mayStartManager(ctx) == nil {
			return err
		}
		return nil
	}
	wait := component.Step{Name: "blocklist", Check: s.mayStartManager, Limit: 10 * time.Minute}
	return slices.Concat([]component.Step{early}, osds, []component.Step{wait, s.startManager()})
}

// mayStartManager returns nil if the manager is running, or this host is not blocklisted. It reads the OSD map, because
// a host boots with the placement from before its fence.
func (s *services) mayStartManager(ctx context.Context) error {
	if state, _ := s.Machine.UnitState(ctx, managerUnit(s.Plan).Name); state == "active" || state == "activating" {
		return nil
	}
	c, err := s.cache.Status(ctx)
	if err == nil && !c.BlocklistedUntil(s.Address).IsZero() {
		s.cache.RecordHealth(false) // poll more often
		return fmt.Errorf("waiting for the site to take %s off Ceph's blocklist; see 'roost host show %s'",
			s.Address, s.Node)
	}
	return err
}
