package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// protectPorts tries to take ports of the host with services and with a pod.
func (s *site) protectPorts(ctx context.Context) error {
	service := func(port int) error {
		_, err := s.Kubectl(ctx, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "git"},
			"spec": {"externalIPs": ["192.0.2.1"], "ports": [{"port": %d}]}}`, port),
			"create", "--dry-run=server", "-f", "-")
		return err
	}
	_, pod := s.Kubectl(ctx, "", tryPod("kube-system", `--overrides={"spec":{"containers":[{"name":"try",`+
		`"image":"roost.local/pause:1.0","ports":[{"containerPort":22,"hostPort":22}]}]}}`)...)
	const why = "is in use by the hosts"
	if err := refused(service(22), why); err != nil {
		return err
	}
	if err := refused(service(6443), why); err != nil {
		return err
	}
	if err := refused(service(7443), why); err != nil {
		return err
	}
	if err := refused(pod, why); err != nil {
		return err
	}
	return service(2222)
}

// checkRuntime checks the settings that containers get from containerd.
func (s *site) checkRuntime(ctx context.Context) error {
	_, err := s.Exec(ctx, s.Controller, `test "$(systemctl show --value -p LimitNOFILE containerd.service)" = 1048576
		containerd config dump | grep -q 'device_ownership_from_security_context = true'`)
	return err
}

// replaceMetrics prepares the cluster for metrics-server and Prometheus, and then returns to Roost's add-on.
func (s *site) replaceMetrics(ctx context.Context) error {
	published, err := s.Kubectl(ctx, "", "get", "configmap/kubelet-ca", "-n", "kube-system",
		"-o", `jsonpath={.data.ca\.crt}`)
	if ca, _ := s.Exec(ctx, s.Controller, "cat /var/lib/roost/kubernetes/node-ca.crt"); err != nil || published != ca {
		return fmt.Errorf("the kubelets' CA is published as %q: %w", published, err)
	}
	address, err := s.Kubectl(ctx, "", "get", "node/controller-0",
		"-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`)
	if err != nil {
		return err
	}
	switchTo := func(disable []string, listeners int) error {
		if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
			c.Kubernetes.Disable = disable
			c.Kubernetes.ExposeMetrics = listeners > 0
		}); err != nil {
			return err
		}
		return s.Eventually(ctx, func() error {
			n, err := s.Number(ctx, "ss -Hltn src "+address+" | grep -cE ':(10249|10257|10259) ' || true")
			if err != nil || n != listeners {
				return fmt.Errorf("%d programs serve metrics at %s, want %d: %w", n, address, listeners, err)
			}
			_, err = s.Kubectl(ctx, "", "get", "apiservice/v1beta1.metrics.k8s.io")
			if disable != nil {
				return refused(err, "NotFound")
			}
			return err
		})
	}
	if err := switchTo([]string{spec.AddonMetrics}, 3); err != nil {
		return err
	}
	if err := switchTo(nil, 0); err != nil {
		return err
	}
	return s.readMetrics(ctx)
}

// deadWebhook refuses changes of all objects outside of namespaces, because its service does not exist.
const deadWebhook = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: dead}
webhooks:
  - name: dead.example.org
    failurePolicy: Fail
    sideEffects: None
    admissionReviewVersions: [v1]
    clientConfig: {service: {name: dead, namespace: default}}
    rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: ["*"], scope: Cluster}]
