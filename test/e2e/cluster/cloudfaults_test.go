package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/test/e2e"
)

// TestCloudFaults grows a cloud of the previous release through power cuts, and then disturbs its migrations and Ceph.
func TestCloudFaults(t *testing.T) {
	s := start(t, "cloud-upgrade/faults")
	s.WithReleased(e2e.PreviousRelease, func() { s.BuildVersion("1", "cloud-ceph", "0.9.0") })
	s.Build("2", "cloud-ceph")
	s.WithReleased(e2e.PreviousRelease, func() { s.installOpenStack(containers("2")) })
	var g *guest
	s.Step("a VM with a local disk starts", func(ctx context.Context) (err error) {
		if err = s.prepareGuests(ctx); err == nil {
			g, err = s.startGuest(ctx, "old", "")
		}
		return err
	})
	s.Step("update to these sources", func(ctx context.Context) error {
		return g.restarted(ctx, "update of one host", func() error {
			if err := s.UpdateAll("2", first)(ctx); err != nil {
				return err
			}
			return s.prepareGrowth(ctx)
		})
	})
	s.Step("the cloud grows, and its host loses power at each step of the move", func(ctx context.Context) error {
		return g.restarted(ctx, "growth with three power cuts", func() error { return s.interruptMove(ctx) })
	})
	s.Step("on another host, the control plane shows the VM in Horizon", func(ctx context.Context) error {
		if err := s.Roost(ctx, "service", "move", "openstack", "--to", third, "--wait"); err != nil {
			return err
		}
		if err := s.awaitAPIs(ctx); err != nil {
			return err
		}
		if err := s.checkNetwork(ctx, "last"); err != nil {
			return err
		}
		return g.checkHorizon(ctx)
	})
	s.Step("the VM's disk moves to Ceph on request", func(ctx context.Context) error { return g.convert(ctx) })
	s.Step("the source of a migration loses its power, and an evacuation fails", func(ctx context.Context) error {
		if err := s.AwaitFencing(ctx, first, "armed"); err != nil {
			return err
		}
		if err := s.Script(ctx, s.machines[third], failEvacuation); err != nil {
			return err
		}
		if err := g.startMigration(ctx, first, second); err != nil {
			return err
		}
		return g.loseHost(ctx, "source lost", first, func(time.Time) error { return g.awaitSecondEvacuation(ctx) })
	})
	s.Step("a lock migrates a VM that never converges", func(ctx context.Context) error { return g.churn(ctx) })
	s.Step("in a full Ceph, a VM can be deleted", func(ctx context.Context) error { return g.fillCeph(ctx) })
}

// failEvacuation makes the first evacuation fail when the VM already runs on its target.
const failEvacuation = `mariadb --delimiter=// nova -e "CREATE TRIGGER fail_evacuation BEFORE UPDATE ON instances
	FOR EACH ROW IF OLD.task_state = 'rebuild_spawning' AND NEW.task_state IS NULL AND NEW.vm_state = 'active'
		AND NOT EXISTS (SELECT 1 FROM migrations WHERE migration_type = 'evacuation' AND status = 'failed')
	THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'injected'; END IF"`

// awaitSecondEvacuation checks that the failed one leaves no domain behind, with which nova would refuse that host.
func (g *guest) awaitSecondEvacuation(ctx context.Context) error {
	var host string
	if err := g.await(ctx, func() (err error) {
		host, err = g.host(ctx)
		if err == nil && host == first {
			err = fmt.Errorf("VM %s is still on %s", g.name, first)
		}
		return err
	}); err != nil {
		return err
	}
	err := g.Script(ctx, g.machines[third], `mariadb nova -Ne "DROP TRIGGER fail_evacuation;
		SELECT message FROM instance_faults UNION SELECT details FROM instance_faults" | grep -q injected`)
	for _, other := range []string{second, third} {
		if other != host {
			if err == nil {
				err = g.Script(ctx, g.machines[other],
					"! grep -ls '<nova:name>"+g.name+"<' /etc/libvirt/qemu/*.xml >&2")
			}
		}
	}
	return err
}

// pauseMove makes the move of the databases hang in its first call of sync at which a condition holds.
const pauseMove = `unit=/run/systemd/system/openstack-move-databases.service.d; mkdir -p $unit /var/lib/pause
	printf '#!/bin/sh\n%s && exec sleep 4711\nexec /usr/bin/sync "$@"\n' >/var/lib/pause/sync
	chmod 755 /var/lib/pause/sync; mount --bind /var/lib/pause /var/lib/pause; mount -o remount,bind,exec /var/lib/pause
	printf '[Service]\nEnvironment=PATH=/var/lib/pause:/usr/bin\n' >$unit/pause.conf; systemctl daemon-reload`

