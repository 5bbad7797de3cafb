package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestReplace replaces a disk and every host of a site, and rotates its secrets, while clients write. A power cut
// interrupts each operation.
func TestReplace(t *testing.T) {
	s := start(t, "ceph-repair/replace")
	s.Build("1", "ceph")
	s.installThree(containers("1"))
	s.Step("clients write to S3, and with a user of their own to RBD and CephFS", s.startOwnClients)
	s.Step("a host cannot leave while the others are too few", func(ctx context.Context) error {
		return s.Refused(ctx, []string{"copies"}, "host", "forget", third, "--drain")
	})
	s.Step("a host loses its system disk with the secrets, is reinstalled, and keeps its OSD", s.reinstall)
	s.Step("retire a disk", s.retireDisk)
	s.Step("add a fourth host, and drain the active controller", s.drainHost)
	s.rotationSteps()
	s.Step("the first host dies, and a blank machine takes its name", s.replaceFirst)
	s.finish()
}

// interrupt waits for an operation of a kind, and then power-cycles the active controller, which coordinates it.
func (s *site) interrupt(ctx context.Context, kind string) error {
	if err := s.Eventually(ctx, func() error {
		status, err := s.SiteStatus(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(status.Operations, func(o api.Operation) bool { return o.Kind == kind })
		if i < 0 {
			return fmt.Errorf("%s is not among the operations %v", kind, status.Operations)
		}
		fmt.Fprintf(s.Out, "      interrupting %+v\n", status.Operations[i])
		return nil
	}); err != nil {
		return err
	}
	active, err := s.Active(ctx)
	if err != nil {
		return err
	}
	if err := s.powerOff(active); err != nil {
		return err
	}
	return s.powerOn(ctx, active)
}

// setDisks replaces the entries of a host's disks.
func (s *site) setDisks(ctx context.Context, host string, disks ...spec.CephDisk) error {
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		others := slices.DeleteFunc(c.Ceph.Disks, func(d spec.CephDisk) bool { return d.Host == host })
		c.Ceph.Disks = append(others, disks...)
	})
}

// osdsOn returns the UUIDs of the OSDs that a host runs.
func (s *site) osdsOn(ctx context.Context, host string) (string, error) {
	return s.Exec(ctx, s.machines[host], "cat /var/lib/ceph/osd/*/fsid")
}

// hasOSD reports whether the cluster has the OSD with a UUID.
func (s *site) hasOSD(ctx context.Context, uuid string) (bool, error) {
	var dump struct{ OSDs []struct{ UUID string } }
	err := s.ceph(ctx, &dump, "osd", "dump")
	return slices.Contains(dump.OSDs, struct{ UUID string }{uuid}), err
}

func (s *site) retireDisk(ctx context.Context) error {
	retired, err := s.osdsOn(ctx, second)
	if err != nil {
		return err
	}
	leaving := s.disk(second, 0)
	leaving.Leave = true
	if err := s.setDisks(ctx, second, leaving, s.disk(second, 1)); err != nil {
		return err
	}
	if err := s.interrupt(ctx, "retire-disk"); err != nil {
		return err
	}
	if err := s.await(ctx, func() error {
		if has, err := s.hasOSD(ctx, retired); has || err != nil {
			return errors.Join(err, errors.New("the OSD is not purged"))
		}
		return nil
	}); err != nil {
		return err
	}
	if err := s.awaitHealed(ctx); err != nil {
		return err
	}
	return s.setDisks(ctx, second, s.disk(second, 1))
}

func (s *site) drainHost(ctx context.Context) error {
	if err := s.join(ctx, fourth); err != nil {
		return err
	}
	if err := s.setDisks(ctx, fourth, s.disk(fourth, 0)); err != nil {
		return err
	}
	s.osds = 4
	if err := s.awaitHealthy(ctx); err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "handover", third); err != nil {
		return err
	}
	// The drain is refused until the new coordinator has reported the state of Ceph.
	if err := s.await(ctx, func() error { return s.forget(ctx, third, "--drain") }); err != nil {
		return err
	}
	if err := s.interrupt(ctx, "remove-host"); err != nil {
		return err
	}
	s.osds = 3
	if err := s.awaitHealed(ctx); err != nil {
		return err
	}
	if err := s.powerOff(third); err != nil {
		return err
	}
	if err := s.setDisks(ctx, third); err != nil {
		return err
	}
	return s.fetchAccess(ctx)
}

// replaceFirst forgets the host that created Ceph. Its successor must join that cluster: the clients' ceph.conf has
// its ID.
func (s *site) replaceFirst(ctx context.Context) error {
	if err := s.powerOff(first); err != nil {
		return err
	}
	if err := s.awaitFailover(ctx, first); err != nil {
		return err
	}
	if err := s.forget(ctx, first); err != nil {
		return err
	}
	if err := s.interrupt(ctx, "remove-host"); err != nil {
		return err
	}
	if err := s.await(ctx, func() error { return s.checkHosts(ctx) }); err != nil {
		return err
	}
	if err := s.blank(ctx, first, "c5"); err != nil {
		return err
	}
	if err := s.setDisks(ctx, first, s.disk(first, 0)); err != nil {
		return err
	}
	if err := s.join(ctx, first); err != nil {
		return err
	}
	if err := s.awaitHealed(ctx); err != nil {
		return err
	}
	if err := s.checkSpread(ctx); err != nil {
		return err
	}
	return s.fetchAccess(ctx)
}

// blank gives a host a new machine.
func (s *site) blank(ctx context.Context, host, machine string) (err error) {
	m := e2e.Container(machine, "1")
	m.Disks = []int64{diskSize, diskSize}
	s.machines[host], err = s.Add(ctx, m)
	return err
}

// reinstall erases the system disk of a host, and approves the machine again. A power cut interrupts its join.
func (s *site) reinstall(ctx context.Context) error {
	osd, err := s.osdsOn(ctx, third)
	if err != nil {
		return err
	}
	if err := s.powerOff(third); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, third, offline); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{third + " is offline"}, "site", "rotate-secrets", "--yes"); err != nil {
		return err
	}
	if err := s.awaitFailover(ctx, third); err != nil {
		return err
	}
	m := s.machines[third]
	kept := s.Path("kept.raw")
	if err := os.Rename(m.DataPath(0), kept); err != nil {
		return err
	}
	if err := m.Remove(); err != nil {
		return err
	}
	if err := s.blank(ctx, third, m.Name); err != nil {
		return err
	}
	if err := os.Rename(kept, m.DataPath(0)); err != nil {
		return err
	}
	if err := s.forget(ctx, third, "--keep-disks"); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "secrets-exposed", "roost site rotate-secrets"); err != nil {
		return err
	}
	if err := s.join(ctx, third); err != nil {
		return err
	}
	if err := s.powerOff(third); err != nil {
		return err
	}
	if err := s.powerOn(ctx, third); err != nil {
		return err
	}
	if err := s.awaitHealed(ctx); err != nil {
		return err
	}
	if now, err := s.osdsOn(ctx, third); err != nil || now != osd {
		return fmt.Errorf("the host had the OSD %s, and has %s: %w", osd, now, err)
	}
	return nil
}