`

// surviveWebhook cuts the power while a webhook refuses an add-on. The pods must return, and the host must name the
// webhook until it is deleted.
func (s *site) surviveWebhook(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, deadWebhook, "create", "-f", "-"); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		_, err := s.Kubectl(ctx, "", "label", "--dry-run=server", "node/controller-0", "try=1")
		return refused(err, "dead.example.org")
	}); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "delete", "apiservice/v1beta1.metrics.k8s.io"); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := s.Controller.PowerOn(ctx); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
		if !strings.Contains(fmt.Sprint(h.Components), "dead.example.org") {
			return fmt.Errorf("its components are %v", h.Components)
		}
		return nil
	}); err != nil {
		return err
	}
	if err := s.CheckWorkload(ctx); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "label", "--dry-run=server", "node/controller-0", "try=1",
		"--as=roost:controller", "--as-group=system:masters"); err != nil {
		return fmt.Errorf("the webhook keeps Roost from changing the node: %w", err)
	}
	start := time.Now()
	if _, err := s.Kubectl(ctx, deadWebhook, "delete", "-f", "-"); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", e2e.Ready(start, "kubernetes"))
	return err
}

// podsLimit returns a script that fails unless pods have all memory of the host but a number of MiB.
func podsLimit(reserved int) string {
	return fmt.Sprintf(`total=$(awk '$1 == "MemTotal:" {print $2}' /proc/meminfo)
		limit=$(cat /sys/fs/cgroup/kubepods.slice/memory.max)
		echo "pods have $limit bytes of $total KiB" >&2
		test $((total - limit / 1024)) = %d`, reserved<<10)
}

// checkPodLimits reads the default limits of a worker's pods from its kernel.
func (s *site) checkPodLimits(ctx context.Context) error {
	_, err := s.Exec(ctx, s.Worker, podsLimit(1024)+`
		cd /sys/fs/cgroup
		grep -H . /proc/sys/kernel/threads-max kubepods.slice/pids.max system.slice/memory.low >&2
		test $(cat kubepods.slice/pids.max) -lt $(cat /proc/sys/kernel/threads-max)
		test $(cat system.slice/memory.low) = 1073741824
		test "$(cat kubepods.slice/*besteffort.slice/*pod*.slice/pids.max | sort -u)" = 16384`)
	if err != nil {
		return err
	}
	files, err := s.Kubectl(ctx, "", "exec", "friend-0", "--", "/usr/bin/bash", "-c", "ulimit -Hn")
	if err == nil && files != "1048576" {
		err = fmt.Errorf("a container may open %s files", files)
	}
	return err
}

// fillMemory has a pod without limits use most of the pods' memory, which raises an alarm, and then ask for more. A
// larger reservation leaves less to fill with emulated CPUs.
func (s *site) fillMemory(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Kubernetes.Kubelet = &spec.Kubelet{SystemReserved: &spec.SystemReserved{Memory: "3Gi"}}
	}); err != nil {
		return err
	}
	inPod := func(script string) error {
		_, err := s.Kubectl(ctx, "", "exec", "friend-0", "--", "/usr/bin/bash", "-c", script)
		return err
	}
	if err := s.Poll(ctx, 5*time.Second, func() error {
		_, err := s.Exec(ctx, s.Worker, podsLimit(3072))
		if err != nil {
			return err
		}
		return inPod("true")
	}); err != nil {
		return err
	}
	const platform = `systemctl show --value -p MainPID roostd containerd kubelet kube-proxy
		grep -w oom_kill /sys/fs/cgroup/system.slice/memory.events`
	before, err := s.Exec(ctx, s.Worker, platform)
	if err != nil {
		return err
	}
	room, err := s.Exec(ctx, s.Worker, `cd /sys/fs/cgroup/kubepods.slice
		cache=$(sed -n 's/^inactive_file //p' memory.stat)
		echo $(($(cat memory.max) / 100 * 89 - $(cat memory.current) + cache))`)
	if err != nil {
		return err
	}
	// tail keeps its input in memory until a line ends.
	const hold = "({ head -c %s /dev/zero; sleep infinity; } | tail) </dev/null >/dev/null 2>&1 &"
	if err := inPod(fmt.Sprintf(hold, room)); err != nil {
		return err
	}
	const kind = "kubernetes-node-filling"
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, kind) }); err != nil {
		return err
	}
	if err := inPod(fmt.Sprintf(hold, "8G")); err != nil {
		return err
	}
	// The kernel kills the container, or the kubelet evicts it.
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return !e2e.HasAlarm(list, kind) }); err != nil {
		return err
	}
	after, err := s.Exec(ctx, s.Worker, platform)
	if err == nil && after != before {
		err = fmt.Errorf("the platform's processes and OOM kills changed from %q to %q", before, after)
	}
	return err
}
