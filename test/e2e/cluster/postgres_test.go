package cluster

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/e2e"
)

const (
	databaseAddress = "10.77.0.50"
	psql            = "/usr/lib/postgresql/17/bin/psql"
)

// database is a client that inserts numbered rows.
type database struct {
	*site
	rows []string // acknowledged
}

// TestPostgres runs the manual's example. It shuts the site down, and then fails the database's host in several ways
// while a client inserts rows.
func TestPostgres(t *testing.T) {
	s := start(t, "services-postgres")
	d := &database{site: s}
	s.Build("1", "postgres")
	machines := containers("1")
	for i := range machines {
		machines[i].ExtraNICs = 1
		machines[i].ExtraBridge = lab.SecondBridge
		machines[i].DiskFaults = true
	}
	s.installThree(machines)
	s.Step("PostgreSQL starts on a new volume", d.create)
	s.shutdownSteps(d)
	ctx := t.Context()
	move := func(...string) error { return s.Roost(ctx, "service", "move", "db") }
	returnsByItself := func(context.Context, ...string) error { return nil }
	d.survives(fault{"planned move", move, returnsByItself})
	d.survives(s.powerCut())
	d.survives(fault{"cable", func(hosts ...string) error {
		if err := d.startIntruder(ctx, hosts[0]); err != nil {
			return err
		}
		return s.setCables(false, hosts...)
	}, d.refuseIntruder})
	d.survives(fault{"stop that hangs", func(hosts ...string) error {
		// The server waits for its stopped children.
		if err := s.Script(ctx, s.machines[hosts[0]],
			"for p in $(cat /proc/$(systemctl show -P MainPID db)/task/*/children); do kill -STOP $p || true; done"); err != nil {
			return err
		}
		return move()
	}, returnsByItself})
	d.survives(fault{"host that hangs", func(hosts ...string) error {
		return s.Script(ctx, s.machines[hosts[0]], "kill -STOP -1")
	}, returnsByItself})
	d.survives(fault{"stalled system disk (target 300 s)", func(hosts ...string) error {
		return s.machines[hosts[0]].SetDiskFault(ctx, 0, lab.DiskStalls)
	}, d.replaceDisk})
	d.survives(fault{"cable, with a BMC", func(hosts ...string) error {
		if err := s.AddBMC(ctx, hosts[0]); err != nil {
			return err
		}
		return s.setCables(false, hosts...)
	}, d.awaitReturn})
	d.storageLinkSteps()
}

// storageLinkSteps move Ceph to the second switch, and pull only that cable of the database's host, which is also the
// active controller. A container boots with its cables in.
func (d *database) storageLinkSteps() {
	d.T.Helper()
	management := e2e.Subnet(77, spec.RoleManagement, spec.RoleProvisioning)
	storage := e2e.Subnet(78)
	management.Pool = "10.77.0.20-10.77.0.49" // without the database's address
	storage.Link = "eth1"
	d.Step("the site adopts its subnet", d.ApplySubnets("", management))
	d.Step("the hosts get a second network", d.ApplySubnets("", management, storage))
	storage.Roles = []string{spec.RoleStorage}
	d.Step("Ceph moves there", func(ctx context.Context) error {
		if err := d.SetSubnets(ctx, "", management, storage); err != nil {
			return err
		}
		if err := d.followMove(ctx); err != nil {
			return err
		}
		return d.awaitHealthy(ctx)
	})
	d.survives(fault{"storage link (target 300 s)", func(hosts ...string) error {
		if err := d.Roost(d.T.Context(), "site", "handover", hosts[0]); err != nil {
			return err
		}
		return d.machines[hosts[0]].SetNICCable(1, false)
	}, d.awaitReturn})
}

func (d *database) awaitReturn(ctx context.Context, hosts ...string) error {
	return d.AwaitReturn(ctx, hosts[0])
}

func (d *database) replaceDisk(ctx context.Context, hosts ...string) error {
	m := d.machines[hosts[0]]
	if err := m.PowerOff(); err != nil {
		return err
	}
	if err := m.SetDiskFault(ctx, 0, lab.DiskWorks); err != nil {
		return err
	}
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	return d.awaitReturn(ctx, hosts...)
}

// startIntruder starts a process that writes to the volume, and that the guard does not freeze. It logs the time of
// each acknowledged write.
func (d *database) startIntruder(ctx context.Context, host string) error {
	const write = `while sleep 0.2; do date | dd of=/var/lib/postgresql/intruder conv=fsync status=none && ` +
		`mountpoint -q /var/lib/postgresql && date +%s >>/var/tmp/intruder; done`
	if err := d.Script(ctx, d.machines[host], "systemd-run sh -c '"+write+"'"); err != nil {
		return err
	}
	return d.await(ctx, func() error { return d.Script(ctx, d.machines[host], "test -s /var/tmp/intruder") })
}

