package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab/uplink"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestTwoServers takes each machine away from a site of two servers with one disk each, and a witness
// behind a slow uplink.
func TestTwoServers(t *testing.T) {
	s := start(t, "ceph-repair/two-servers")
	s.Build("1", "ceph")
	s.buildWitness()
	s.installFirst(containers("1"))
	s.Step("approve a second controller and a witness", s.joinWitness)
	s.Step("with two copies and a third monitor, the site becomes redundant", s.mirror)
	s.Step("clients write to RBD, CephFS and S3", s.startClients)
	for i, line := range []uplink.Line{near, far} {
		host := s.hosts[i]
		s.Step(host+" is armed with the witness "+describe(line), func(ctx context.Context) error {
			s.wan.Set(line)
			return s.AwaitFencing(ctx, host, "armed")
		})
		s.loseHost(fault{fmt.Sprintf("power (witness at %s)", line.Delay), s.powerOff, s.powerOn}, host)
	}
	for _, line := range []uplink.Line{far, near} {
		s.Step("the uplink "+describe(line)+" fails repeatedly: no client notices",
			func(ctx context.Context) error { return s.interruptUplink(ctx, line) })
	}
	s.Step("the witness's monitor gives up the first rank", s.promoteWitness)
	s.Step("measure the witness", s.measureWitness)
	s.loseHost(fault{"power (witness)", s.powerOff, s.powerOn}, witness)
	s.Step("update the witness", s.updateWitness)

	s.Step(second+" is locked and switched off: "+first+" continues alone", s.leaveAlone)
	s.Step("a placement group turns laggy: I/O resumes", s.expireReadLease)
	s.Step(second+" returns, and its recovery is paused", s.returnStale)
	s.Step("a placement group turns laggy during the recovery: I/O resumes", s.expireReadLease)
	s.Step(first+" loses its power: I/O waits", s.loseSurvivor)
	s.Step(first+" returns: the site heals", func(ctx context.Context) error {
		if err := s.powerOn(ctx, first); err != nil {
			return err
		}
		if err := s.ceph(ctx, nil, "osd", "unset", "norecover"); err != nil {
			return err
		}
		if err := s.awaitHealed(ctx); err != nil {
			return err
		}
		return s.await(ctx, func() error { return s.checkSpread(ctx) })
	})
	s.finish()
}

// TestTwoServersCloud loses a server, the witness and its uplink, and updates all three hosts, while each server runs a
// VM and pods.
func TestTwoServersCloud(t *testing.T) {
	s := start(t, "cloud/two-servers")
	s.kubernetes = true
	s.Build("1", "all-in-one")
	s.Build("2", "all-in-one-2")
	s.buildWitness()
	s.installCloud()
	s.Step("approve a second controller and a witness", func(ctx context.Context) error {
		if err := s.joinWitness(ctx); err != nil {
			return err
		}
		if err := s.deactivate(ctx, second); err != nil { // the server that fails must be the active controller
			return err
		}
		return s.addTunnel(ctx, second)
	})
	s.Step("with two copies and a third monitor, the cloud becomes redundant", func(ctx context.Context) error {
		if err := s.mirror(ctx); err != nil {
			return err
		}
		return s.awaitCloud(ctx)
	})
	s.Step("site verify passes with a volume, and a pod and a VM on each server", s.verifyServers)
	s.Step("clients write to RBD, CephFS, S3 and the Kubernetes API", s.startClients)
	s.Step("pods write to volumes, and call a service", s.startPods)
	var lost, kept *guest
	s.Step("a VM starts on each server", func(ctx context.Context) (err error) {
		lost, err = s.startGuest(ctx, "lost", "--host "+first)
		if err == nil {
			kept, err = s.startGuest(ctx, "kept", "--boot-from-volume 1 --host "+second)
		}
		return err
	})
	s.Step(first+" loses its power, with a VM and the control plane, and returns",
		func(ctx context.Context) error { return s.loseServer(ctx, lost, kept) })
	for _, line := range []uplink.Line{far, near} {
		s.Step("the uplink "+describe(line)+" fails repeatedly: no VM notices", func(ctx context.Context) error {
			figure := fmt.Sprintf("outages of an uplink of %s: longest pause of a guest's writes", line.Delay)
			return kept.unbroken(ctx, figure, true, func() error { return s.interruptUplink(ctx, line) })
		})
	}
	s.Step("measure the witness", s.measureWitness)
	s.Step("the witness loses its power, and returns", func(ctx context.Context) error {
		return kept.unbroken(ctx, "witness lost: longest pause of a guest's writes", true, func() error {
			return s.sparing(s.except(witness), "witness lost", func(ctx context.Context) error {
				if err := s.powerOff(witness); err != nil {
					return err
				}
				if err := s.awaitFailover(ctx, witness); err != nil {
					return err
				}
				if err := s.awaitAPIs(ctx); err != nil {
					return err
				}
				if err := s.powerOn(ctx, witness); err != nil {
					return err
				}
				return s.awaitHealed(ctx)
			})(ctx)
		})
	})
	s.Step("update the witness", func(ctx context.Context) error {
		return kept.unbroken(ctx, "update of the witness: longest pause of a guest's writes", true,
			func() error { return s.updateWitness(ctx) })
	})
	s.Step("push release 2", func(ctx context.Context) error { return s.Publish(ctx, "2") })
	s.Step("update the servers: both VMs keep their boot IDs and their TCP streams", func(ctx context.Context) error {
		return kept.unbroken(ctx, "rolling update: longest pause of a guest's writes to a volume", true, func() error {
			return lost.unbroken(ctx, "rolling update: longest pause of a guest's writes to its own disk", true,
				func() error { return s.update(ctx) })
		})
	})
	s.finish()
}

