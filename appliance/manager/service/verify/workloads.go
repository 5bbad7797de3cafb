package verify

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

const (
	volumeTimeout = time.Minute
	startTimeout  = 90 * time.Second // timeout of a test pod or VM
	removeTimeout = 3 * time.Minute  // additional time to create it, and to remove it and an earlier one
	batchSize     = 8                // test workloads at a time; nova's default quota is 10 VMs
)

// Component can run a test workload on any host of its cluster.
type Component interface {
	// TestWorkload starts one on a host, waits up to timeout until it works, and removes it.
	TestWorkload(ctx context.Context, c *spec.Config, host string, timeout time.Duration) error
}

// workloadCheck describes the test workload of a component.
type workloadCheck struct {
	measurement
	family  string
	runsOn  func(*subject) bool
	canTest func(*subject) bool // the host has the credentials of the cluster's administrator
}

func workloadChecks() []workloadCheck {
	return []workloadCheck{{
		measurement: measurement{
			check: "pod", unit: "s", detail: "to start a pod, connect to it and delete it",
			remedy: "Run roost host health for this host, and kubectl get events --namespace kube-system.",
		},
		family:  images.Kubernetes,
		runsOn:  func(s *subject) bool { return s.Runs(images.Kubernetes) && s.Personality != "witness" },
		canTest: func(s *subject) bool { return s.placement.Servers.Members().Has(s.ID) },
	}, {
		measurement: measurement{
			check: "vm", unit: "s", detail: "to boot a VM from a new image, read its console and delete it",
			remedy: "Run roost host health for this host, and roost host logs with --component openstack.",
		},
		family:  images.OpenStack,
		runsOn:  func(s *subject) bool { return s.Runs(images.OpenStack) && s.Cloud().Hypervisor },
		canTest: func(s *subject) bool { return s.placement.OpenStack.Has(s.ID) },
	}}
}

func (m *Manager) checkWorkloads(ctx context.Context, hosts []*subject) {
	responding := slices.DeleteFunc(slices.Clone(hosts), func(s *subject) bool { return !s.responds })
	m.checkVolume(ctx, responding)
	for _, c := range workloadChecks() {
		m.checkWorkload(ctx, c, responding)
	}
}

// checkVolume tests a volume from one host, if the site has Ceph.
func (m *Manager) checkVolume(ctx context.Context, hosts []*subject) {
	for _, s := range hosts {
		if s.placement.Managers.Members().Has(s.ID) && s.config.Ceph != nil {
			pool := s.config.Ceph.Defaults().Pools[0]
			s.add(judgeVolume(m.ask(ctx, s.ID, task{Kind: kindVolume, Pool: pool}, volumeTimeout), pool))
			m.release(s.ID)
			return
		}
	}
}

// checkWorkload has one host of a component's control plane test all hosts that run its workloads.
func (m *Manager) checkWorkload(ctx context.Context, c workloadCheck, hosts []*subject) {
	tester := slices.IndexFunc(hosts, func(s *subject) bool { return c.canTest(s) && s.Administrative != api.Locked })
	var targets []*subject
	for _, s := range hosts {
		switch {
		case !c.runsOn(s):
		case s.Lock != nil:
			s.add(skipped(c.check, "it is locked"))
		case tester < 0:
			s.add(failed(c.check, "no host of the control plane responds", "Run roost site status."))
		default:
			targets = append(targets, s)
		}
	}
	for batch := range slices.Chunk(targets, batchSize) {
		t := task{Kind: kindWorkload, Component: c.family}
		for _, s := range batch {
			t.Hosts = append(t.Hosts, s.Name)
		}
		all := m.ask(ctx, hosts[tester].ID, t, startTimeout+removeTimeout)
		m.release(hosts[tester].ID)
		for i, s := range batch {
			out := all // an error of the entire task
			if len(all.Hosts) == len(batch) {
				out = all.Hosts[i]
			}
			s.add(c.judge(out))
		}
	}
}

// testWorkloads tests the hosts of a task at the same time. Their values are the seconds that this takes.
func (a *Agent) testWorkloads(ctx context.Context, t *task) (outcome, error) {
	component := a.Components[t.Component]
	config := a.Config()
	if component == nil || config == nil {
		return outcome{}, errors.New(t.Component + " is not configured on the host of its control plane")
	}
	all := outcome{Hosts: make([]outcome, len(t.Hosts))}
	var group sync.WaitGroup
	for i, host := range t.Hosts {
		group.Go(func() {
			start := time.Now()
			if err := component.TestWorkload(ctx, config, host, startTimeout); err != nil {
				all.Hosts[i].Error = api.Sanitize(err.Error(), maxDetail)
			}
			all.Hosts[i].Value = time.Since(start).Seconds()
		})
	}
	group.Wait()
	return all, nil
}
