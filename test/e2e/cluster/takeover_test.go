package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/lab/redfish"
	"roost/appliance/spec"
)

// TestTakeover moves and loses the control plane of three controllers, of which two are hypervisors.
func TestTakeover(t *testing.T) {
	s := start(t, "cloud/takeover")
	s.withoutVMs = third
	s.Build("1", "cloud-ceph")
	s.installCloud()
	s.Step("the cloud grows to three hosts", s.growCloud)
	var g *guest
	s.Step("a VM starts from a volume", func(ctx context.Context) (err error) {
		g, err = s.startGuest(ctx, "stored", "--boot-from-volume 1 --host "+second)
		return err
	})
	s.Step("start a name server", s.serveDNS)
	s.Step("the standbys follow a change of the settings", s.changeStandbys)
	s.Step("the control plane moves on request, and keeps the standby's processes", func(ctx context.Context) error {
		return s.takenOver(ctx, func() error { return s.moveControlPlane(ctx, second) })
	})
	s.Step("its host loses its power, and is fenced by lease", func(ctx context.Context) error {
		return g.failOver(ctx, "by lease", second)
	})
	s.Step("that host returns, and the gateway stays in service", func(ctx context.Context) error {
		return g.keepGateway(ctx, first, func() error { return s.returnHypervisor(ctx, second) })
	})
	s.Step("a host with a BMC loses its power, with the VM and the control plane", func(ctx context.Context) error {
		if err := s.AddBMC(ctx, first); err != nil {
			return err
		}
		// The site would power it on again, and a container boots so fast that it would keep its VM.
		if _, err := s.machines[first].StartBMC(redfish.Stuck); err != nil {
			return err
		}
		owner, err := s.awaitOwner(ctx)
		if err == nil && owner != first {
			err = s.moveControlPlane(ctx, first)
		}
		if err != nil {
			return err
		}
		return g.failOver(ctx, "with a BMC", first)
	})
	s.Step("it returns, and becomes a standby", func(ctx context.Context) error {
		if _, err := s.machines[first].StartBMC(); err != nil {
			return err
		}
		if err := s.returnHypervisor(ctx, first); err != nil {
			return err
		}
		_, err := s.awaitStandbys(ctx)
		return err
	})
}

// heldUnits are the services that open a database as they start.
const heldUnits = "openstack-{nova,nova-workers,nova-metadata,neutron,neutron-maintenance,placement,cinder-volume}"

// awaitStandbys waits until each controller but the owner is a standby whose services have loaded, and returns the IDs
// of their invocations by host.
func (s *site) awaitStandbys(ctx context.Context) (map[string]string, error) {
	owner, err := s.awaitOwner(ctx)
	if err != nil {
		return nil, err
	}
	invocations := map[string]string{}
	return invocations, s.await(ctx, func() error {
		var group api.ServiceGroup
		if err := s.Query(ctx, &group, "service", "show", spec.CloudGroup); err != nil {
			return err
		}
		if !slices.Equal(group.Standby, s.except(owner)) {
			return fmt.Errorf("the standbys are %v", group.Standby)
		}
		for _, host := range group.Standby {
			_, err := s.Exec(ctx, s.machines[host], `bash -c 'for unit in `+heldUnits+`; do
				journalctl -I -u $unit | grep -q "On standby" || { echo $unit is loading >&2; exit 1; }; done'`)
			if err == nil {
				invocations[host], err = s.invocations(ctx, host)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", host, err)
			}
		}
		return nil
	})
}

func (s *site) invocations(ctx context.Context, host string) (string, error) {
	return s.Exec(ctx, s.machines[host],
		`bash -c 'systemctl show -P InvocationID openstack-{queue,keystone,cinder} `+heldUnits+`'`)
}

// takenOver runs an action that moves the control plane. The new owner must continue with the standby's processes.
func (s *site) takenOver(ctx context.Context, action func() error) error {
	before, err := s.awaitStandbys(ctx)
	if err != nil {
		return err
	}
	if err := action(); err != nil {
		return err
	}
	owner, err := s.awaitOwner(ctx)
	if err != nil {
		return err
	}
	after, err := s.invocations(ctx, owner)
	if err == nil && after != before[owner] {
		err = fmt.Errorf("services have restarted on %s: their invocations were %q, and are %q", owner, before[owner],
			after)
	}
	return err
}