// interruptMove grows the cloud, and cuts the power of its first host when the copy of the databases is not yet
// durable, when it is complete, and when the host has given up its own.
func (s *site) interruptMove(ctx context.Context) error {
	m := s.machines[first]
	for i, condition := range []string{
		"test -d /var/lib/openstack/images",
		"/usr/bin/sync -f /var/lib/openstack; test -e /var/lib/openstack/copy-id",
		"/usr/bin/sync -f /var/lib/mysql; test -d /var/lib/mysql/moved",
	} {
		err := s.await(ctx, func() error { return s.Script(ctx, m, fmt.Sprintf(pauseMove, condition)) })
		if err == nil && i == 0 {
			err = s.awaitHost(ctx, first, e2e.Ready(time.Time{}, "openstack-controller"))
			if err == nil {
				err = s.openstack(ctx, nil, "network create last")
			}
			if err == nil {
				err = s.addControllers(ctx)
			}
		}
		if err != nil {
			return err
		}
		if err := s.await(ctx, func() error {
			return s.Script(ctx, m, "systemctl status openstack-move-databases | grep -q 'sleep 4711'")
		}); err != nil {
			return err
		}
		if err := s.powerOff(first); err != nil {
			return err
		}
		if err := s.powerOn(ctx, first); err != nil {
			return err
		}
		fmt.Fprintf(s.Out, "      %s power cut at: %s\n", time.Now().Format(time.TimeOnly), condition)
	}
	if err := s.awaitCloud(ctx); err != nil {
		return err
	}
	return s.checkNetwork(ctx, "last")
}

func (g *guest) checkHorizon(ctx context.Context) error {
	logIn, err := e2e.HorizonLogin(g.Path("access", "cloud"))
	if err != nil {
		return err
	}
	if err := e2e.TrustAuthority(ctx, g.Path("browser", "operator"), g.Path("access", "cloud", "ca.crt")); err != nil {
		return err
	}
	g.AllowIdle(5 * time.Minute)
	return g.Browse(ctx, "operator", chromedp.Navigate("https://"+siteAddress+"/"), logIn,
		chromedp.Navigate("https://"+siteAddress+"/project/instances/"),
		chromedp.WaitVisible(`//tr[.//a[normalize-space()="`+g.name+`"]]/td[normalize-space()="Running"]`))
}

// limitMigration limits the next migration of a host's only VM, in MiB/s.
func (s *site) limitMigration(ctx context.Context, host string, rate int) error {
	return s.Script(ctx, s.machines[host], fmt.Sprintf("virsh migrate-setspeed $(virsh list --name) %d", rate))
}

// startMigration returns while the memory of the VM is being copied.
func (g *guest) startMigration(ctx context.Context, from, to string) error {
	if err := g.awaitNova(ctx); err != nil {
		return err
	}
	if err := g.limitMigration(ctx, from, 2); err != nil {
		return err
	}
	if err := g.openstack(ctx, nil,
		"--os-compute-api-version 2.30 server migrate --live-migration --host "+to+" "+g.name); err != nil {
		return err
	}
	return g.await(ctx, func() error {
		return g.Script(ctx, g.machines[from], "virsh domjobinfo $(virsh list --name) | grep 'Memory processed:.*MiB'")
	})
}

// churn locks the host of a VM that changes its memory faster than the migration copies it.
func (g *guest) churn(ctx context.Context) error {
	host, err := g.host(ctx)
	if err != nil {
		return err
	}
	_, err = g.ask(ctx, "churn")
	if err != nil {
		return err
	}
	if err := g.limitMigration(ctx, host, 8); err != nil {
		return err
	}
	if err := g.lockHost(ctx); err != nil {
		return err
	}
	return g.Script(ctx, g.machines[host],
		"journalctl -b -u 'openstack-*' | grep 'Live migration not completed after'")
}

// fillCeph lowers the full ratio to the usage, which blocks all writes. The guest's must continue afterwards.
func (g *guest) fillCeph(ctx context.Context) error {
	var usage struct {
		Nodes []struct{ Utilization float64 }
	}
	other, err := g.startGuest(ctx, "spare", "")
	if err != nil {
		return err
	}
	if err := g.ceph(ctx, &usage, "osd", "df"); err != nil {
		return err
	}
	fullest := 0.0
	for _, osd := range usage.Nodes {
		fullest = max(fullest, osd.Utilization/100)
	}
	setRatios := func(nearly, backfill, full float64) (err error) {
		for name, ratio := range map[string]float64{"nearfull": nearly, "backfillfull": backfill, "full": full} {
			if err == nil {
				err = g.ceph(ctx, nil, "osd", "set-"+name+"-ratio", fmt.Sprintf("%.4f", ratio))
			}
		}
		return err
	}
	return g.unbroken(ctx, "full Ceph: longest pause of a guest's writes", true, func() error {
		if err := setRatios(fullest/2, fullest-0.004, fullest-0.002); err != nil {
			return err
		}
		if err := g.await(ctx, func() error {
			_, err := g.stock(ctx, "", "sh", "-c", "timeout 60 rados -p cinder put probe /etc/passwd; test $? = 124")
			return err
		}); err != nil {
			return err
		}
		if err := g.Roost(ctx, "ceph", "raise-full-ratio"); err != nil {
			return err
		}
		if err := g.awaitAPIs(ctx); err != nil {
			return err
		}
		if err := g.openstack(ctx, nil, "server delete --wait "+other.name); err != nil {
			return err
		}
		if err := setRatios(0.85, 0.9, 0.95); err != nil {
			return err
		}
		if err := g.awaitHealthy(ctx); err != nil {
			return err
		}
		return g.runsOnce(ctx)
	})
}
