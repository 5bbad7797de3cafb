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
	from, err = g.host(ctx)
	if err != nil {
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
		if err := g.Script(ctx, source, "systemctl kill --signal=STOP openstack-nova-compute; "+
			"virsh dumpxml --inactive $(virsh list --name) >/run/domain.xml"); err != nil {
			return err
		}
		if err := g.Script(ctx, g.machines[owner],
			"systemctl kill --signal=KILL openstack-nova-workers openstack-queue"); err != nil {
			return err
		}
		if err := g.limitMigration(ctx, from, 1000); err != nil {
			return err
		}
		if err := g.await(ctx, func() error {
			if hosts := g.runningOn(ctx); !slices.Equal(hosts, []string{to}) {
				return fmt.Errorf("the VM runs on %v", hosts)
			}
			return nil
		}); err != nil {
			return err
		}
		// The target powers its copy off once nova counts the source as down, which can be while the start waits.
		err = g.Script(ctx, source,
			"virsh create --paused --autodestroy /run/domain.xml 2>&1 | grep 'cannot start the VM'")
		if err != nil && slices.Contains(g.runningOn(ctx), to) {
			return err
		}
		if err := g.Script(ctx, source, "systemctl kill --signal=KILL openstack-nova-compute"); err != nil {
			return err
		}
		return g.awaitAPIs(ctx)
	})
}

// startBefore orders the start of the VM before that of an older one on the same host, and cuts all power.
func (g *guest) startBefore(ctx context.Context, older *guest) error {
	host, err := g.host(ctx)
	if err != nil {
		return err
	}
	if err := g.awaitNova(ctx); err != nil {
		return err
	}
	if err := g.openstack(ctx, nil, "server set --property roost:start-order=1 "+g.name); err != nil {
		return err
	}
	if err := g.openstack(ctx, nil, "server set --property roost:start-order=2 "+older.name); err != nil {
		return err
	}
	if err := older.migrate(ctx, host); err != nil {
		return err
	}
	if err := g.await(ctx, func() error {
		return g.Script(ctx, g.machines[host],
			`grep '"order":"1"' /var/lib/roost/openstack-compute/vms.json | grep '"order":"2"'`)
	}); err != nil {
		return err
	}
	if err := older.restarted(ctx, "power cut, second VM", func() error {
		return g.cutAllPower(ctx, "power cut", func() error { return nil })
	}); err != nil {
		return err
	}
	return g.Script(ctx, g.machines[host], "virsh dumpxml 1 | grep '<nova:name>"+g.name+"<'") // IDs count the starts
}

// cutAllPower cuts the power of all hosts once prepare has returned.
func (g *guest) cutAllPower(ctx context.Context, event string, prepare func() error) error {
	return g.restarted(ctx, event, func() error {
		all := slices.Concat(g.hosts, g.workers)
		if err := prepare(); err != nil {
			return err
		}
		if err := g.powerOff(all...); err != nil {
			return err
		}
		began := time.Now()
		err := g.powerOn(ctx, all...)
		if err == nil {
			err = g.await(ctx, func() error {
				hosts := g.runningOn(ctx)
				if len(hosts) > 1 {
					g.T.Errorf("the VM runs on %v", hosts)
				}
				if len(hosts) == 0 {
					return errors.New("no host has started the VM")
				}
				return nil
			})
		}
		g.Figure(event+": until the VM starts", e2e.Since(began))
		if err == nil {
			err = g.awaitPing(ctx)
		}
		g.Figure(event+": until the guest responds to ping", e2e.Since(began))
		if err == nil {
			err = g.awaitAPIs(ctx)
		}
		g.Figure(event+": until all APIs respond too", e2e.Since(began))
		if err != nil {
			return err
		}
		return g.awaitHealthy(ctx)
	})
}
