package ceph

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
)

// startAs returns the step that starts a service with a Ceph user of its own. It imports that user first, because the
// monitor may have been created before the user existed.
func (b *reconciler) startAs(u component.Unit, name string, limit time.Duration, user string) component.Step {
	step := b.start(u, name, limit)
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		if err := b.importUser(ctx, user); err != nil {
			return err
		}
		return start(ctx)
	}
	return step
}

// metricsPort is the port of a manager's Prometheus module, which only the active one runs.
const metricsPort = 9283

// startManager returns the step that starts the manager, with metrics on this host's address only. Module options are
// known only after a manager's first start, so the monitor must accept this one unchecked (--force).
func (b *reconciler) startManager() component.Step {
	step := b.startAs(b.managerUnit(), "manager", time.Minute, manager(b.node))
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		if _, err := b.ceph(ctx, nil, "config", "set", "mgr", "mgr/prometheus/"+b.node+"/server_addr", b.own.String(),
			"--force"); err != nil {
			return err
		}
		return start(ctx)
	}
	return step
}

func (b *reconciler) metricsStep() component.Step {
	return b.once(b.managerUnit(), component.Step{Name: "metrics", Check: b.isManagerUp, Limit: 2 * time.Minute})
}

// isManagerUp returns nil if this host's manager serves metrics, or is a standby. A standby of Debian's Ceph 18
// does not listen, because it fails to load the module's class for standbys.
func (b *reconciler) isManagerUp(ctx context.Context) error {
	conn, err := b.dial(ctx, "tcp", netip.AddrPortFrom(b.own, metricsPort).String())
	if err == nil {
		return conn.Close()
	}
	type daemon struct{ Name string }
	var dump struct{ Standbys []daemon }
	if len(b.placement.Managers) > 1 && b.query(ctx, &dump, "mgr", "dump") == nil &&
		slices.Contains(dump.Standbys, daemon{b.node}) {
		return nil
	}
	return fmt.Errorf("the Ceph manager neither serves metrics nor is a standby yet: %w", err)
}

// once returns a step that is checked until it succeeds after each start of a unit. Its check would otherwise fail
// whenever Ceph pauses for the loss of another host.
func (b *reconciler) once(u component.Unit, step component.Step) component.Step {
	check := step.Check
	step.Check = func(ctx context.Context) error {
		started, err := b.Machine.UnitStarted(ctx, u.Name)
		if err != nil {
			return err
		}
		b.seen.mu.Lock()
		last, found := b.seen.confirmed[step.Name]
		b.seen.mu.Unlock()
		if found && last.Equal(started) {
			return nil
		}
		if err := check(ctx); err != nil {
			return err
		}
		b.seen.mu.Lock()
		defer b.seen.mu.Unlock()
		if b.seen.confirmed == nil {
			b.seen.confirmed = map[string]time.Time{}
		}
		b.seen.confirmed[step.Name] = started
		return nil
	}
	return step
}

// services returns the steps for the configured services besides block devices, one sequence for each.
func (b *reconciler) services() (lanes [][]component.Step) {
	if b.spec.Files {
		lanes = append(lanes, b.cephFSSteps())
	}
	if b.spec.Objects {
		lanes = append(lanes, b.gatewaySteps())
	}
	return lanes
}

// unusedServices lists the units of services that are no longer configured, or have moved to other hosts.
func (b *reconciler) unusedServices() []string {
	return slices.DeleteFunc(b.units(), func(name string) bool {
		return strings.HasPrefix(name, "ceph-osd") || strings.HasPrefix(name, "ceph-mon") ||
			slices.ContainsFunc(b.managerUnits(), func(u component.Unit) bool { return u.Name == name })
	})
}

func (b *reconciler) hasNoUnusedServices(context.Context) error {
	if list := b.unusedServices(); len(list) > 0 {
		return fmt.Errorf("not removed yet: %s", strings.Join(list, ", "))
	}
	return nil
}

// removeUnusedServices removes these units. Their data stays in the cluster. Ceph reports a file system without a
// metadata server as an error until an operator removes the file system.
func (b *reconciler) removeUnusedServices(ctx context.Context) error {
	b.invalidate()
	for _, name := range b.unusedServices() {
		if err := b.removeUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