func (s *site) verifyServers(ctx context.Context) error {
	_, err := s.Verify(ctx, map[string]api.CheckStatus{
		first + " volume": api.CheckPassed, first + " pod": api.CheckPassed, first + " vm": api.CheckPassed,
		second + " pod": api.CheckPassed, second + " vm": api.CheckPassed,
	})
	return err
}

// loseServer cuts the power of the first server, which has one guest and the control plane. That guest must start on
// the second server, where the other guest and the pods continue to write.
func (s *site) loseServer(ctx context.Context, lost, kept *guest) error {
	if err := s.awaitNova(ctx); err != nil {
		return err
	}
	owner, err := s.awaitOwner(ctx)
	if err != nil {
		return err
	}
	if owner != first {
		if err := s.moveControlPlane(ctx, first); err != nil {
			return err
		}
	}
	return kept.unbroken(ctx, first+" lost: longest pause of the writes of a guest on "+second, true, func() error {
		return s.sparing(s.except(first), "power lost", func(ctx context.Context) error {
			if err := lost.loseHost(ctx, first+" lost", first,
				func(time.Time) error { return s.awaitFailover(ctx, first) }); err != nil {
				return err
			}
			return s.awaitHealed(ctx)
		})(ctx)
	})
}

func (s *site) mirror(ctx context.Context) error {
	s.osds = 2
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Addresses = []string{siteAddress + "/24"}
		c.Ceph.Copies = 2
		c.Ceph.SingleCopyWrites = true
		c.Ceph.Monitor = true
		c.Ceph.Disks = []spec.CephDisk{s.disk(first, 0), s.disk(second, 0)}
	}); err != nil {
		return err
	}
	return s.awaitRedundant(ctx)
}

// deactivate hands over if a host is the active controller.
func (s *site) deactivate(ctx context.Context, host string) error {
	active, err := s.Active(ctx)
	if err != nil || active != host {
		return err
	}
	return s.Roost(ctx, "site", "handover")
}

func (s *site) leaveAlone(ctx context.Context) error {
	if err := s.deactivate(ctx, second); err != nil {
		return err
	}
	if err := s.AwaitReport(ctx, second, time.Now()); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "lock", second); err != nil {
		return err
	}
	if err := s.AwaitFencing(ctx, second, "unarmed"); err != nil {
		return err
	}
	if err := s.powerOff(second); err != nil {
		return err
	}
	if err := s.awaitFailover(ctx, second); err != nil {
		return err
	}
	return s.awaitAlarm(ctx, "ceph-single-copy", "only "+first)
}

// expireReadLease stalls the survivor's OSD for longer than its read leases, until a write meets an expired one in a
// placement group that this OSD serves alone. The leases are shortened to 0.4 s, which takes effect with the OSD map
// that the flag causes. The renewals of much shorter leases would flood the link to the other OSD.
func (s *site) expireReadLease(ctx context.Context) error {
	s.AllowIdle(6 * time.Minute)
	err := s.Script(ctx, s.machines[first], `timeout 300 rados -p .mgr bench 40 write -b 4096 >/dev/null & load=$!
		ceph tell osd.0 config set osd_pool_default_read_lease_ratio 0.02
		ceph osd set nosnaptrim
		timeout 60 sh -c 'until ceph pg ls-by-pool .mgr laggy | grep -F " [0]p0 "; do
			systemctl kill --signal=STOP ceph-osd@0; sleep 0.5; systemctl kill --signal=CONT ceph-osd@0; sleep 0.5
		done'
		ceph tell osd.0 config unset osd_pool_default_read_lease_ratio
		ceph osd unset nosnaptrim
		wait $load`)
	if err != nil {
		return err
	}
	return s.awaitSteady(ctx, time.Now(), s.except(second))
}

func (s *site) returnStale(ctx context.Context) error {
	began := time.Now()
	if err := s.ceph(ctx, nil, "osd", "set", "norecover"); err != nil {
		return err
	}
	if err := s.powerOn(ctx, second); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "unlock", second); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, second, e2e.Ready(began, "ceph")); err != nil {
		return err
	}
	return s.AwaitFencing(ctx, first, "armed")
}

// loseSurvivor checks that no write is acknowledged until the site has fenced the survivor, and Ceph has given up.
func (s *site) loseSurvivor(ctx context.Context) error {
	if err := s.awaitAlarm(ctx, "ceph-single-copy", "only "+first); err != nil {
		return err
	}
	if err := s.powerOff(first); err != nil {
		return err
	}
	lost := time.Now().Add(time.Second) // an acknowledgement may be on its way
	if err := s.AwaitFencing(ctx, first, "cleared"); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "ceph-server-needed", second+" may not have all data"); err != nil {
		return err
	}
	for _, k := range s.kinds {
		if n := len(s.ledger.ofKind(k).since(lost).acknowledged()); n > 0 {
			return fmt.Errorf("%s has acknowledged %d writes on the stale server", k, n)
		}
	}
	return s.checkSpread(ctx)
}
