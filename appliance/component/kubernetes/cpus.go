package kubernetes

import (
	"context"
	"fmt"
	"os"
	"strings"

	"roost/appliance/component/kubernetes/kube"
)

// The kubelet stores the CPU assignments of pods in a state file, and does not start if the policy, the reserved CPUs
// or the machine have changed. cpuLayoutFile records the layout to which that state belongs.
const (
	cpuState      = "var/lib/kubelet/cpu_manager_state"
	cpuLayoutFile = "processors" // frozen: name of a stored file
)

// cpuOptions returns the options of the static policy. The state remains valid if full-pcpus-only changes, and running
// containers keep their CPUs.
func (p plan) cpuOptions() kube.Object {
	options := kube.Object{}
	if p.strictCPUs {
		options["strict-cpu-reservation"] = "true"
	}
	if p.entireCores {
		options["full-pcpus-only"] = "true"
	}
	return options
}

// cpuLayout returns the inputs of the CPU manager's state; empty without the static policy.
func (r *reconciler) cpuLayout() (string, error) {
	if r.reservedCPUs == "" {
		return "", nil
	}
	online, err := os.ReadFile(r.path("sys/devices/system/cpu/online"))
	if err != nil {
		return "", fmt.Errorf("cannot list CPUs: %w", err)
	}
	return r.reservedCPUs + " of " + strings.TrimSpace(string(online)), nil
}

func (r *reconciler) hasCPULayout(context.Context) error {
	want, err := r.cpuLayout()
	if err != nil {
		return err
	}
	if have := string(r.read(cpuLayoutFile)); have != want {
		return fmt.Errorf("the kubelet's state is for CPUs %q instead of %q", have, want)
	}
	return nil
}

// recordCPULayout stops the kubelet and records the new layout. The daemon may not delete the kubelet's state, so the
// kubelet's unit does if the state is older than this record. The kubelet then reassigns the CPUs.
func (r *reconciler) recordCPULayout(ctx context.Context) error {
	want, err := r.cpuLayout()
	if err != nil {
		return err
	}
	if err := r.Machine.StopUnit(ctx, "kubelet.service"); err != nil {
		return err
	}
	return r.Keys.Write(cpuLayoutFile, []byte(want))
}
