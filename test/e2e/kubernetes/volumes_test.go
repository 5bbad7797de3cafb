package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/images/sleep"
	"roost/test/e2e"
)

// keeper runs a shell command in the pod that has the volume.
func (s *site) keeper(ctx context.Context, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", "keeper-0", "--", "/usr/bin/bash", "-ec", script)
}

func (s *site) writeVolume(ctx context.Context) error {
	start := time.Now()
	if err := s.Apply(ctx, "keeper.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/keeper", e2e.KubectlTimeout); err != nil {
		return err
	}
	s.Figure("claim to pod with its volume ready", e2e.Since(start))
	out, err := s.keeper(ctx, "echo first >/data/file; truncate -s 64M /data/large; sync; grep ' /data ' /proc/mounts")
	if err == nil && !strings.HasPrefix(out, "/dev/loop") {
		err = fmt.Errorf("the volume is mounted as %q", out)
	}
	return err
}

// cycleVolume writes without a flush, shuts the machine down, and starts it again.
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
	return s.bootWithVolume(ctx, "first second")
}

// cutVolume cuts the power right after a flush.
func (s *site) cutVolume(ctx context.Context) error {
	if _, err := s.keeper(ctx, "echo third >>/data/file; sync"); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	return s.bootWithVolume(ctx, "first second third")
}

// bootWithVolume starts the machine, and checks the pod's volume.
func (s *site) bootWithVolume(ctx context.Context, lines string) error {
	start, err := s.PowerOnComponents(ctx, "ceph", "kubernetes")
	if err != nil {
		return err
	}
	s.Figure("power on to Kubernetes and Ceph ready again", e2e.Since(start))
	err = s.checkVolume(ctx, lines)
	s.Figure("power on to the pod with its volume", e2e.Since(start))
	return err
}

// checkVolume checks the lines of one file in the pod's volume, and the size of another.
func (s *site) checkVolume(ctx context.Context, lines string) error {
	var got string
	err := s.Eventually(ctx, func() (err error) { // the status of the pod is that of the last boot
		got, err = s.keeper(ctx, "echo $(cat /data/file; stat -c %s /data/large)")
		return err
	})
	if want := lines + " 67108864"; err == nil && got != want {
		err = fmt.Errorf("the volume holds %q, want %q", got, want)
	}
	return err
}