// refuseIntruder restores the cable of a host whose volume has moved. It may complete no write before its restart.
func (d *database) refuseIntruder(ctx context.Context, hosts ...string) error {
	restored := time.Now().Unix()
	if err := d.setCables(true, hosts...); err != nil {
		return err
	}
	if err := d.AwaitFencing(ctx, hosts[0], "unarmed"); err != nil {
		return err
	}
	return d.Script(ctx, d.machines[hosts[0]], fmt.Sprintf("test $(tail -n 1 /var/tmp/intruder) -lt %d", restored))
}

func TestManualHasThePostgresRecipe(t *testing.T) {
	recipe, err := os.ReadFile("../testdata/postgres.yaml")
	manual, _ := os.ReadFile("../../../docs/workloads/services.md")
	if err != nil || !strings.Contains(string(manual), string(recipe)) {
		t.Errorf("docs/workloads/services.md differs from postgres.yaml: %v", err)
	}
}

func (d *database) create(ctx context.Context) error {
	service := spec.Service{Standby: 1, Addresses: []string{databaseAddress + "/24"}, Volume: "2GiB"}
	if err := d.ConfigureService(ctx, "db", service); err != nil {
		return err
	}
	host, err := d.AwaitInstance(ctx, "db")
	if err != nil {
		return err
	}
	if err := d.Script(ctx, d.machines[host],
		psql+` -U postgres -c "alter role postgres password 'lab'; create table ledger (n int)"`); err != nil {
		return err
	}
	return d.awaitHealthy(ctx)
}

func (d *database) query(ctx context.Context, seconds, sql string) (string, error) {
	return d.stock(ctx, "", "timeout", seconds, psql, "-XAtc", sql,
		"host="+databaseAddress+" user=postgres password=lab connect_timeout=2")
}

func (d *database) insert(ctx context.Context) error {
	row := strconv.Itoa(len(d.rows))
	_, err := d.query(ctx, "5", "insert into ledger values ("+row+")")
	if err == nil {
		d.rows = append(d.rows, row)
	}
	return err
}

// insertDuring inserts rows before, during and after an action, and returns the longest pause.
func (d *database) insertDuring(ctx context.Context, action func() error) (pause time.Duration, err error) {
	if err := d.await(ctx, func() error { return d.insert(ctx) }); err != nil {
		return 0, err
	}
	last := time.Now()
	insert := func() error {
		err := d.insert(ctx)
		if err == nil {
			pause = max(pause, time.Since(last))
			last = time.Now()
		}
		return err
	}
	acting, done := context.WithCancel(ctx)
	var inserting sync.WaitGroup
	inserting.Go(func() {
		for more := true; more; more = sleep.For(acting, 200*time.Millisecond) {
			_ = insert() // only acknowledged rows count
		}
	})
	err = action()
	done()
	inserting.Wait()
	if err == nil {
		err = d.await(ctx, insert)
	}
	return pause, err
}

// survives are the steps in which the database leaves its host, and that host returns.
func (d *database) survives(f fault) {
	d.T.Helper()
	var host string
	d.Step(f.name+": PostgreSQL starts again", func(ctx context.Context) error {
		g, err := d.AwaitStandby(ctx, "db")
		if err != nil {
			return err
		}
		host = g.Instances[0].HostName
		if err := d.AwaitFencing(ctx, host, "armed"); err != nil {
			return err
		}
		pause, err := d.insertDuring(ctx, func() (err error) {
			if err = f.inject(host); err == nil {
				_, err = d.AwaitGroup(ctx, "db", func(now *api.ServiceGroup) bool {
					return now.State == api.Up && now.Epoch > g.Epoch
				})
			}
			return err
		})
		d.Figure("pause of PostgreSQL's commits: "+f.name, fmt.Sprintf("%.1f s", pause.Seconds()))
		if err != nil {
			return err
		}
		return d.Roost(ctx, "service", "show", "db")
	})
	d.Step(f.name+": the former host is eligible again, and no row is lost", func(ctx context.Context) error {
		if err := f.repair(ctx, host); err != nil {
			return err
		}
		g, err := d.AwaitGroup(ctx, "db", func(g *api.ServiceGroup) bool { return len(g.Ineligible) == 0 })
		if err != nil {
			return err
		}
		for _, other := range d.except(g.Instances[0].HostName) { // a host that was reset may be the owner again
			if err == nil {
				err = d.Script(ctx, d.machines[other], "test ! -e /var/lib/postgresql/main; ! systemctl is-active db")
			}
		}
		if err != nil {
			return err
		}
		if err := d.awaitHealthy(ctx); err != nil {
			return err
		}
		return d.checkRows(ctx)
	})
}

// checkRows reads the rows after a restart, and so from the volume.
func (d *database) checkRows(ctx context.Context) error {
	if err := d.Roost(ctx, "service", "restart", "db", "--wait"); err != nil {
		return err
	}
	out, err := d.query(ctx, "60", "select n from ledger")
	have := strings.Fields(out)
	lost := slices.DeleteFunc(slices.Clone(d.rows), func(row string) bool { return slices.Contains(have, row) })
	if err == nil && len(lost) > 0 {
		err = fmt.Errorf("of %d acknowledged rows, these are lost: %v", len(d.rows), lost)
	}
	return err
}
