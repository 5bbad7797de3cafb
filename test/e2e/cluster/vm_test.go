package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
)

// virtual is the host in a VM. It is a worker, because an emulated controller would need more than two CPUs.
const virtual = "worker-0"

// TestVirtualHost has a VM beside three containers, for what a container cannot show: the kernel's RBD and CephFS
// clients, a clock of its own, and a power cut that loses unflushed writes.
func TestVirtualHost(t *testing.T) {
	s := start(t, "cluster-vm")
	s.kubernetes = true
	s.Virtual = true
	s.Build("1", "kubernetes-ceph")
	// With one emulated CPU, the mounts exceed the kubelet's timeout.
	s.installFirst(append(containers("1")[:3], e2e.VM(lab.Spec{Name: "m4", CPUs: 2, Memory: 4 << 30})))
	s.machines[virtual] = s.machines[fourth]
	s.Step("a VM boots from the network, and becomes a worker", s.joinVirtual)
	s.Step("a pod in the VM writes through the kernel's clients", s.startKernelClients)
	s.kernelBackupSteps()
	s.disableLeases()
	s.growToThree()
	s.Step("a slow backup of data starts on the first controller", s.startSlowBackup)
	s.Step("the only monitor of their mounts loses its power: the clients continue", func(ctx context.Context) error {
		defer s.measure("host lost", time.Now(), s.workers, s.kinds...)
		if err := s.powerOff(first); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, first, offline); err != nil {
			return err
		}
		return s.awaitSteady(ctx, time.Now(), s.workers)
	})
	s.Step("the next controller completes that backup", s.completeSlowBackup)
	s.Step("the VM loses its power, and its page cache: no acknowledged record is lost", s.cutVirtual)
	s.Step("the VM's clock is wrong: an alarm, until chrony corrects it", s.skewClock)
	s.Step("the VM loses its cable: its volume moves by Ceph's lock", func(ctx context.Context) error {
		return s.move(ctx, "Ceph's lock", virtual, second, func() error {
			return s.apply(ctx, "pinned.yaml", "HOST", second, "claimName: moved", "claimName: volume-writer-0")
		})
	})
	s.Step("the cable is restored: the kernel's RBD client is fenced, and CephFS continues", s.restoreVirtual)
	s.recordPauses()
	s.Step("the blocklisted client raises an alarm", func(ctx context.Context) error {
		s.AllowIdle(4 * time.Minute) // the kubelet checks a volume every two
		return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, "volume-failed") })
	})
	s.Step("the VM powers off in time with unflushed writes and without Ceph", s.powerOffBlocked)
}

func (s *site) joinVirtual(ctx context.Context) error {
	if err := s.powerOn(ctx, virtual); err != nil {
		return err
	}
	mac := s.machines[virtual].MAC()
	if err := s.awaitHost(ctx, mac, e2e.Discovered); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "approve", mac, "--personality", "worker", "--as", virtual); err != nil {
		return err
	}
	s.workers = []string{virtual}
	if err := s.fetchAccess(ctx); err != nil {
		return err
	}
	if err := s.apply(ctx, "tainted.yaml"); err != nil {
		return err
	}
	return s.awaitHost(ctx, virtual, e2e.Ready(time.Time{}, "kubernetes"))
}

func (s *site) startKernelClients(ctx context.Context) error {
	const pinned = "nodeName: " + virtual + "\n      tolerations: [{operator: Exists}]\n      affinity:"
	if err := s.prepareWriters(ctx); err != nil {
		return err
	}
	if err := s.preparePods(ctx); err != nil {
		return err
	}
	if err := s.apply(ctx, "writers.yaml",
		"replicas: 3", "replicas: 1", "affinity:", pinned, ", service]", "]"); err != nil {
		return err
	}
	s.kinds = []kind{podVolume, sharedVolume}
	if err := s.awaitSteady(ctx, time.Now(), s.workers); err != nil {
		return err
	}
	mounts, err := s.inPod(ctx, "writer-0", "/proc/mounts")
	kernelMount := regexp.MustCompile(`(?m)^/dev/rbd\d+ /volume | /shared ceph `)
	if err == nil && len(kernelMount.FindAllString(mounts, -1)) != 2 {
		err = fmt.Errorf("the pod has the mounts %s", mounts)
	}
	return err
}

