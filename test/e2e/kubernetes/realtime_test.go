package kubernetes

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestRealtime divides the CPUs and memory of a VM with the real-time kernel, and gives a pod a core and huge pages of
// its own. The VM is a worker, because emulated CPUs are too slow for the API server. The platform has two of them, as
// in [TestDevices].
func TestRealtime(t *testing.T) {
	s := start(t, "realtime")
	s.Virtual = true
	s.Build("1", "realtime")
	s.MakeSite([]e2e.Machine{
		e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", CPUs: 6, Threads: 2, Memory: 5 << 30}),
	}, "--kubernetes")
	s.Step("install the first controller", s.InstallController)
	s.Step("give the site an SSH key", s.AllowLogin)
	s.Step("a VM boots from the network, and becomes a worker", s.joinWorker("0-1", "2Mi=64"))
	s.Step("it restarts with isolated CPUs", s.isolateCPUs)
	s.Step("its kernel keeps the platform on CPUs 0 and 1", s.checkPartition)
	s.Step("a service on the worker responds at its name", func(ctx context.Context) error {
		if _, err := s.Kubectl(ctx, "", "cordon", "controller-0"); err != nil {
			return err
		}
		// On emulated CPUs, kube-proxy may add an endpoint many seconds after its pod is ready.
		return s.Poll(ctx, 5*time.Second, func() error { return s.CheckService(ctx) })
	})
	s.Step("a pod that asks for half a core is rejected, and raises an alarm", s.rejectHalfCore)
	s.Step("a pod has a core and huge pages of its own", s.checkExclusiveCPU)
	s.Step("cyclictest runs in that pod", s.measureLatency)
	s.Step("roost site verify measures on the other isolated core", s.verifyFreeCore)
	s.Step("the kernel limits the memory, PIDs and open files of pods", s.checkPodLimits)
	s.Step("a pod that fills the memory raises an alarm, and spares the platform", s.fillMemory)
	s.nfsSteps()
}

func (s *site) isolateCPUs(ctx context.Context) error {
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.CPU.Isolate = true }); err != nil {
		return err
	}
	pending := func(list []api.Alarm) bool { return e2e.HasAlarm(list, "kernel-addons-pending") }
	if err := s.AwaitAlarms(ctx, pending); err != nil {
		return err
	}
	start := time.Now()
	if err := s.Roost(ctx, "host", "restart", "worker-0", "--wait"); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", e2e.Ready(start, "kubernetes"))
	return err
}

// checkPartition reads the allocation of CPUs and memory from each place where the kernel has it.
func (s *site) checkPartition(ctx context.Context) error {
	bound, err := s.Exec(ctx, s.Worker, `has() { grep -Eqx "$2" $1 || { grep -H . $1 >&2; exit 1; }; }
		has /proc/version '.* SMP PREEMPT_RT .*'
		has /sys/kernel/realtime 1
		has /sys/devices/system/cpu/online 0-5
		has /sys/devices/system/cpu/cpu2/topology/thread_siblings_list 2-3
		has /sys/devices/system/cpu/nohz_full 2-5
		has /sys/fs/cgroup/init.scope/cpuset.cpus.effective 0-1
		has /proc/1/status 'Cpus_allowed_list:\s+0-1'
		has /sys/fs/cgroup/system.slice/cpuset.cpus.effective 0-1
		has /proc/irq/default_smp_affinity '0*3'
		has /proc/irq/4/smp_affinity_list 0-1 # the serial port
		has /sys/devices/virtual/workqueue/cpumask '0*3'
		has /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages 64
		has /proc/meminfo 'HugePages_Total:\s+64'
		systemd-run --quiet --wait --pipe --slice=workload cat /proc/self/status | cat >/run/workload-status
		has /run/workload-status 'Cpus_allowed_list:\s+0-5'
		ls -d /sys/bus/pci/drivers/vfio-pci >&2
		awk '$0 == "0-1" {n++} END {print n " of " NR}' /proc/irq/*/smp_affinity_list`)
	if err == nil {
		s.Figure("interrupts bound to the platform's CPUs", bound)
	}
	return err
}

const allowedProcessors = `sed -n 's/^Cpus_allowed_list:\s*//p' /proc/self/status`

func (s *site) rejectHalfCore(ctx context.Context) error {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: half}, spec: {containers: [` +
		`{name: pause, image: "roost.local/pause:1.0", resources: {limits: {cpu: 1, memory: 64Mi}}}]}}`
	if _, err := s.Kubectl(ctx, "---\n"+pod, "apply", "-f", "-"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return slices.ContainsFunc(list, func(a api.Alarm) bool {
			return a.Kind == "kubernetes-pod-failing" && strings.Contains(a.Text, "entire cores")
		})
	}); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "delete", "pod", "half")
	return err
}

// checkExclusiveCPU checks that one pod has a core that neither the platform nor another pod may use.
func (s *site) checkExclusiveCPU(ctx context.Context) error {
	if err := s.Apply(ctx, "control.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=condition=Ready", "pod/control", e2e.KubectlTimeout); err != nil {
		return err
	}
	own, err := s.control(ctx, allowedProcessors)
	if err != nil {
		return err
	}
	var others string
	if err := s.Poll(ctx, 5*time.Second, func() (err error) { // the kubelet updates running pods periodically
		others, err = s.Kubectl(ctx, "", "exec", "friend-0", "--", "/usr/bin/bash", "-ec", allowedProcessors)
		want := map[string]string{"2-3": "0-1,4-5", "4-5": "0-3"}[own]
		if err == nil && (others != want || want == "") {
			err = fmt.Errorf("the pod runs on CPUs %s, other pods on %s: want a core for it alone", own, others)
		}
		return err
	}); err != nil {
		return err
	}
	s.Figure("CPUs of the platform, the real-time pod, and other pods",
		strings.Join([]string{"0-1", own, others}, "; "))
	// A file there takes its pages from the host's pool.
	const free = `sed -n 's/^HugePages_Free:\s*//p' /proc/meminfo`
	pages, err := s.control(ctx, free+"; fallocate --length 8MiB /huge/file; "+free)
	if err == nil && pages != "64\n60" {
		err = fmt.Errorf("free huge pages before and after a file of four: %q, want 64 and 60", pages)
	}
	return err
}

// measureLatency runs cyclictest in the pod. The result is only recorded, because the CPU is emulated.
func (s *site) measureLatency(ctx context.Context) error {
	out, err := s.control(ctx, "cyclictest --mlockall --quiet --threads=1 --priority=80 --interval=10000 --loops=2000")
	if err != nil {
		return err
	}
	report := regexp.MustCompile(`C:\s+2000 Min:\s*(\d+) Act:\s*\d+ Avg:\s*(\d+) Max:\s*(\d+)`).FindStringSubmatch(out)
	if report == nil {
		return fmt.Errorf("cyclictest reported no latency: %s", out)
	}
	s.Figure("cyclictest in the pod: minimum, average, maximum wake-up latency", strings.Join(report[1:], ", ")+" µs")
	return nil
}

// verifyFreeCore checks only where the latency is measured.
func (s *site) verifyFreeCore(ctx context.Context) error {
	own, err := s.control(ctx, allowedProcessors)
	if err != nil {
		return err
	}
	want := "on isolated CPUs " + map[string]string{"2-3": "4-5", "4-5": "2-3"}[own] + ";"
	return s.CheckLatency(ctx, "worker-0", want)
}

// control runs a shell command in the real-time pod.
func (s *site) control(ctx context.Context, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", "control", "--", "/usr/bin/bash", "-ec", script)
}
