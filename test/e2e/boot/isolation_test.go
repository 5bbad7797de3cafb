package boot

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// isolatingVM has a SCSI controller with one queue, whose managed interrupt the kernel may give to any CPU.
func isolatingVM() e2e.Machine {
	return e2e.VM(lab.Spec{Name: "m2", CPUs: 3, Memory: 3 << 30, Slots: []string{"virtio-scsi-pci,num_queues=1"}})
}

// isolationSteps isolate CPU 2 of a worker. They check where the kernel runs what, and no latency, which is that of the
// emulator.
func (s *site) isolationSteps() {
	s.T.Helper()
	s.Virtual = true
	s.Step("a VM boots from the network, and becomes a worker with the platform on CPUs 0 and 1", s.joinDivided)
	s.Step("a busy CPU 2 has the timer tick", func(ctx context.Context) error {
		rate, err := s.tickRate(ctx, "before")
		if err == nil && rate < tickless {
			err = fmt.Errorf("it has only %d timer interrupts a second", rate)
		}
		return err
	})
	s.Step("isolation is refused without an add-on, and raises an alarm until the restart", s.isolate)
	s.Step("a busy CPU 2 has no timer tick", func(ctx context.Context) error {
		rate, err := s.tickRate(ctx, "after")
		if err == nil && rate >= tickless {
			err = fmt.Errorf("it has %d timer interrupts a second", rate)
		}
		return err
	})
	s.Step("RCU's threads and all shared interrupts are on the platform's CPUs", s.checkPlacement)
	s.Step("roost site verify measures on CPU 2, unless a workload has it", s.verifyIsolated)
}

func (s *site) joinDivided(ctx context.Context) error {
	if err := s.AllowLogin(ctx); err != nil {
		return err
	}
	if err := s.DiscoverWorker(ctx); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "approve", s.Worker.MAC(), "--personality", "worker", "--as", "worker-0",
		"--platform-cpus", "0-1"); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	return err
}

// tickless is a rate of timer interrupts, per second, that is far below the kernel's tick of 250 Hz.
const tickless = 25

// onCPU2 runs a command as a workload that has CPU 2 for itself.
const onCPU2 = "systemd-run --quiet --slice=workload --property=CPUAffinity=2 "

// tickRate counts the timer interrupts of CPU 2 while one task keeps it busy for ten seconds.
func (s *site) tickRate(ctx context.Context, when string) (int, error) {
	out, err := s.Exec(ctx, s.Worker, onCPU2+`--unit=busy --service-type=exec sh -c 'while :; do :; done'
		ticks() { set -- $(grep LOC: /proc/interrupts); echo $4; }
		first=$(ticks); sleep 10; last=$(ticks)
		systemctl is-active --quiet busy; systemctl stop busy
		echo $(((last - first) / 10))`)
	if err != nil {
		return 0, err
	}
	s.Figure("timer interrupts a second on a busy CPU, "+when+" its isolation", out)
	return strconv.Atoi(out)
}

func (s *site) isolate(ctx context.Context) error {
	change := func(platform spec.CPUs) error {
		return s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
			c.CPU = spec.CPUAllocation{Platform: platform, Isolate: true}
		})
	}
	if err := change("0,2"); err == nil || !strings.Contains(err.Error(), "name: isolate-except-0and2") {
		return fmt.Errorf("got %v, want the add-on that is missing", err)
	}
	if err := change("0-1"); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return e2e.HasAlarm(list, "kernel-addons-pending") && e2e.HasAlarm(list, "cpu-not-isolated")
	}); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "restart", "worker-0", "--wait"); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return !slices.ContainsFunc([]string{"kernel-addons-pending", "kernel-addons-failed", "cpu-not-isolated"},
			func(kind string) bool { return e2e.HasAlarm(list, kind) })
	})
}

// checkPlacement allows CPU 2 only the interrupts of its own queues, which fire only for I/O that it has submitted.
func (s *site) checkPlacement(ctx context.Context) error {
	return s.Script(ctx, s.Worker, `has() { grep -Eqx "$2" $1 || { grep -H . $1 >&2; exit 1; }; }
		has /sys/devices/system/cpu/nohz_full 2
		for name in kthreadd rcu_preempt rcuog/0 rcuop/2; do
			comm=$(grep -lsx $name /proc/[0-9]*/comm || true)
			has "${comm%comm}status" 'Cpus_allowed_list:\s+0-1'
		done
		managed=$(dirname /proc/irq/*/virtio*-request)
		has $managed/smp_affinity_list 0-2
		has $managed/effective_affinity_list '[01]'
		for irq in $(grep -lx 2 /proc/irq/*/effective_affinity_list); do
			has ${irq%/*}/smp_affinity_list 2
		done`)
}

func (s *site) verifyIsolated(ctx context.Context) error {
	if err := s.CheckLatency(ctx, "worker-0", "on isolated CPUs 2;"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Worker, onCPU2+"--service-type=exec sleep infinity"); err != nil {
		return err
	}
	return s.CheckLatency(ctx, "worker-0", "workloads have all of its isolated CPUs")
}
