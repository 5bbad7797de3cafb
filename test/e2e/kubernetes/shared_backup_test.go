package kubernetes

import (
	"context"
	"fmt"

	"roost/appliance/spec"
	"roost/test/e2e"
)

const sharedItem = "claim/default/shared"

// sharedBackupSteps back up a claim in CephFS, and restore it.
func (s *site) sharedBackupSteps() {
	s.T.Helper()
	s.Step("a shared claim is backed up while it is in use", s.backUpShared)
	s.Step("it is restored in place, but not while it is in use", s.replaceShared)
	s.Step("it is deleted, and restored as a new claim", s.recreateShared)
}

func (s *site) backUpShared(ctx context.Context) error {
	if err := s.shareVolume(ctx); err != nil {
		return err
	}
	return s.EnableLocalBackups(ctx, "rbd", "files")
}

// readShared starts the pods. They must find the lines of the backup, and be able to write within their quota.
func (s *site) readShared(ctx context.Context) error {
	if err := s.Apply(ctx, "shared.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/writer", e2e.KubectlTimeout); err != nil {
		return err
	}
	got, err := s.writer(ctx, 0, "echo third >>/data/file; touch /data/new; "+
		"echo $(cat /data/file) $(df --output=size --block-size=M /data | tail -1)")
	if err == nil && got != "first second third 64M" {
		err = fmt.Errorf("the pod reads %q", got)
	}
	return err
}

func (s *site) replaceShared(ctx context.Context) error {
	restore := []string{"backup", "restore", sharedItem, "--replace", "--yes"}
	if _, err := s.writer(ctx, 0, "echo mistake >/data/file"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"is in use"}, restore...); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "delete", "statefulset/writer", "--cascade=foreground", e2e.KubectlTimeout)
	if err == nil { // the kubelet unmounts it after the pods are gone
		err = s.Eventually(ctx, func() error { return s.Roost(ctx, restore...) })
	}
	if err != nil {
		return err
	}
	return s.readShared(ctx)
}

func (s *site) recreateShared(ctx context.Context) error {
	drop := func() error {
		volume, err := s.Kubectl(ctx, "", "get", "pvc/shared", "--output=jsonpath={.spec.volumeName}")
		if err == nil {
			_, err = s.Kubectl(ctx, "", "delete", "statefulset/writer", "pvc/shared", e2e.KubectlTimeout)
		}
		if err == nil {
			_, err = s.Kubectl(ctx, "", "wait", "--for=delete", "pv/"+volume, e2e.KubectlTimeout)
		}
		return err
	}
	if err := drop(); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", sharedItem, "shared"); err != nil {
		return err
	}
	if err := s.readShared(ctx); err != nil {
		return err
	}
	if err := drop(); err != nil {
		return err
	}
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup = nil })
}
