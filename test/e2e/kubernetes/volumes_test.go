package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
)

// TestVolumes has a pod use a volume on encrypted disks, which needs a kernel with Ceph's block devices. The pod keeps
// what it wrote while the volume grows, while the machine shuts down, and through a power cut.
func TestVolumes(t *testing.T) {
	s := start(t, "volumes")
	s.Virtual = true
	s.Build("1", "kubernetes-ceph")
	s.installEncrypted(2)
	s.Step("a pod writes to its volume", s.writeVolume)
	s.Step("the disks do not reveal what it wrote", s.readDisks)
	s.Step("the volume grows while the pod has it", s.growInUse)
	s.Step("what was written last, and not flushed, is there after a shutdown", s.cycleVolume)
	s.Step("what was flushed is there after a power cut", s.cutVolume)
}

// TestVolumeUpdate takes a pod with a volume on encrypted disks to a release with another kernel and back.
func TestVolumeUpdate(t *testing.T) {
	s := start(t, "volumes-update")
	s.Virtual = true
	s.Build("1", "kubernetes-ceph")
	s.Build("2", "kubernetes-ceph-kernel")
	s.installEncrypted(1)
	s.StartWorkload()
	s.Step("a pod writes to its volume", s.writeVolume)
	s.Step("all of it comes back on release 2, with another kernel", s.updateKernel("first", "ceph", "kubernetes"))
	s.Step("all of it comes back on release 1", s.rollbackKernel("first", "ceph", "kubernetes"))
}

// installEncrypted are the steps that bring Kubernetes and Ceph up in a virtual machine with so many encrypted disks.
// Under emulation each takes minutes at every start.
func (s *site) installEncrypted(disks int, flags ...string) {
	s.T.Helper()
	host := lab.Spec{Memory: 6 << 30}
	for n := range disks {
		host.Disks, flags = append(host.Disks, 10<<30), append(flags, "--ceph", s.Disk(n+1))
	}
	s.MakeSingle(host, append(flags, "--kubernetes", "--ceph-encrypt", "--ceph-copies", strconv.Itoa(disks))...)
	s.BringUp("ceph", "kubernetes")
}

// keeper runs a shell command in the pod that has the volume.
func (s *site) keeper(ctx context.Context, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", "keeper-0", "--", "/usr/bin/bash", "-ec", script)
}

func (s *site) writeVolume(ctx context.Context) error {
	start := time.Now()
	if err := s.Apply(ctx, "keeper.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=condition=Ready", "pod/keeper-0", e2e.KubectlTimeout); err != nil {
		return err
	}
	s.Figure("claim to pod with its volume ready", e2e.Since(start))
	out, err := s.keeper(ctx, "echo first >/data/file; truncate -s 64M /data/large; sync; grep ' /data ' /proc/mounts")
	if err == nil && !strings.HasPrefix(out, map[bool]string{true: "/dev/rbd", false: "/dev/loop"}[s.Virtual]) {
		err = fmt.Errorf("the pod has %q for a volume", out)
	}
	return err
}

// readDisks looks for what the pod wrote on the disks themselves, which are encrypted, and for the label that Ceph
// puts on others.
func (s *site) readDisks(ctx context.Context) error {
	const written = "the pod wrote this, and no disk tells it"
	if _, err := s.keeper(ctx, "echo '"+written+"' >/data/secret; sync"); err != nil {
		return err
	}
	for n := range s.Controller.Disks {
		path := s.Controller.DataPath(n)
		if out, err := exec.CommandContext(ctx, "cryptsetup", "isLuks", "--type", "luks2",
			path).CombinedOutput(); err != nil {
			return fmt.Errorf("disk %d is not encrypted: %w: %s", n+1, err, out)
		}
		for _, text := range []string{written, "bluestore block device"} {
			err := exec.CommandContext(ctx, "grep", "--quiet", "--text", "--fixed-strings", text, path).Run()
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() != 1 { // 1: it is not there
				return fmt.Errorf("disk %d tells %q: %v", n+1, text, err)
			}
		}
	}
	return nil
}

func (s *site) growInUse(ctx context.Context) error {
	const larger = `{"spec":{"resources":{"requests":{"storage":"512Mi"}}}}`
	if _, err := s.Kubectl(ctx, "", "patch", "pvc", "keeper", "--patch", larger); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=jsonpath={.status.capacity.storage}=512Mi", "pvc/keeper",
		e2e.KubectlTimeout); err != nil {
		return err
	}
	out, err := s.keeper(ctx, "df --output=size --block-size=M /data | tail -1")
	if err != nil {
		return err
	}
	size := 0
	if _, err := fmt.Sscanf(out, "%dM", &size); err != nil || size < 400 {
		return fmt.Errorf("the file system has %s: %w", out, err)
	}
	return nil
}

// cycleVolume shuts the machine down in order, without a flush before, and starts it again.
func (s *site) cycleVolume(ctx context.Context) error {
	if _, err := s.keeper(ctx, "rm /data/large; sync; dd if=/dev/zero of=/data/large bs=1M count=64 status=none; echo second >>/data/file"); err != nil {
		return err
	}
	start := time.Now()
	if err := s.Controller.Shutdown(ctx); err != nil {
		return err
	}
	for s.Controller.Running() {
		if !sleep.For(ctx, time.Second) {
			return errors.New("the machine does not shut down")
		}
	}
	s.Figure("power button to off, with a volume in use", e2e.Since(start))
	return s.cycled(ctx, "first second")
}

// cutVolume takes the power away a moment after a flush.
func (s *site) cutVolume(ctx context.Context) error {
	if _, err := s.keeper(ctx, "echo third >>/data/file; sync"); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	return s.cycled(ctx, "first second third")
}

// cycled starts the machine and demands the pod with its volume.
func (s *site) cycled(ctx context.Context, lines string) error {
	start, err := s.PowerOnComponents(ctx, "ceph", "kubernetes")
	if err != nil {
		return err
	}
	s.Figure("power on to Kubernetes and Ceph ready again", e2e.Since(start))
	return s.holdsVolume(ctx, start, lines)
}

// holdsVolume demands lines in the pod's volume, and what else was written there.
func (s *site) holdsVolume(ctx context.Context, start time.Time, lines string) error {
	var got string
	err := s.Eventually(ctx, func() (err error) { // the status of the pod is that of the last boot
		got, err = s.keeper(ctx, "echo $(cat /data/file; stat -c %s /data/large)")
		return err
	})
	if want := lines + " 67108864"; err == nil && got != want {
		err = fmt.Errorf("the volume holds %q, want %q", got, want)
	}
	s.Figure("from then to the pod with its volume", e2e.Since(start))
	return err
}
