package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/test/e2e"
)

// migrateSlowly returns while the VM is migrating to the nth other host.
func (g *guest) migrateSlowly(ctx context.Context, n int) (from, to string, err error) {
	if from, err = g.host(ctx); err != nil {
		return "", "", err
	}
	to = g.except(from)[n]
	return from, to, g.startMigration(ctx, from, to)
}

// killControlPlane lets libvirt complete a migration while nova can record nothing, and then starts the VM on its
// source as nova would. That must fail. Once nova-compute restarts there, the VM must return to nova's record.
func (g *guest) killControlPlane(ctx context.Context) error {
	owner, err := g.awaitOwner(ctx)
	if err != nil {
		return err
	}
	return g.restarted(ctx, "migration without nova", func() error {
		from, to, err := g.migrateSlowly(ctx, 0)
		if err != nil {
			return err
		}
		source := g.machines[from]
		if err := errors.Join(
			g.Script(ctx, source, "systemctl kill --signal=STOP openstack-nova-compute; "+
				"virsh dumpxml --inactive $(virsh list --name) >/run/domain.xml"),
			g.Script(ctx, g.machines[owner], "systemctl kill --signal=KILL openstack-nova-workers openstack-queue"),
			g.limitMigration(ctx, from, 1000),
			g.await(ctx, func() error {
				if hosts := g.runningOn(ctx); !slices.Equal(hosts, []string{to}) {
					return fmt.Errorf("the VM runs on %v", hosts)
				}
				return nil
			}),
		); err != nil {
			return err
		}
		// The target powers its copy off once nova counts the source as down, which can be while the start waits.
		err = g.Script(ctx, source,
			"virsh create --paused --autodestroy /run/domain.xml 2>&1 | grep 'cannot start the VM'")
		if err != nil && slices.Contains(g.runningOn(ctx), to) {
			return err
		}
		return errors.Join(g.Script(ctx, source, "systemctl kill --signal=KILL openstack-nova-compute"),
			g.awaitAPIs(ctx))
	})
}

// cutAllPower cuts the power of all hosts during a migration.
func (g *guest) cutAllPower(ctx context.Context) error {
	return g.restarted(ctx, "power cut in mid-migration", func() error {
		if _, _, err := g.migrateSlowly(ctx, 1); err != nil {
			return err
		}
		all := g.except()
		for _, host := range all {
			if err := g.powerOff(host); err != nil {
				return err
			}
		}
		began := time.Now()
		err := errors.Join(g.powerOn(ctx, all...), g.await(ctx, func() error {
			hosts := g.runningOn(ctx)
			if len(hosts) > 1 {
				g.T.Errorf("the VM runs on %v", hosts)
			}
			if len(hosts) == 0 {
				return errors.New("no host has started the VM")
			}
			return nil
		}))
		g.Figure("power cut in mid-migration: until the VM starts", e2e.Since(began))
		return errors.Join(err, g.awaitAPIs(ctx), g.awaitHealthy(ctx))
	})
}