// inPod returns a file of a pod, once Kubernetes reports that the pod runs.
func (s *site) inPod(ctx context.Context, pod, file string) (text string, err error) {
	err = s.await(ctx, func() (err error) {
		text, err = s.stock(ctx, "", "kubectl", "exec", pod, "--", "/usr/bin/cat", file)
		return err
	})
	return text, err
}

func (s *site) cutVirtual(ctx context.Context) error {
	if err := s.powerOff(virtual); err != nil {
		return err
	}
	if err := s.powerOn(ctx, virtual); err != nil {
		return err
	}
	if err := s.awaitSteady(ctx, time.Now(), s.workers); err != nil {
		return err
	}
	var errs []error
	for i, file := range []string{"/volume/records", "/shared/" + virtual} {
		acknowledged := s.ledger.ofKind(s.kinds[i]).acknowledged()
		stored, err := s.inPod(ctx, "writer-0", file)
		errs = append(errs, err, s.compare(s.kinds[i], acknowledged, stored))
	}
	return errors.Join(errs...)
}

func (s *site) skewClock(ctx context.Context) error {
	correct := func(list []api.Alarm) bool { return !e2e.HasAlarm(list, "clock-apart") }
	if err := s.AwaitAlarms(ctx, correct); err != nil {
		return err
	}
	if err := s.apply(ctx, "clock.yaml"); err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "clock-apart", "ntp"); err != nil {
		return err
	}
	if _, err := s.stock(ctx, "", "kubectl", "delete", "pod", "clock", e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx, correct); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "logs", virtual, "--unit", "chrony.service")
}

func (s *site) restoreVirtual(ctx context.Context) error {
	if err := s.setCables(true, virtual); err != nil {
		return err
	}
	moved := s.ledger.ofKind(movedVolume)[0].at
	if err := s.await(ctx, func() error {
		if len(s.ledger.ofKind(podVolume).since(moved)) < 10 || !s.ledger.ofKind(sharedVolume).since(moved).steady() {
			return errors.New("the old writer is blocked")
		}
		return nil
	}); err != nil {
		return err
	}
	if late := s.ledger.ofKind(podVolume).since(moved).acknowledged(); len(late) > 0 {
		return fmt.Errorf("two writers: %s was acknowledged after the volume had moved", late[0].record)
	}
	acknowledged := append(s.ledger.ofKind(podVolume), s.ledger.ofKind(movedVolume)...).acknowledged()
	stored, err := s.inPod(ctx, "on-"+second, "/volume/records")
	if err != nil {
		return err
	}
	if err := s.compare(movedVolume, acknowledged, stored); err != nil {
		return err
	}
	return s.awaitWriter(ctx, second)
}

func (s *site) powerOffBlocked(ctx context.Context) error {
	const limit = (195 + 180 + 30) * time.Second // logind's wait for the kubelet, the deadline, and the emulator
	if err := s.apply(ctx, "claim.yaml"); err != nil {
		return err
	}
	if err := s.apply(ctx, "pinned.yaml", "HOST", virtual); err != nil {
		return err
	}
	err := s.await(ctx, func() error {
		_, err := s.stock(ctx, "", "kubectl", "exec", "on-"+virtual, "--",
			"/usr/bin/dd", "if=/dev/zero", "of=/volume/dirty", "bs=1M", "count=16")
		return err
	})
	vm := s.machines[virtual]
	start := time.Now()
	if err != nil {
		return err
	}
	if err := s.setCables(false, virtual); err != nil {
		return err
	}
	if err := vm.Shutdown(ctx); err != nil {
		return err
	}
	s.AllowIdle(limit)
	for vm.Running() {
		if time.Since(start) > limit || !sleep.For(ctx, time.Second) {
			return fmt.Errorf("the VM still runs after %s", e2e.Since(start))
		}
	}
	s.Figure("power button to off, with unflushed writes and without Ceph", e2e.Since(start))
	console, err := os.ReadFile(vm.ConsoleLog())
	if err == nil && !bytes.Contains(console, []byte("the shutdown is blocked")) {
		err = errors.New("the shutdown ended before its deadline, so that was not tested")
	}
	return err
}
