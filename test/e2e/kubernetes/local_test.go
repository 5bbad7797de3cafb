package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"time"

	"roost/appliance/spec"
	"roost/test/e2e"
)

// awaitPodOutput runs a script in a pod until it prints want.
func (s *site) awaitPodOutput(ctx context.Context, pod, script, want string) error {
	return s.awaitKubectlOutput(ctx, want, "exec", pod, "--", "/usr/bin/bash", "-ec", script)
}

// awaitKubectlOutput runs kubectl until it prints want, apart from white space.
func (s *site) awaitKubectlOutput(ctx context.Context, want string, args ...string) error {
	return s.Poll(ctx, 3*time.Second, func() error {
		out, err := s.Kubectl(ctx, "", args...)
		if err == nil && strings.Join(strings.Fields(out), " ") != want {
			err = fmt.Errorf("kubectl %s prints %q, want %q", strings.Join(args, " "), out, want)
		}
		return err
	})
}

func (s *site) resizeClaim(ctx context.Context, claim, size string) error {
	_, err := s.Kubectl(ctx, "", "patch", "pvc", claim, "--patch",
		`{"spec":{"resources":{"requests":{"storage":"`+size+`"}}}}`)
	return err
}

// writeLocalVolumes starts a pod with claims of the default class, and has it write more than it has claimed.
func (s *site) writeLocalVolumes(ctx context.Context) error {
	start := time.Now()
	if err := s.Apply(ctx, "local.yaml"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/local", e2e.KubectlTimeout); err != nil {
		return err
	}
	s.Figure("claim to pod with its local volumes ready", e2e.Since(start))
	return s.awaitPodOutput(ctx, "local-0", `echo file >/data/file; echo raw | dd of=/dev/raw conv=fsync status=none
		dd if=/dev/zero of=/data/large bs=1M count=65 2>&1 | grep -o 'No space left'
		rm /data/large; sync -f /data`, "No space left")
}

// growLocalVolume grows the raw volume, because growing a mounted ext4 needs a capability that sandboxes withhold.
func (s *site) growLocalVolume(ctx context.Context) error {
	if err := s.resizeClaim(ctx, "raw-local-0", "1Pi"); err != nil {
		return err
	}
	if err := s.awaitKubectlOutput(ctx, "raw-local-0", "get", "events", "--field-selector=reason=VolumeResizeFailed",
		"--output=jsonpath={.items[*].involvedObject.name}"); err != nil {
		return err
	}
	if err := s.resizeClaim(ctx, "raw-local-0", "32Mi"); err != nil {
		return err
	}
	return s.awaitPodOutput(ctx, "local-0", "/usr/sbin/blockdev --getsize64 /dev/raw", "33554432")
}

func (s *site) readLocalVolumes(ctx context.Context) error {
	return s.awaitPodOutput(ctx, "local-0", "cat /data/file; head -c 4 /dev/raw", "file raw")
}

// yieldDefaultClass adds a default class, and removes it.
func (s *site) yieldDefaultClass(ctx context.Context) error {
	const class = `{"apiVersion":"storage.k8s.io/v1","kind":"StorageClass","provisioner":"example.com/own",
		"metadata":{"name":"own","annotations":{"storageclass.kubernetes.io/is-default-class":"true"}}}`
	for _, step := range [][2]string{{"create", ""}, {"delete", "true"}} {
		if _, err := s.Kubectl(ctx, class, step[0], "-f", "-"); err != nil {
			return err
		}
		if err := s.awaitKubectlOutput(ctx, step[1], "get", "storageclass", "roost-local",
			`--output=jsonpath={.metadata.annotations.storageclass\.kubernetes\.io/is-default-class}`); err != nil {
			return err
		}
	}
	return nil
}

// removeLocalVolumes switches the class off, and then deletes the claims.
func (s *site) removeLocalVolumes(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Kubernetes.Disable = append(c.Kubernetes.Disable, spec.AddonLocalVolumes)
	}); err != nil {
		return err
	}
	if err := s.awaitKubectlOutput(ctx, "", "get", "storageclass", "--output=name"); err != nil {
		return err
	}
	if err := s.readLocalVolumes(ctx); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "delete", "statefulset/local", "pvc/data-local-0", "pvc/raw-local-0",
		e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := s.awaitKubectlOutput(ctx, "", "get", "pv", "--output=name"); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		left, err := s.Exec(ctx, s.Controller, `ls /var/lib/roost/volumes
			grep -hs /volumes/pvc- /sys/block/loop*/loop/backing_file || true
			pgrep -ax volumed || true`)
		if err == nil && left != "" {
			err = fmt.Errorf("the host still has %s", left)
		}
		return err
	})
}
