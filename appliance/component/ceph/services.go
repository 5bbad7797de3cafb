package ceph

import (
	"context"
	"fmt"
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

// startManager returns the step that starts the manager, with metrics on the monitor's address only. Module options
// are known only after the manager's first start, so the monitor must accept this one unchecked (--force).
func (b *reconciler) startManager() component.Step {
	step := b.start(b.managerUnit(), "manager", time.Minute)
	start := step.Apply
	step.Apply = func(ctx context.Context) error {
		if _, err := b.ceph(ctx, nil, "config", "set", "mgr", "mgr/prometheus/server_addr", b.monitor.String(),
			"--force"); err != nil {
			return err
		}
		return start(ctx)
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

// unusedServices lists the units of services that are no longer configured.
func (b *reconciler) unusedServices() []string {
	return slices.DeleteFunc(b.units(), func(name string) bool {
		return b.manages && (b.spec.Files && name == b.mdsUnit().Name ||
			b.spec.Objects && name == b.gatewayUnit().Name) ||
			!strings.HasPrefix(name, "ceph-mds@") && !strings.HasPrefix(name, "ceph-radosgw@")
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
