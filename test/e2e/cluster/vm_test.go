package cluster

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestVirtualHost has a VM among the three hosts, for what a container cannot show: the kernel's RBD and CephFS
// clients, a clock of its own, and a power cut that loses unflushed writes.
func TestVirtualHost(t *testing.T) {
	s := start(t, "cluster-vm")
	s.kubernetes, s.Virtual = true, true
	s.Build("1", "kubernetes-ceph")
	machines := containers("1")
	machines[2] = e2e.VM(lab.Spec{Name: "m3", CPUs: 2, Memory: 6 << 30, Disks: []int64{diskSize}})
	s.installThree(machines)
	s.Step("clients write to RBD, CephFS, S3 and the Kubernetes API", s.startClients)
	s.Step("pods write to volumes, and call a service", s.startPods)
	s.Step("the pod in the VM has the kernel's clients", s.checkKernelClients)
	s.loseHost(s.powerCut(), first) // the kernel's clients fail over
	s.loseHost(s.powerCut(), third) // the page cache of a pod, an OSD and a monitor is lost
	s.Step("the VM's clock is wrong: an alarm, until chrony corrects it", s.skewClock)
	s.finish()
}

func (s *site) checkKernelClients(ctx context.Context) error {
	pod, err := s.kubectl(ctx, "get", "pods", "--selector=app=writer", "--field-selector=spec.nodeName="+third,
		"-o", "name")
	if err != nil {
		return err
	}
	mounts, err := s.kubectl(ctx, "exec", pod, "--", "/usr/bin/grep", "-E", " /(shared|volume) ", "/proc/mounts")
	kernelMount := regexp.MustCompile(`(?m)^/dev/rbd\d+ /volume | /shared ceph `)
	if err == nil && len(kernelMount.FindAllString(mounts, -1)) != 2 {
		err = fmt.Errorf("the pod has the mounts %s", mounts)
	}
	return err
}

func (s *site) skewClock(ctx context.Context) error {
	if err := s.apply(ctx, "clock.yaml"); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "clock-apart", "ntp"); err != nil {
		return err
	}
	if _, err := s.stock(ctx, "", "kubectl", "delete", "pod", "clock", e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := s.await(ctx, func() error {
		var status struct {
			Monitors map[string]struct{ Skew float64 } `json:"time_skew_status"`
		}
		if err := s.ceph(ctx, &status, "time-sync-status"); err != nil || len(status.Monitors) != 3 {
			return fmt.Errorf("the monitors report %v: %w", status.Monitors, err)
		}
		for name, monitor := range status.Monitors {
			if max(monitor.Skew, -monitor.Skew) > 0.05 {
				return fmt.Errorf("the clock of %s is off by %.2f s", name, monitor.Skew)
			}
		}
		return nil
	}); err != nil {
		return err
	}
	cleared := func(list []api.Alarm) bool { return !e2e.HasAlarm(list, "clock-apart") }
	if err := s.AwaitAlarms(ctx, cleared); err != nil {
		return err
	}
	return s.awaitHealed(ctx)
}
