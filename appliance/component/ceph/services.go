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
		keys, err := b.keys()
		if err != nil {
			return err
		}
		text := keyring(user, keys[user], capsOf(user, nil))
		if _, err := b.ceph(ctx, []byte(text), "auth", "import", "--in-file", "-"); err != nil {
			return err
		}
		return start(ctx)
	}
	return step
}

// metricsPort is the port of a manager's Prometheus module.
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

// servesMetrics returns nil if this host's manager serves metrics, or another one does. A standby of Debian's Ceph 18.2
// does not listen, because it fails to load the standby class of the module.
func (b *reconciler) servesMetrics(ctx context.Context) error {
	own := netip.AddrPortFrom(b.own, metricsPort).String()
	conn, err := b.dial(ctx, "tcp", own)
	if err == nil {
		return conn.Close()
	}
	if c, unknown := b.clusterStatus(ctx); unknown == nil && c.Manager.Standbys > 0 {
		if active := c.Manager.Services.Prometheus; active != "" && !strings.Contains(active, "//"+own) {
			return nil
		}
	}
	return fmt.Errorf("the Ceph manager does not serve metrics yet: %w", err)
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
