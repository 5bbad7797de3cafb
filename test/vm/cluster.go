package vm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// grownClusterPhases make a site with Kubernetes with the first release of Roost, in containers of the lab. It is
// updated to these sources and grows to three controllers. All is judged through the kubeconfig of the first day.
func (j *Journey) grownClusterPhases() []phase {
	all := []string{"controller-0", "controller-1", "controller-2", "worker-0"}
	return []phase{
		{"compile roost of " + firstRelease, j.compileFirst},
		{"build the release kubernetes with it", j.withFirst(j.buildShipped("kubernetes"))},
		{"build release 2, of these sources", j.buildSecond("kubernetes-next")},
		{"make a site that wants Kubernetes with it, and a lab of containers", j.withFirst(j.makeCluster("2"))},
		{"install the first controller with it", j.withFirst(j.installController)},
		{"Kubernetes comes up", j.withFirst(j.awaitNodes("controller-0"))},
		{"a service answers by its name", j.withFirst(j.callService)},
		{"a network policy lets one client in", j.callPoliced},
		{"discover the worker", j.withFirst(j.discoverWorker)},
		{"approve and install the worker", j.withFirst(j.installWorker)},
		{"update both to release 2", j.updateAll("2", "worker-0", "controller-0")},
		{"approve two more controllers; no host restarts", j.withoutRestart(j.growToThree, "controller-0", "worker-0")},
		{"every host is a node", j.awaitNodes(all...)},
		{"pods of all nodes answer, as the policy says", j.callEverywhere(len(all))},
		{"Kubernetes goes on when another controller is active, and when that one is lost", j.moveAround},
	}
}

// makeCluster returns a phase that makes the site and its lab. A container does not boot from the network, so those of
// later controllers are made with the release that the site will offer by then.
func (j *Journey) makeCluster(later string) func(context.Context) error {
	return func(ctx context.Context) error { return j.makeControllersWith(ctx, later, "--kubernetes") }
}

// awaitNodes returns a phase that waits until Kubernetes is ready on these hosts.
func (j *Journey) awaitNodes(hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, name := range hosts {
			if _, err := j.awaitHost(ctx, 5*time.Minute, name, ready(time.Time{}, "kubernetes")); err != nil {
				return err
			}
		}
		return nil
	}
}

// withoutRestart returns a phase during which these hosts must keep running, and their pods too.
func (j *Journey) withoutRestart(run func(context.Context) error, hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := errors.Join(j.awaitNodes(hosts...)(ctx), j.callAgain(ctx)); err != nil {
			return err
		}
		running := func() (string, error) {
			const path = "jsonpath={.status.containerStatuses[0].state}"
			state, err := j.kubectl(ctx, "", "get", "pod", "friend-0", "-o", path)
			for _, name := range hosts {
				h, failed := j.awaitHost(ctx, time.Minute, name, serving)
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

// callEverywhere returns a phase that has both clients call a pod on each of so many nodes.
func (j *Journey) callEverywhere(nodes int) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := j.apply(ctx, "everywhere.yaml"); err != nil {
			return err
		}
		if _, err := j.kubectl(ctx, "", "rollout", "status", "daemonset/everywhere", "--timeout=3m"); err != nil {
			return err
		}
		out, err := j.kubectl(ctx, "", "get", "pods", "-l", "set=everywhere", "-o", "jsonpath={.items[*].status.podIP}")
		pods := strings.Fields(out)
		if err != nil || len(pods) != nodes {
			return fmt.Errorf("want pods on %d nodes, got %q: %w", nodes, pods, err)
		}
		for _, pod := range pods {
			if out, err := j.callPort(ctx, "friend", pod, 8080); err != nil || out != "OK" {
				return fmt.Errorf("the friend gets %q from %s: %w", out, pod, err)
			}
			_, err := j.callPort(ctx, "stranger", pod, 8080)
			if err == nil || !strings.Contains(err.Error(), "exit code 124") {
				return fmt.Errorf("the stranger is not held off from %s: %w", pod, err)
			}
		}
		return nil
	}
}

// moveAround makes a later controller the active one and takes its power. Kubernetes takes changes after both.
func (j *Journey) moveAround(ctx context.Context) error {
	if err := j.roost(ctx, "site", "handover", "controller-1"); err != nil {
		return err
	}
	if err := j.changeCluster(ctx, "a handover"); err != nil {
		return err
	}
	lost := j.machineOf("controller-1")
	if err := lost.PowerOff(); err != nil {
		return err
	}
	if err := errors.Join(j.changeCluster(ctx, "the loss of the active controller"), lost.PowerOn(ctx)); err != nil {
		return err
	}
	_, err := j.awaitHost(ctx, 5*time.Minute, "controller-1", serving)
	return err
}

// changeCluster notes how long it takes until Kubernetes accepts a change. A request that was on its way to a lost
// leader ends with an error, so it asks until one goes through.
func (j *Journey) changeCluster(ctx context.Context, after string) error {
	for start := time.Now(); ; {
		_, err := j.kubectl(ctx, "", "annotate", "--overwrite", "--request-timeout=2s", "service/web", "after="+after)
		if err == nil {
			j.note("  from "+after+" to a change in Kubernetes", since(start))
		}
		if err == nil || time.Since(start) > time.Minute {
			return err
		}
	}
}
