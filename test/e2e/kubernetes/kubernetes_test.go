package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// idleMemory is the most that everything on a host with Kubernetes may use, in MiB: 1.2 GB.
const idleMemory = 1144

// TestBuild builds the recipe kubernetes. The first time, that compiles Kubernetes.
func TestBuild(t *testing.T) { start(t, "kubernetes-build").Build("1", "kubernetes") }

// TestKubernetes brings Kubernetes up in a container, from its site file alone, and checks it with kubectl. The kernel
// is the computer's, and pods have no limits of memory and CPU there.
func TestKubernetes(t *testing.T) {
	s := start(t, "kubernetes/single")
	s.Build("1", "kubernetes")
	s.MakeSingle(lab.Spec{DiskFaults: true}, "--kubernetes") // local volumes need room on a file system of its own
	s.BringUp("kubernetes")
	s.Step("its first start is no failure", s.CheckQuietStart)
	s.Step("measure it", s.measureKubernetes)
	s.Step("an operator cannot reach the host", s.confineOperator)
	s.Step("a kubeconfig loses its rights with its operator", s.removeOperators)
	s.Step("services and pods cannot take ports of the host", s.protectPorts)
	s.Step("containers get a limit of open files, and their devices", s.checkRuntime)
	s.StartWorkload()
	s.Step("API server and kubelet restart for a change, without an alarm", s.reconfigure)
	s.Step("a NodePort answers at the site's address", s.reachNodePort)
	s.Step("services get addresses from a pool, and an exhausted one raises an alarm", s.exhaustPool)
	s.Step("the metrics of node and pods can be read", s.readMetrics)
	s.Step("the metrics add-on can be switched off for another", s.replaceMetrics)
	s.Step("pods that crash are one alarm", s.crashPods)
	s.Step("a kubelet that keeps failing degrades its host", s.crashKubelet)
	s.Step("a pod cannot write more than its local volume holds", s.writeLocalVolumes)
	s.Step("one command names the pod that fills the disk", s.findFillingPod)
	s.Step("a local volume grows, but not beyond its host's space", s.growLocalVolume)
	s.Step("local volumes are backed up while they are written", s.backUpLocalVolumes)
	s.Step("they are restored beside the originals", s.restoreLocalBeside)
	s.Step("they are restored in place, and after the loss of their host", s.restoreLocalInPlace)
	s.Step("another default class takes precedence", s.yieldDefaultClass)
	uplink := s.RegistrySteps(map[string]*lab.Machine{"controller-0": s.Controller})
	s.Step("the control plane comes back after a power cut", s.restartKubernetes)
	s.Step("pods start from the site's registry without the uplink", uplink.CheckOffline)
	s.Step("so do the pods while a webhook refuses writes", s.surviveWebhook)
	s.Step("so do the local volumes", s.readLocalVolumes)
	s.Step("they outlast their class, and are deleted with their claims", s.removeLocalVolumes)
}

// measureKubernetes records the time from the start of roostd to the first ready pod, and the host's memory.
func (s *site) measureKubernetes(ctx context.Context) error {
	took, err := s.TimeToReady(ctx, "kubernetes")
	if err != nil {
		return err
	}
	s.Figure("roostd start to the cluster's name server ready (target 20 s)", took.String())
	used, err := s.HostMemory(ctx)
	if err != nil {
		return err
	}
	s.Figure("memory of the host with Kubernetes, proportional", fmt.Sprintf("%d MiB", used))
	if used > idleMemory {
		return fmt.Errorf("the host uses %d MiB, more than %d MiB", used, idleMemory)
	}
	return nil
}

// readMetrics waits for metrics of the node and of a pod.
func (s *site) readMetrics(ctx context.Context) error {
	return s.Eventually(ctx, func() error {
		for _, top := range [][]string{{"top", "node", "--no-headers"}, {"top", "pod", "friend-0", "--no-headers"}} {
			if out, err := s.Kubectl(ctx, "", top...); err != nil || len(strings.Fields(out)) < 3 {
				return fmt.Errorf("kubectl %s prints %q: %w", strings.Join(top, " "), out, err)
			}
		}
		return nil
	})
}

// restartKubernetes cuts the power, and checks the workload and its policy afterwards.
func (s *site) restartKubernetes(ctx context.Context) error {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start, err := s.PowerOnComponents(ctx, "kubernetes")
	if err != nil {
		return err
	}
	s.Figure("power on to Kubernetes ready again", e2e.Since(start))
	return s.CheckWorkload(ctx)
}

// crashPods creates a deployment whose pods keep crashing, and expects one alarm for all of them.
func (s *site) crashPods(ctx context.Context) error {
	const kind, entity = "kubernetes-pod-failing", "kubernetes/pod/default/broken"
	start := time.Now()
	if _, err := s.Kubectl(ctx, "", "create", "deployment", "broken", "--replicas=5",
		"--image=roost.local/coredns:1.14.6", "--", "/coredns", "-conf", "/nowhere"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		list = slices.DeleteFunc(list, func(a api.Alarm) bool { return a.Kind != kind })
		return len(list) == 1 && list[0].Entity == entity
	}); err != nil {
		return err
	}
	s.Figure("five pods crash, to their alarm", e2e.Since(start))
	if _, err := s.Kubectl(ctx, "", "delete", "deployment", "broken"); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return !e2e.HasAlarm(list, kind) })
}
