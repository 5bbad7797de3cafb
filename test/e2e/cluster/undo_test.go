package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images"
	"roost/test/e2e"
)

// TestCloudUndo updates three hosts to another series of OpenStack: one whose migration fails, and one that is undone.
func TestCloudUndo(t *testing.T) {
	s := start(t, "cloud-upgrade/undo")
	s.Build("broken", "cloud-broken")
	s.Build("2", "cloud-next")
	s.Step("write a recipe with the previous series", s.writeEarlier)
	s.Build("1", "cloud-earlier")
	s.installCloud()
	s.Step("the cloud grows to three hosts", s.growCloud)
	var g, late *guest
	s.Step("a VM starts", func(ctx context.Context) (err error) {
		g, err = s.startGuest(ctx, "web", "")
		if err != nil {
			return err
		}
		if err := s.Publish(ctx, "broken"); err != nil {
			return err
		}
		return s.Publish(ctx, "2")
	})
	s.Step("a migration fails: the databases return to their snapshot", func(ctx context.Context) error {
		return g.unbroken(ctx, "failed migration: longest pause of a guest", false,
			func() error { return g.failMigration(ctx) })
	})
	s.Step("an update migrates the databases", func(ctx context.Context) error {
		return g.unbroken(ctx, "update: longest pause of a guest", false, func() error {
			if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--wait"); err != nil {
				return err
			}
			return s.awaitSeries(ctx, "2025.1")
		})
	})
	s.Step("another VM starts, and a host refuses to go back alone", func(ctx context.Context) (err error) {
		late, err = s.startGuest(ctx, "late", "")
		if err != nil {
			return err
		}
		return s.Refused(ctx, []string{"roost update undo"}, "host", "rollback", second)
	})
	s.Step("undo: the later VM is named and shut down, the other returns", func(ctx context.Context) error {
		if err := g.forget(ctx, late, []string{"update", "undo"}, "--wait"); err != nil {
			return err
		}
		if err := s.awaitSeries(ctx, "2024.2"); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, first, s.Runs("1")); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, second, s.Runs("1")); err != nil {
			return err
		}
		return s.awaitHost(ctx, third, s.Runs("1"))
	})
}

// writeEarlier writes cloud-ceph as the recipe cloud-earlier. Debian has only one series of OpenStack, but the version
// of its Glance is that of the previous Nova, so a release with that version declares the previous series.
func (s *site) writeEarlier(ctx context.Context) (err error) {
	edit := strings.NewReplacer("of: nova-api", "of: glance-api", "of: nova-compute-kvm", "of: glance-api",
		"[openstack.yaml", `["roost:parts/openstack.yaml"`, " backup.yaml]", ` "roost:parts/backup.yaml"]`,
		"roost:parts/openstack-co", "openstack-co")
	for to, from := range map[string]string{
		"cloud-earlier.yaml":        "test/e2e/testdata/cloud-ceph.yaml",
		"cloud-earlier.lock":        "test/e2e/testdata/cloud-ceph.lock",
		"openstack-controller.yaml": "recipes/parts/openstack-controller.yaml",
		"openstack-compute.yaml":    "recipes/parts/openstack-compute.yaml",
	} {
		text, cause := os.ReadFile(filepath.Join(s.Fixture.Source, from))
		text = []byte(edit.Replace(string(text)))
		if err == nil {
			err = cause
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(s.Fixture.Dir, to), text, 0o644)
		}
	}
	if err != nil {
		return err
	}
	return s.Roost(ctx, "lock", filepath.Join(s.Fixture.Dir, "cloud-earlier.yaml"))
}

func (s *site) awaitSeries(ctx context.Context, want images.Version) error {
	return s.await(ctx, func() error {
		status, err := s.SiteStatus(ctx)
		if err == nil && status.Placement.Databases.Series != want {
			err = fmt.Errorf("the databases are %+v", status.Placement.Databases)
		}
		return err
	})
}

func (g *guest) failMigration(ctx context.Context) error {
	if err := g.awaitSeries(ctx, "2024.2"); err != nil {
		return err
	}
	if err := g.openstack(ctx, nil, "network create last"); err != nil {
		return err
	}
	if err := g.Roost(ctx, "update", "start", g.Digest("broken")); err != nil {
		return err
	}
	if err := g.await(ctx, func() error {
		out, err := g.Client(ctx, "curl -s --max-time 3 --cacert cloud/ca.crt -X POST https://"+siteAddress+
			":9696/v2.0/networks")
		if !strings.Contains(out, "read-only") {
			return errors.Join(err, errors.New("the APIs have not been read-only"))
		}
		return nil
	}); err != nil {
		return err
	}
	began := time.Now()
	err := g.awaitAPIs(ctx)
	g.Figure("failed migration: from its start until all APIs respond", e2e.Since(began))
	var server struct{ ID string }
	if err != nil {
		return err
	}
	if err := g.await(ctx, func() error {
		var u api.Update
		if err := g.Query(ctx, &u, "update", "status"); err != nil || u.State != api.Paused {
			return errors.Join(err, fmt.Errorf("the update is %s", u.State))
		}
		return nil
	}); err != nil {
		return err
	}
	if err := g.Roost(ctx, "update", "abort"); err != nil {
		return err
	}
	if err := g.checkNetwork(ctx, "last"); err != nil {
		return err
	}
	if err := g.openstack(ctx, &server, "server show web"); err != nil {
		return err
	}
	owner, err := g.awaitOwner(ctx)
	if err != nil {
		return err
	}
	return g.Script(ctx, g.machines[owner],
		"mariadb -Ne 'SELECT consumer_id FROM placement.allocations' | grep -q "+server.ID)
}

