package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/test/e2e"
)

// TestUpgrade makes a site of containers with Kubernetes with the previous release of Roost. It is updated to
// these sources and grows to three controllers. All is checked through the kubeconfig of the first day.
func TestUpgrade(t *testing.T) {
	s := start(t, "upgrade/kubernetes")
	all := []string{"controller-0", "controller-1", "controller-2", "worker-0"}
	s.WithReleased(e2e.PreviousRelease, func() { s.Build("1", "kubernetes") })
	s.Build("2", "kubernetes-2")
	s.WithReleased(e2e.PreviousRelease, func() {
		s.MakeSite(e2e.Containers("2"), "--kubernetes")
		s.Step("install the first controller with the previous release", s.InstallController)
		s.Step("Kubernetes comes up", s.awaitNodes("controller-0"))
		s.StartWorkload()
		s.AddWorker()
	})
	s.Step("update both to release 2", s.UpdateAll("2", "worker-0", "controller-0"))
	s.Step("approve two more controllers; no host restarts",
		s.withoutRestart(s.GrowToThree, "controller-0", "worker-0"))
	s.Step("every host is a node", s.awaitNodes(all...))
	s.Step("every controller runs an API server", s.awaitServers)
	s.Step("the network policy applies to pods on all nodes", s.callEverywhere(len(all)))
	s.Step("Kubernetes survives a handover, and the loss of the active controller", s.moveAround)
}

// awaitNodes returns a step that waits until Kubernetes is ready on these hosts.
func (s *site) awaitNodes(hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, name := range hosts {
			if _, err := s.AwaitHost(ctx, name, e2e.Ready(time.Time{}, "kubernetes")); err != nil {
				return err
			}
		}
		return nil
	}
}

// awaitServers waits until the control plane of Kubernetes runs on three controllers.
func (s *site) awaitServers(ctx context.Context) error {
	return s.Eventually(ctx, func() error {
		status, err := s.SiteStatus(ctx)
		if err != nil || status.Placement == nil || len(status.Placement.Servers.Members()) != 3 {
			return fmt.Errorf("the placement is %+v: %w", status.Placement, err)
		}
		return nil
	})
}

// withoutRestart returns a step during which these hosts must keep running, and their pods too.
func (s *site) withoutRestart(run func(context.Context) error, hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.awaitNodes(hosts...)(ctx); err != nil {
			return err
		}
		if err := s.CheckWorkload(ctx); err != nil {
			return err
		}
		running := func() (string, error) {
			const path = "jsonpath={.status.containerStatuses[0].state}"
			state, err := s.Kubectl(ctx, "", "get", "pod", "friend-0", "-o", path)
			for _, name := range hosts {
				h, failed := s.AwaitHost(ctx, name, e2e.Serving)
				if failed != nil {
					return "", failed
				}
				state += fmt.Sprintf(", %s in boot %s", name, h.BootID)
			}
			return state, err
		}
		before, err := running()
		if err != nil {
			return err
		}
		if err := run(ctx); err != nil {
			return err
		}
		if after, err := running(); err != nil || after != before {
			return fmt.Errorf("before: %s; after: %s: %w", before, after, err)
		}
		return nil
	}
}

// callEverywhere returns a step that has both clients call a pod on each node.
func (s *site) callEverywhere(nodes int) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.Apply(ctx, "everywhere.yaml"); err != nil {
			return err
		}
		if _, err := s.Kubectl(ctx, "", "rollout", "status", "daemonset/everywhere", e2e.KubectlTimeout); err != nil {
			return err
		}
		out, err := s.Kubectl(ctx, "", "get", "pods", "-l", "set=everywhere", "-o", "jsonpath={.items[*].status.podIP}")
		pods := strings.Fields(out)
		if err != nil || len(pods) != nodes {
			return fmt.Errorf("want pods on %d nodes, got %q: %w", nodes, pods, err)
		}
		for _, pod := range pods {
			if out, err := s.CallPort(ctx, "friend", pod, 8080); err != nil || out != "OK" {
				return fmt.Errorf("the friend gets %q from %s: %w", out, pod, err)
			}
			_, err := s.CallPort(ctx, "stranger", pod, 8080)
			if err == nil || !strings.Contains(err.Error(), "exit code 124") {
				return fmt.Errorf("the stranger is not blocked from %s: %w", pod, err)
			}
		}
		return nil
	}
}

// moveAround makes a later controller the active one and takes its power. Kubernetes takes changes after both.
func (s *site) moveAround(ctx context.Context) error {
	if err := s.Roost(ctx, "site", "handover", "controller-1"); err != nil {
		return err
	}
	if err := s.changeCluster(ctx, "a handover"); err != nil {
		return err
	}
	lost := s.MachineOf("controller-1")
	if err := lost.PowerOff(); err != nil {
		return err
	}
	if err := s.changeCluster(ctx, "the loss of the active controller"); err != nil {
		return err
	}
	if err := lost.PowerOn(ctx); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-1", e2e.Serving)
	return err
}

// changeCluster records how long it takes until Kubernetes accepts a change. A request that was on its way to a lost
// leader ends with an error, so it retries.
func (s *site) changeCluster(ctx context.Context, after string) error {
	start := time.Now()
	err := s.Eventually(ctx, func() error {
		_, err := s.Kubectl(ctx, "", "annotate", "--overwrite", "--request-timeout=2s", "service/web", "after="+after)
		return err
	})
	if err == nil {
		s.Figure("from "+after+" to a change in Kubernetes", e2e.Since(start))
	}
	return err
}