// changeStandbys changes a setting of neutron. A standby must restart with it, and still have no database or proxy.
func (s *site) changeStandbys(ctx context.Context) error {
	before, err := s.awaitStandbys(ctx)
	if err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.DNS = []string{lab.Gateway} }); err != nil {
		return err
	}
	for host := range before {
		if err := s.await(ctx, func() error {
			return s.Script(ctx, s.machines[host],
				`grep -q 'dns_servers *= *`+lab.Gateway+`' /run/credentials/openstack-neutron.service/neutron.conf`)
		}); err != nil {
			return err
		}
		if err := s.Script(ctx, s.machines[host], `for unit in database front relay-server glance cinder-upkeep; do
				[ "$(systemctl is-active openstack-$unit)" = inactive ]; done
			[ -z "$(systemctl --failed --no-legend)" ]`); err != nil {
			return err
		}
	}
	if _, err := s.awaitStandbys(ctx); err != nil {
		return err
	}
	for host := range before {
		bytes, err := s.Exec(ctx, s.machines[host], `cd /sys/fs/cgroup/system.slice/system-roost_openstack.slice
			for pid in $(cat */cgroup.procs); do cat /proc/$pid/smaps_rollup; done |
			awk '/^Pss:/ {sum += $2} END {printf "%d MiB", sum / 1024}'`)
		if err != nil {
			return err
		}
		s.Figure("summed PSS of the standby on "+host, bytes)
	}
	return nil
}

// failOver cuts the power of the host that has the guest and the control plane, and records the stages. It only waits
// meanwhile, because polling would take the CPUs that the hosts share.
func (g *guest) failOver(ctx context.Context, how, host string) error {
	if err := g.awaitNova(ctx); err != nil {
		return err
	}
	if err := g.AwaitFencing(ctx, host, "armed"); err != nil {
		return err
	}
	target := g.except(host, third)[0]
	var began time.Time
	if err := g.takenOver(ctx, func() error {
		return g.restarted(ctx, how, func() error {
			began = time.Now()
			if err := g.powerOff(host); err != nil {
				return err
			}
			return g.Script(ctx, g.machines[target], "until ls /run/libvirt/qemu/instance-*.pid; do sleep 1; done")
		})
	}); err != nil {
		return err
	}
	return g.recordStages(ctx, how, target, began)
}

// recordStages reads the times of a failover from the new owner and from the hypervisor.
func (s *site) recordStages(ctx context.Context, how, target string, began time.Time) error {
	owner, err := s.awaitOwner(ctx)
	if err != nil {
		return err
	}
	unitTime := func(property, unit string) string {
		return `date +%s.%N -d "$(systemctl show --timestamp=us -P ` + property + ` ` + unit + `)"`
	}
	novaTime := func(table string) string {
		return `mariadb -Ne "SET time_zone = '+00:00'; SELECT UNIX_TIMESTAMP(MAX(start_time)) FROM nova.` + table + `"`
	}
	for _, stage := range []struct{ name, host, script string }{
		{"the host is fenced and blocklisted", owner, unitTime("InactiveExitTimestamp", "roost-mount-openstack")},
		{"the volume is mounted", owner, unitTime("ActiveEnterTimestamp", "roost-mount-openstack")},
		{"the database runs", owner, unitTime("ActiveEnterTimestamp", "openstack-database")},
		{"nova accepts the evacuation", owner, novaTime("instance_actions WHERE action = 'evacuate'")},
		{"the hypervisor begins", owner, novaTime("instance_actions_events WHERE event = 'compute_rebuild_instance'")},
		{"the VM starts", target, "date +%s.%N -r /run/libvirt/qemu/instance-*.pid"},
	} {
		out, err := s.Exec(ctx, s.machines[stage.host], stage.script)
		if err != nil {
			return err
		}
		seconds, err := strconv.ParseFloat(strings.TrimSpace(out), 64)
		if err != nil {
			return err
		}
		elapsed := time.UnixMilli(int64(seconds * 1000)).Sub(began)
		s.Figure(how+": until "+stage.name, elapsed.Round(100*time.Millisecond).String())
	}
	return nil
}

// keepGateway runs an action while the only hypervisor has the gateway, which it must not release.
func (g *guest) keepGateway(ctx context.Context, host string, action func() error) error {
	since := strconv.FormatInt(time.Now().Unix(), 10)
	if err := g.unbroken(ctx, "return of the second hypervisor: longest pause of a guest", false, action); err != nil {
		return err
	}
	log, err := g.Exec(ctx, g.machines[host], "journalctl -u openstack-ovn-controller --since @"+since)
	if err == nil && strings.Contains(log, "Releasing lport cr-lrp-") {
		g.T.Errorf("%s has released the gateway: %s", host, log)
	}
	return err
}
