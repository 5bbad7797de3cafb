package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestClaims runs Kubernetes and Ceph in a container. Claims get images in Ceph, and pods use volumes of both classes
// through FUSE.
func TestClaims(t *testing.T) {
	const size = 5 << 30 // sparse
	s := start(t, "kubernetes/claims")
	s.Build("1", "kubernetes-ceph")
	s.Build("2", "kubernetes-ceph-state")
	s.Build("jump", "kubernetes-jump")
	s.MakeSingle(lab.Spec{Disks: []int64{size, size, size}, Memory: 6 << 30},
		s.CephFlags("--kubernetes", "--ceph-files")...)
	s.BringUp("ceph", "kubernetes")
	s.Step("a claim gets an image in Ceph", s.ClaimVolume)
	s.Step("the image grows with its claim", s.growVolume)
	s.Step("the image is deleted with its claim", s.dropVolume)
	s.sharedSteps()
	s.sharedBackupSteps()
	s.Step("a pod writes to its volume", s.writeVolume)
	s.Step("the volume survives a restart of the driver and roostd", func(ctx context.Context) error {
		if _, err := s.Exec(ctx, s.Controller, "systemctl restart volumed.service roostd.service"); err != nil {
			return err
		}
		_, err := s.keeper(ctx, "touch /data/file; sync /data/file")
		return err
	})
	s.Step("unflushed writes survive a shutdown", s.cycleVolume)
	s.Step("flushed writes survive a power cut", s.cutVolume)
	s.Step("a release that skips versions of Kubernetes is refused before the download", s.refuseJump)
	s.Step("write to a directory that release 2 declares with rollback: restore", func(ctx context.Context) error {
		return s.Script(ctx, s.Controller, "mkdir -p /var/lib/restored; echo 1 >"+restoredFile)
	})
	s.restartSteps("ceph", "kubernetes")
	s.Step("a rollback restores that directory, and keeps the volume", s.rollBackState)
	s.repairSteps()
}

const restoredFile = "/var/lib/restored/release"

func (s *site) rollBackState(ctx context.Context) error {
	const check = "grep -x 1 " + restoredFile
	if err := s.Script(ctx, s.Controller, check+"; echo 2 >"+restoredFile); err != nil {
		return err
	}
	if err := s.RollBackComponents("ceph", "kubernetes")(ctx); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, check); err != nil {
		return err
	}
	return s.checkVolume(ctx, "first second third")
}

func (s *site) refuseJump(ctx context.Context) error {
	if err := s.Publish(ctx, "jump"); err != nil {
		return err
	}
	refusal := []string{"kubernetes 1.47 cannot directly follow"}
	if err := s.Refused(ctx, refusal, "update", "start", s.Digest("jump")); err != nil {
		return err
	}
	var hosts []api.Host
	err := s.Query(ctx, &hosts, "host", "list")
	for _, h := range hosts {
		if h.Software.Wanted != nil || h.Software.Updating() {
			return fmt.Errorf("the software of %s is %+v", h.Name, h.Software)
		}
	}
	return err
}

func (s *site) growVolume(ctx context.Context) error {
	const larger = `{"spec":{"resources":{"requests":{"storage":"128Mi"}}}}`
	if _, err := s.Kubectl(ctx, "", "patch", "pvc", "files", "--patch", larger); err != nil {
		return err
	}
	// Its file system would grow when a pod uses it; the image does at once.
	if _, err := s.Kubectl(ctx, "", "wait", "--for=condition=FileSystemResizePending", "pvc/files",
		e2e.KubectlTimeout); err != nil {
		return err
	}
	sizes, err := s.ImageSizes(ctx)
	if err != nil {
		return err
	}
	if strings.Join(sizes, " ") != "67108864 134217728" {
		return fmt.Errorf("images of %q bytes, want one of 134217728", sizes)
	}
	return nil
}

func (s *site) dropVolume(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, "", "delete", "pvc", "--all", e2e.KubectlTimeout); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "wait", "--for=delete", "pv", "--all", e2e.KubectlTimeout); err != nil {
		return err
	}
	sizes, err := s.ImageSizes(ctx)
	if err == nil && len(sizes) > 0 {
		err = fmt.Errorf("images of %q bytes are left", sizes)
	}
	return err
}
