package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRuntimeUpgrade takes a host of release 0.3 from containerd 1.7 to 2, back, and forward again. The images that
// either version has pulled must run under the other without a pull.
func TestRuntimeUpgrade(t *testing.T) {
	const size = 5 << 30 // sparse
	s := start(t, "upgrade/runtime")
	s.WithReleased(e2e.Release03, func() { s.Build("1", "kubernetes-ceph") })
	s.Build("2", "kubernetes-ceph-2")
	upstream := s.NewUplink()
	s.WithReleased(e2e.Release03, func() {
		s.MakeSingle(lab.Spec{Disks: []int64{size, size, size}, Memory: 6 << 30}, s.CephFlags("--kubernetes")...)
		s.BringUp("ceph", "kubernetes")
		s.Step("a pod writes to its volume", s.writeVolume)
		s.Step("containerd 1.7 pulls an image", upstream.Deploy("old"))
	})
	s.Step("update the host", s.UpdateComponents("ceph", "kubernetes"))
	s.Step("containerd 2 has the image and the volume", s.checkRuntimeKeeps("2.", "old"))
	s.Step("it pulls another image", upstream.Deploy("new"))
	s.Step("roll the host back", s.RollBackComponents("ceph", "kubernetes"))
	s.Step("containerd 1.7 has both images and the volume", s.checkRuntimeKeeps("1.7.", "old", "new"))
	s.Step("allow the release again", func(ctx context.Context) error {
		return s.Roost(ctx, "host", "clear", "controller-0")
	})
	s.Step("an import of an image is interrupted", s.interruptImport)
	s.Step("update the host again", s.UpdateComponents("ceph", "kubernetes"))
	s.Step("containerd 2 has them too", s.checkRuntimeKeeps("2.", "old", "new"))
	s.Step("the shared keys of Ceph are retired, which ends rollbacks", s.retireSharedKeys)
	s.Step("the pod still has its volume", s.checkRuntimeKeeps("2.", "old"))
}

// interruptImport leaves a part of an index that is longer than those of the release. Unless it is cleared, the next
// boot cannot import them, and fails its health gate.
func (s *site) interruptImport(ctx context.Context) error {
	_, err := s.Exec(ctx, s.Controller, `export CONTAINERD_NAMESPACE=k8s.io
		head -c 4000 /dev/urandom | ctr content ingest --expected-size 5000 tar-index.json || true
		ctr content active | grep tar-index.json`)
	return err
}

func (s *site) retireSharedKeys(ctx context.Context) error {
	if err := errors.Join(s.Roost(ctx, "ceph", "access", s.Path("access", "shared")),
		s.Roost(ctx, "ceph", "access", s.Path("access", "own"), "--personal"),
		s.StockScript(ctx, ". shared/ceph.env; ceph status"),
		s.Roost(ctx, "operator", "retire-shared", "--yes"),
		s.Eventually(ctx, func() error {
			return s.StockScript(ctx, ". shared/ceph.env; ceph status 2>&1 | grep -i 'permission denied'")
		}),
		s.StockScript(ctx, ". own/ceph.env; ceph status"), s.CheckCeph(ctx)); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "rollback", "controller-0"); !strings.Contains(fmt.Sprint(err), "has retired") {
		return fmt.Errorf("a rollback to 0.3 is not refused for the retirement: %w", err)
	}
	return nil
}

// checkRuntimeKeeps returns a step that replaces the pods of deployments which never pull, and reads the volume.
func (s *site) checkRuntimeKeeps(version string, deployments ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.Eventually(ctx, func() error {
			const path = "jsonpath={.items[0].status.nodeInfo.containerRuntimeVersion}"
			out, err := s.Kubectl(ctx, "", "get", "nodes", "-o", path)
			if !strings.HasPrefix(out, "containerd://"+version) {
				return fmt.Errorf("the runtime is %q: %w", out, err)
			}
			return nil
		}); err != nil {
			return err
		}
		for _, name := range deployments {
			// This returns only once the runtime has stopped the pods, which another version has created.
			_, deleted := s.Kubectl(ctx, "", "delete", "pods", "--selector=app="+name, e2e.KubectlTimeout)
			_, created := s.Kubectl(ctx, "", "rollout", "restart", "deployment/"+name)
			_, ready := s.Kubectl(ctx, "", "rollout", "status", "deployment/"+name, e2e.KubectlTimeout)
			if err := errors.Join(deleted, created, ready); err != nil {
				return err
			}
		}
		return s.checkVolume(ctx, "first")
	}
}
