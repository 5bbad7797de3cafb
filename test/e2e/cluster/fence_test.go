package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/linux/guarded"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// fenceSteps pull the cable of a host whose pod has a volume. On a new site, the first host usually has all leaders.
func (s *site) fenceSteps() {
	s.T.Helper()
	s.Step("a guarded pod on "+first+" writes to a volume", func(ctx context.Context) error {
		if err := s.prepareWriters(ctx); err != nil {
			return err
		}
		if err := s.preparePods(ctx); err != nil {
			return err
		}
		if err := s.apply(ctx, "claim.yaml"); err != nil {
			return err
		}
		if err := s.apply(ctx, "stateful.yaml", "HOST", first); err != nil {
			return err
		}
		if err := s.awaitWriter(ctx, first); err != nil {
			return err
		}
		if err := s.Script(ctx, s.machines[first], "grep -x 0 "+podFreezer); err != nil {
			return err
		}
		if err := s.awaitHealthy(ctx); err != nil {
			return err
		}
		if err := s.recordLeaders(ctx); err != nil {
			return err
		}
		return s.AwaitFencing(ctx, first, "armed")
	})
	s.Step(first+" loses its cable, and is fenced: the pod runs elsewhere", s.fenceWriter)
	s.Step("the cable is restored: the host returns by itself", func(ctx context.Context) error {
		if err := s.setCables(true, first); err != nil {
			return err
		}
		if err := s.await(ctx, func() error { return s.checkIsolated(ctx, false) }); err != nil {
			return err
		}
		if err := s.awaitHealthy(ctx); err != nil {
			return err
		}
		return s.Script(ctx, s.machines[first], `! grep -qsa 'write[r].py' /proc/[0-9]*/cmdline`)
	})
	s.Step("the volume has all records, of one writer after the other", func(ctx context.Context) error {
		acknowledged := s.ledger.ofKind(movedVolume).acknowledged()
		stored, err := s.inPod(ctx, "writer-0", "/volume/records")
		if writers := writersOf(stored); err == nil && (len(writers) != 2 || writers[0] != first) {
			err = fmt.Errorf("the volume was written by %v", writers)
		}
		if err != nil {
			return err
		}
		return s.compare(movedVolume, acknowledged, stored)
	})
	s.Step("delete the pod and its volume", func(ctx context.Context) error {
		if err := s.deleteWriters(ctx); err != nil {
			return err
		}
		_, err := s.stock(ctx, "", "kubectl", "delete", "pvc/moved", "configmap/writer", e2e.KubectlTimeout)
		s.ledger.reset()
		return err
	})
}

const podFreezer = guarded.Dir + "/" + guarded.Pod + "*/cgroup.freeze"

// recordLeaders records the leaders, whose loss delays a takeover.
func (s *site) recordLeaders(ctx context.Context) error {
	var quorum struct {
		Leader string `json:"quorum_leader_name"`
	}
	holder, err := s.kubectl(ctx, "get", "lease", "kube-controller-manager", "--namespace=kube-system",
		"-o", "jsonpath={.spec.holderIdentity}")
	if err == nil {
		err = s.ceph(ctx, &quorum, "quorum_status")
	}
	holder, _, _ = strings.Cut(holder, "_")
	s.Figure("leaders of the monitors and of the controller managers", quorum.Leader+", "+holder)
	return err
}

func (s *site) fenceWriter(ctx context.Context) error {
	start := time.Now()
	if err := s.setCables(false, first); err != nil {
		return err
	}
	var moved history
	if err := s.await(ctx, func() error {
		moved = slices.Concat(s.ledger.of(client{movedVolume, second}), s.ledger.of(client{movedVolume, third}))
		if !moved.steady() {
			return errors.New("no other host writes to the volume")
		}
		return nil
	}); err != nil {
		return err
	}
	s.Figure("from the loss of a host until its pod writes elsewhere, by lease",
		moved.acknowledged()[0].at.Sub(start).Round(time.Second).String())
	if err := s.Script(ctx, s.machines[first], "grep -x 1 "+podFreezer); err != nil {
		return err
	}
	return s.checkIsolated(ctx, true)
}

// checkIsolated checks that Ceph blocklists a host and that the first one's node is out of service, or neither.
func (s *site) checkIsolated(ctx context.Context, want bool) error {
	taints, err := s.kubectl(ctx, "get", "node", first, "-o", "jsonpath={.spec.taints[*].key}")
	if err != nil || strings.Contains(taints, "out-of-service") != want {
		return errors.Join(err, fmt.Errorf("the node has the taints %q", taints))
	}
	list, err := s.stock(ctx, "", "timeout", "60", "ceph", "osd", "blocklist", "ls")
	if err == nil && strings.Contains(list, "cidr:") != want {
		err = fmt.Errorf("the blocklist is %q", list)
	}
	return err
}

// disableLeases is the step after which a host without a cable is not fenced, and its pods keep running.
func (s *site) disableLeases() {
	s.T.Helper()
	s.Step("turn fencing by lease off", func(ctx context.Context) error {
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Fencing = &spec.Fencing{Lease: new(false)} })
	})
}

// writersOf returns the hosts that have written records, in turn.
func writersOf(stored string) (hosts []string) {
	for _, match := range recordLine.FindAllStringSubmatch(stored, -1) {
		host, _, _ := strings.Cut(match[1], ".")
		hosts = append(hosts, host)
	}
	return slices.Compact(hosts)
}
