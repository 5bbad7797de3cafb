package kubernetes

import (
	"context"
	"fmt"
	"strings"

	"roost/test/e2e"
)

// sharedSteps have two pods write to one volume in the file system of Ceph.
func (s *site) sharedSteps() {
	s.T.Helper()
	s.Step("two pods write to one file", s.shareVolume)
	s.Step("the volume grows while both use it", s.growShared)
	s.Step("the volume and its files are deleted with the claim", s.dropShared)
}

// writer runs a shell command in one of the two pods that have the volume.
func (s *site) writer(ctx context.Context, n int, script string) (string, error) {
	return s.Kubectl(ctx, "", "exec", fmt.Sprintf("writer-%d", n), "--", "/usr/bin/bash", "-ec", script)
}

// shareVolume has each pod append a line and read both lines. The driver restarts between the writes.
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
	if _, err := s.Exec(ctx, s.Controller, "systemctl restart volumed.service"); err != nil {
		return err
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

// growShared checks that a running pod sees the new size of its volume.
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

// dropShared deletes the claim and the pods, and waits until their files are gone from CephFS.
func (s *site) dropShared(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, "", "delete", "statefulset/writer", "pvc/shared", e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := s.FetchCeph(ctx); err != nil {
		return err
	}
	return s.WithCephFS(ctx, "admin", `until [ -z "$(find mounted/volumes -mindepth 2)" ]; do sleep 1; done`)
}
