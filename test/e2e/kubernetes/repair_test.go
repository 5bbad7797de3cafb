package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// clearDirectory clears the inode of the directory dir in the unused image $image. That leaves its file without a name,
// which e2fsck -p does not repair. The file system is still marked as clean, so it mounts once more.
const clearDirectory = `
copy=/var/tmp/damaged.raw
rbd export --no-progress $image $copy
debugfs -w -R 'clri dir' $copy
rbd import --no-progress $copy kubernetes/damaged
rbd export-diff --no-progress kubernetes/damaged - | rbd import-diff --no-progress - $image
rbd rm --no-progress kubernetes/damaged
rm $copy`

// repairSteps damage the pod's volume, and repair it with the command that its alarm names.
func (s *site) repairSteps() {
	s.T.Helper()
	var pv string
	var repair []string
	s.Step("a directory of the volume is damaged", func(ctx context.Context) (err error) {
		pv, err = s.Kubectl(ctx, "", "get", "pvc", "keeper", "-o", "jsonpath={.spec.volumeName}")
		if err != nil {
			return err
		}
		repair = []string{"volume", "repair", "kubernetes/" + pv, "--yes", "--wait"}
		return s.damageVolume(ctx, "kubernetes/"+pv)
	})
	s.Step("an error stops a volume: an alarm, and no repair while it is mounted", func(ctx context.Context) error {
		if _, err := s.keeper(ctx, "! ls /data/dir"); err != nil {
			return fmt.Errorf("want an error from the damaged directory: %w", err)
		}
		if err := s.awaitVolumeAlarms(ctx, true, false); err != nil {
			return err
		}
		return s.Refused(ctx, []string{"in use"}, repair...)
	})
	s.Step("the next pod cannot mount it", func(ctx context.Context) error {
		if _, err := s.Kubectl(ctx, "", "delete", "pod", "keeper-0", e2e.KubectlTimeout); err != nil {
			return err
		}
		return s.awaitVolumeAlarms(ctx, false, true)
	})
	s.Step("roost volume repair brings its files back", func(ctx context.Context) error {
		if err := s.Roost(ctx, repair...); err != nil {
			return err
		}
		err := s.awaitVolumeAlarms(ctx, false, false)
		if err == nil {
			err = s.checkVolume(ctx, "first second third")
		}
		_, lost := s.keeper(ctx, "grep -x orphan /data/lost+found/*")
		return errors.Join(err, lost)
	})
	s.Step("the volume is deleted with its snapshot", func(ctx context.Context) error {
		_, deleted := s.Kubectl(ctx, "", "delete", "statefulset/keeper", "pvc/keeper", e2e.KubectlTimeout)
		_, gone := s.Kubectl(ctx, "", "wait", "--for=delete", "pv/"+pv, e2e.KubectlTimeout)
		return errors.Join(deleted, gone)
	})
}

// damageVolume stops the pod, damages its image, and starts the pod again.
func (s *site) damageVolume(ctx context.Context, image string) error {
	if _, err := s.keeper(ctx, "mkdir /data/dir; echo orphan >/data/dir/orphan"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "scale", "statefulset/keeper", "--replicas=0"); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error { // the driver detaches the image after the pod has ended
		return s.Script(ctx, s.Controller, "rbd status --format json "+image+` | grep -F '"watchers":[]'`)
	}); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "image="+image+clearDirectory); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "scale", "statefulset/keeper", "--replicas=1"); err != nil {
		return err
	}
	return s.checkVolume(ctx, "first second third")
}

func (s *site) awaitVolumeAlarms(ctx context.Context, failed, damaged bool) error {
	s.AllowIdle(4 * time.Minute) // the kubelet checks or retries a volume every two minutes
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return e2e.HasAlarm(list, "volume-failed") == failed && e2e.HasAlarm(list, "volume-damaged") == damaged
	})
}
