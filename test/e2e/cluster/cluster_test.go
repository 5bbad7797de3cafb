package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"roost/appliance/spec"
)

// TestCeph grows Ceph to three hosts, and cuts the power of the one that created it while clients write.
func TestCeph(t *testing.T) {
	s := start(t, "ceph-cluster")
	s.Build("1", "ceph")
	s.installThree(containers("1"))
	s.Step("clients write to RBD, CephFS and S3", s.startClients)
	s.loseHost(s.powerCut(), first)
	s.finish()
}

// TestCluster takes Kubernetes and Ceph on three hosts through a shutdown, power cuts and pulled cables. No host may be
// fenced a third time, because it would return locked.
func TestCluster(t *testing.T) {
	s := start(t, "cluster")
	s.kubernetes = true
	s.Build("1", "kubernetes-ceph-ingress")
	s.installThree(containers("1"))
	joined := maps.Clone(s.machines)
	delete(joined, fourth)
	uplink := s.RegistrySteps(joined)
	s.fenceSteps()
	s.Step("clients write to RBD, CephFS, S3 and the Kubernetes API", s.startClients)
	s.Step("pods write to volumes, and call a service", s.startPods)
	s.Step("ingress serves at the site's address", s.startIngress)
	s.Step("a service has an address from a pool", s.startPool)
	s.Step("measure a further controller", s.measureMemory)
	var holder string
	s.Step("find the active controller, which holds the addresses", func(ctx context.Context) (err error) {
		holder, err = s.Active(ctx)
		return err
	})
	s.loseHost(s.powerCut(), holder)
	s.Step("pods start from the site's registry without the uplink", uplink.CheckOffline)
	s.restart(first)
	s.Step("the API servers get a new setting, and restart in turn", s.sparing(s.hosts, "new setting", s.changeSetting))
	s.podShutdownSteps()
	s.coldStartWithout(third)
	s.disableLeases()
	active := s.coldStartWithout(first)
	// Without a cable, the daemons of a host keep running, and return with outdated state.
	s.loseHost(s.cableCut(), s.except(active)[0])
	s.loseHost(s.cableCut(), active)
	s.loseAll(s.cableCut(), time.Minute, s.hosts...) // longer than every lease and heartbeat timeout
	s.finish()
	s.Step("delete the writing pods", s.deleteWriters)
	s.volumeMoveSteps()
}

// coldStartWithout are the steps in which all hosts lose their power, and one returns only after the others serve.
// They return the active controller.
func (s *site) coldStartWithout(late string) (active string) {
	s.T.Helper()
	s.loseAll(s.powerCut(), time.Second, s.except(late)...)
	s.Step(late+" returns: the site heals", func(ctx context.Context) (err error) {
		if err := s.powerOn(ctx, late); err != nil {
			return err
		}
		if err := s.awaitHealed(ctx); err != nil {
			return err
		}
		active, err = s.Active(ctx)
		return err
	})
	return active
}

func (s *site) startIngress(ctx context.Context) error {
	s.repeat(ctx, ingress, s.getPage("80"))
	return s.awaitSteady(ctx, time.Now(), s.hosts)
}

// changeSetting changes the audit policy. Each API server must be ready again before the next one stops.
func (s *site) changeSetting(ctx context.Context) error {
	began := time.Now().UnixMicro()
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Kubernetes.Audit = &spec.ClusterAudit{Rules: []spec.AuditRule{{Level: "None"}}}
	}); err != nil {
		return err
	}
	const show = `for p in ActiveExit ActiveEnter; do date +%s%6N --date "$(systemctl show kube-apiserver --value ` +
		`--timestamp=us --property ${p}Timestamp)"; done`
	var outages [][2]int64
	for _, name := range s.hosts {
		var stopped, started int64
		if err := s.await(ctx, func() error {
			out, err := s.Exec(ctx, s.machines[name], show)
			if _, _ = fmt.Sscan(out, &stopped, &started); err == nil && (stopped < began || started < stopped) {
				return fmt.Errorf("the API server of %s has not restarted", name)
			}
			return err
		}); err != nil {
			return err
		}
		if slices.ContainsFunc(outages, func(o [2]int64) bool { return stopped < o[1] && o[0] < started }) {
			s.T.Errorf("the API server of %s was down from %d to %d, and others %v", name, stopped, started, outages)
		}
		outages = append(outages, [2]int64{stopped, started})
	}
	return s.awaitHealed(ctx)
}

// measureMemory sums the PSS of the later controllers, without OSDs and the scenario's own workloads. It also checks
// their ports.
func (s *site) measureMemory(ctx context.Context) error {
	const sum = `for p in /proc/[0-9]*; do
		grep -qsE 'ceph-osd|kubepods' $p/cgroup || sed -n 's/^Pss: *\([0-9]*\).*/\1/p' $p/smaps_rollup 2>/dev/null || true
	done | awk '{t += $1} END {print int(t * 1024 / 1e6)}'`
	for _, name := range s.except(first) {
		megabytes, err := s.Exec(ctx, s.machines[name], sum)
		if err != nil {
			return err
		}
		s.Figure(fmt.Sprintf("summed PSS of %s, without OSDs and pods", name), megabytes+" MB")
		if err := s.CheckPorts(ctx, s.machines[name], "1"); err != nil {
			s.T.Error(err)
		}
	}
	return nil
}
