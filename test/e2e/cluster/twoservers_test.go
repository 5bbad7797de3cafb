package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"roost/appliance/spec"
	"roost/test/e2e"
)

const witness = "witness-0"

// TestTwoServers takes each machine away from a site of two servers with one disk each, and a witness.
func TestTwoServers(t *testing.T) {
	s := start(t, "ceph-repair/two-servers")
	s.Build("1", "ceph")
	s.Build("2", "ceph-2")
	s.installFirst(containers("1"))
	s.Step("approve a second controller and a witness", s.joinWitness)
	s.Step("with two copies and a third monitor, the site becomes redundant", s.mirror)
	s.Step("clients write to RBD, CephFS and S3", s.startClients)
	for _, host := range []string{first, second} {
		s.Step(host+" is armed", func(ctx context.Context) error { return s.AwaitFencing(ctx, host, "armed") })
		s.loseHost(s.powerCut(), host)
	}
	s.loseHost(fault{"power (witness)", s.powerOff, s.powerOn}, witness)
	s.Step("push release 2", func(ctx context.Context) error { return s.Publish(ctx, "2") })
	s.Step("update all hosts", s.update)

	s.Step(second+" is locked and switched off: "+first+" continues alone", s.leaveAlone)
	s.Step(second+" returns, and its recovery is paused", s.returnStale)
	s.Step(first+" loses its power: I/O waits", s.loseSurvivor)
	s.Step(first+" returns: the site heals", func(ctx context.Context) error {
		if err := errors.Join(s.powerOn(ctx, first), s.ceph(ctx, nil, "osd", "unset", "norecover")); err != nil {
			return err
		}
		return errors.Join(s.awaitHealed(ctx), s.await(ctx, func() error { return s.checkSpread(ctx) }))
	})
	s.finish()
}

func (s *site) joinWitness(ctx context.Context) error {
	m := s.machines[third]
	s.machines[witness] = m
	if err := errors.Join(s.join(ctx, second), m.PowerOn(ctx)); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, m.MAC(), e2e.Discovered); err != nil {
		return err
	}
	s.hosts, s.witnesses = append(s.hosts, witness), 1
	if err := s.Roost(ctx, "host", "approve", m.MAC(), "--personality", "witness", "--as", witness); err != nil {
		return err
	}
	return s.AwaitVoters(ctx, 3)
}

func (s *site) mirror(ctx context.Context) error {
	s.osds = 2
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Addresses = []string{siteAddress + "/24"}
		c.Ceph.Copies, c.Ceph.SingleCopyWrites, c.Ceph.Monitor = 2, true, true
		c.Ceph.Disks = []spec.CephDisk{s.disk(first, 0), s.disk(second, 0)}
	}); err != nil {
		return err
	}
	return s.awaitRedundant(ctx)
}

func (s *site) leaveAlone(ctx context.Context) error {
	if active, err := s.Active(ctx); err != nil || active == second {
		if err := errors.Join(err, s.Roost(ctx, "site", "handover")); err != nil {
			return err
		}
	}
	if err := errors.Join(s.AwaitReport(ctx, second, time.Now()), s.Roost(ctx, "host", "lock", second)); err != nil {
		return err
	}
	if err := errors.Join(s.AwaitFencing(ctx, second, "unarmed"), s.powerOff(second)); err != nil {
		return err
	}
	return errors.Join(s.awaitFailover(ctx, second), s.awaitAlarm(ctx, "ceph-single-copy", "only "+first))
}

func (s *site) returnStale(ctx context.Context) error {
	began := time.Now()
	if err := errors.Join(s.ceph(ctx, nil, "osd", "set", "norecover"), s.powerOn(ctx, second),
		s.Roost(ctx, "host", "unlock", second)); err != nil {
		return err
	}
	return errors.Join(s.awaitHost(ctx, second, e2e.Ready(began, "ceph")), s.AwaitFencing(ctx, first, "armed"))
}

// loseSurvivor checks that no write is acknowledged until the site has fenced the survivor, and Ceph has given up.
func (s *site) loseSurvivor(ctx context.Context) error {
	if err := errors.Join(s.awaitAlarm(ctx, "ceph-single-copy", "only "+first), s.powerOff(first)); err != nil {
		return err
	}
	lost := time.Now().Add(time.Second) // an acknowledgement may be on its way
	if err := errors.Join(s.AwaitFencing(ctx, first, "cleared"),
		s.awaitAlarm(ctx, "ceph-server-needed", second+" may not have all data")); err != nil {
		return err
	}
	for _, k := range s.kinds {
		if n := len(s.ledger.ofKind(k).since(lost).acknowledged()); n > 0 {
			return fmt.Errorf("%s has acknowledged %d writes on the stale server", k, n)
		}
	}
	return s.checkSpread(ctx)
}
