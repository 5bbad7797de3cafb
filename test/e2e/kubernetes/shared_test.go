package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"roost/test/e2e"
)

// sharedSteps have two pods write to one volume in the file system of Ceph.
func (s *site) sharedSteps() {
	s.T.Helper()
	s.Step("two pods write to one file", s.shareVolume)
	s.Step("the volume grows while both have it", s.growShared)
	s.Step("the volume goes with its claim, and all that was in it", s.dropShared)
}

// TestSharedVolume has two pods share a volume through the kernel's client of Ceph, in a virtual machine.
func TestSharedVolume(t *testing.T) {
	s := start(t, "volumes-shared")
	s.Virtual = true
	s.Build("1", "kubernetes-ceph")
	s.installEncrypted(1, "--ceph-files")
	s.sharedSteps()
}

// writer runs a shell command in one of the two pods that have the volume.
func (s *site) writer(ctx context.Context, n int, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", fmt.Sprintf("writer-%d", n), "--", "/usr/bin/bash", "-ec", script)
}

// shareVolume has each pod add a line, and read those of both. The driver restarts in between: in a container, where
// the test may tell it to.
func (s *site) shareVolume(ctx context.Context) error {
	if err := s.Apply(ctx, "shared.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/writer", e2e.KubectlTimeout); err != nil {
		return err
	}
	if _, err := s.writer(ctx, 0, "echo first >>/data/file"); err != nil {
		return err
	}
	if !s.Virtual {
		if _, err := s.Exec(ctx, s.Controller, "systemctl restart volumed.service"); err != nil {
			return err
		}
	}
	if _, err := s.writer(ctx, 1, "echo second >>/data/file"); err != nil {
		return err
	}
	for n := range 2 {
		if got, err := s.writer(ctx, n, "echo $(cat /data/file)"); err != nil || got != "first second" {
			return fmt.Errorf("pod %d reads %q: %w", n, got, err)
		}
	}
	return nil
}

// growShared demands the new size of the volume in a pod that has had it since before.
func (s *site) growShared(ctx context.Context) error {
	const larger = `{"spec":{"resources":{"requests":{"storage":"128Mi"}}}}`
	if _, err := s.Kubectl(ctx, "", "patch", "pvc", "shared", "--patch", larger); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "wait", "--for=jsonpath={.status.capacity.storage}=128Mi", "pvc/shared",
		e2e.KubectlTimeout)
	if err != nil {
		return err
	}
	got, err := s.writer(ctx, 0, "df --output=size --block-size=M /data | tail -1")
	if err == nil && strings.TrimSpace(got) != "128M" {
		err = fmt.Errorf("the pod sees a volume of %s", got)
	}
	return err
}

// dropShared deletes claim and pods, and looks into the file system as the operator. Ceph removes files in the
// background.
func (s *site) dropShared(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, "", "delete", "statefulset/writer", "pvc/shared", e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := s.Roost(ctx, "ceph", "access", "--dir", s.Path("access")); err != nil {
		return err
	}
	return s.WithCephFS(ctx, "admin", `until [ -z "$(find mounted/volumes -mindepth 2)" ]; do sleep 1; done`)
}
