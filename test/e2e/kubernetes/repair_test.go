package kubernetes

import (
	"context"
	"errors"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// damageKeeper stops the file system of the volume $pv, and leaves a file without a name, which e2fsck -p does not
// repair. The freeze empties the journal, whose replay could undo the damage.
const damageKeeper = `
set -- $(grep "/$pv/mount " /proc/mounts); device=$1 point=$2
echo orphan >$point/orphan
fsfreeze -f $point; fsfreeze -u $point
echo test >/sys/fs/ext4/$(basename $device)/trigger_fs_error
debugfs -w -R 'unlink orphan' $device`

func (s *site) repairSteps() {
	s.T.Helper()
	var repair []string
	s.Step("an error stops a volume: an alarm, and no repair while it is mounted", func(ctx context.Context) error {
		pv, err := s.Kubectl(ctx, "", "get", "pvc", "keeper", "-o", "jsonpath={.spec.volumeName}")
		if err := errors.Join(err, s.Script(ctx, s.Controller, "pv="+pv+damageKeeper)); err != nil {
			return err
		}
		repair = []string{"volume", "repair", "kubernetes/" + pv, "--yes", "--wait"}
		return errors.Join(s.awaitVolumeAlarms(ctx, true, false), s.Refused(ctx, []string{"in use"}, repair...))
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
		err := errors.Join(s.awaitVolumeAlarms(ctx, false, false), s.checkVolume(ctx, "first second third"))
		_, lost := s.keeper(ctx, "grep -x orphan /data/lost+found/*")
		return errors.Join(err, lost)
	})
	s.Step("the volume is deleted with its snapshot", func(ctx context.Context) error {
		pv, err := s.Kubectl(ctx, "", "get", "pvc", "keeper", "-o", "jsonpath={.spec.volumeName}")
		_, deleted := s.Kubectl(ctx, "", "delete", "statefulset/keeper", "pvc/keeper", e2e.KubectlTimeout)
		_, gone := s.Kubectl(ctx, "", "wait", "--for=delete", "pv/"+pv, e2e.KubectlTimeout)
		return errors.Join(err, deleted, gone)
	})
}

func (s *site) awaitVolumeAlarms(ctx context.Context, failed, damaged bool) error {
	s.AllowIdle(4 * time.Minute) // the kubelet checks or retries a volume every two
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return e2e.HasAlarm(list, "volume-failed") == failed && e2e.HasAlarm(list, "volume-damaged") == damaged
	})
}