// forget runs a command that takes the databases back to before the VM late. The command must name that VM first, and
// afterwards that must be off and have its disk. The guest must run on one host, and a new VM must start.
func (g *guest) forget(ctx context.Context, late *guest, command []string, flags ...string) error {
	var server struct{ ID string }
	var plan strings.Builder
	dry := g.Command(ctx, append(command, "--dry-run")...)
	dry.Stdout = &plan
	dry.Stderr = &plan
	err := g.openstack(ctx, &server, "server show "+late.name)
	if err == nil {
		err = g.Run(dry)
	}
	fmt.Fprint(g.Out, &plan)
	if err != nil || !strings.Contains(plan.String(), server.ID) {
		return errors.Join(err, fmt.Errorf("the plan does not name VM %s", late.name))
	}
	if err := g.Refused(ctx, []string{"--yes"}, command...); err != nil {
		return err
	}
	written, err := g.ask(ctx, "write 4711")
	if err != nil {
		return err
	}
	if err := g.Roost(ctx, append(append(command, "--yes"), flags...)...); err != nil {
		return err
	}
	if err := g.await(ctx, func() error {
		if hosts := late.runningOn(ctx); len(hosts) > 0 {
			return fmt.Errorf("VM %s runs on %v", late.name, hosts)
		}
		host, err := g.host(ctx)
		hosts := g.runningOn(ctx)
		if len(hosts) > 1 {
			g.T.Errorf("VM %s runs on %v", g.name, hosts)
		}
		if now, cause := g.ask(ctx, "read"); err == nil &&
			(cause != nil || now.record != written.record || len(hosts) == 0 || hosts[0] != host) {
			err = errors.Join(cause, fmt.Errorf("it has record %d on %v; nova has %s", now.record, hosts, host))
		}
		return err
	}); err != nil {
		return err
	}
	if g.openstack(ctx, nil, "server show "+server.ID) == nil {
		return fmt.Errorf("nova still has VM %s", late.name)
	}
	if err := g.Script(ctx, g.machines[first], fmt.Sprintf(
		"test -e /var/lib/nova/instances/%s/disk || rbd info cinder/%[1]s_disk", server.ID)); err != nil {
		return err
	}
	if err := g.awaitHost(ctx, first, e2e.Ready(time.Time{}, "openstack-controller", "openstack-compute")); err != nil {
		return err
	}
	next, err := g.startGuest(ctx, late.name+"-2", "")
	if err != nil {
		return err
	}
	return g.openstack(ctx, nil, "server delete --wait "+next.name)
}

// restoreSteps grow a cloud, and restore OpenStack from backups: on one host, on three, and after the loss of its
// databases. They return the VM that keeps running.
func (s *site) restoreSteps() *guest {
	s.T.Helper()
	var g *guest
	restore := func(ctx context.Context, name string, meanwhile func() error) error {
		if err := s.Roost(ctx, "site", "backup", s.Path(name)); err != nil {
			return err
		}
		late, err := s.startGuest(ctx, name, "")
		if err != nil {
			return err
		}
		if err := meanwhile(); err != nil {
			return err
		}
		return g.forget(ctx, late, []string{"openstack", "restore", s.Path(name)})
	}
	s.Step("one host: a restore forgets a later VM, and an earlier one keeps running", func(ctx context.Context) error {
		var err error
		g, err = s.startGuest(ctx, "stored", "--boot-from-volume 1")
		if err != nil {
			return err
		}
		return g.unbroken(ctx, "restore: longest pause of a guest", false, func() error {
			return restore(ctx, "local", func() error { return nil })
		})
	})
	s.Step("the cloud grows to three hosts", s.growCloud)
	s.Step("measure the further controllers", s.measureMemory)
	s.Step("three hosts: a VM that has migrated since the backup runs once", func(ctx context.Context) error {
		return restore(ctx, "shared", func() error { return g.migrate(ctx, second) })
	})
	s.Step("the volume loses the databases: no empty cloud starts, and a backup brings them back", g.loseDatabases)
	return g
}

func (g *guest) loseDatabases(ctx context.Context) error {
	owner, err := g.awaitOwner(ctx)
	if err != nil {
		return err
	}
	if err := g.Roost(ctx, "site", "backup", g.Path("last")); err != nil {
		return err
	}
	if err := g.Script(ctx, g.machines[owner],
		"rm -rf /var/lib/openstack/*; systemctl kill -s KILL openstack-database openstack-ovn-sb"); err != nil {
		return err
	}
	if err := g.awaitHost(ctx, owner, func(h *api.Host) error {
		c := h.Component("openstack-controller")
		if c == nil || !strings.Contains(c.Reason, "roost openstack restore") {
			return fmt.Errorf("the control plane is %+v", c)
		}
		return nil
	}); err != nil {
		return err
	}
	began := time.Now()
	err = g.Roost(ctx, "openstack", "restore", g.Path("last"), "--yes")
	if err == nil {
		err = g.awaitAPIs(ctx)
	}
	g.Figure("restore: until all APIs respond", e2e.Since(began))
	if err != nil {
		return err
	}
	if err := g.checkNetwork(ctx, "inner"); err != nil {
		return err
	}
	if err := g.await(ctx, func() error {
		_, err := g.ask(ctx, "read")
		if err != nil {
			return err
		}
		return g.runsOnce(ctx)
	}); err != nil {
		return err
	}
	return g.awaitHealthy(ctx)
}
