package allinone

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"roost/appliance/spec"
	"roost/test/e2e"
)

// inPod runs a script in a pod, and compares its output.
func (s site) inPod(ctx context.Context, pod, script, want string) error {
	got, err := s.Kubectl(ctx, "", "exec", pod, "--", "/usr/bin/bash", "-ec", script)
	got = strings.Join(strings.Fields(got), " ")
	if err == nil && got != want {
		err = fmt.Errorf("in %s, %q prints %q, want %q", pod, script, got, want)
	}
	return err
}

// deploy applies a file of testdata, and waits for the pods of its StatefulSet.
func (s site) deploy(ctx context.Context, file, set string) error {
	if err := s.Apply(ctx, file); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "rollout", "status", "statefulset/"+set, e2e.KubectlTimeout)
	return err
}

// resize grows the claim of a pod, and waits until Kubernetes reports the new size. The kubelet grows a file system
// when it syncs the pod: once a minute, or after a change of the pod.
func (s site) resize(ctx context.Context, pod, claim, size string) error {
	patch := fmt.Sprintf(`{"spec":{"resources":{"requests":{"storage":%q}}}}`, size)
	if _, err := s.Kubectl(ctx, "", "patch", claim, "--patch", patch); err != nil {
		return err
	}
	return s.Poll(ctx, 10*time.Second, func() error {
		got, err := s.Kubectl(ctx, "", "get", claim, "-o", "jsonpath={.status.capacity.storage}")
		if err != nil || got == size {
			return err
		}
		_, err = s.Kubectl(ctx, `{"metadata":{"annotations":{"polled":"`+time.Now().String()+`"}}}`,
			"patch", "pod", pod, "--patch-file", "/dev/stdin")
		return errors.Join(fmt.Errorf("%s has %s", claim, got), err)
	})
}

const secret = "this text must not be readable on the disk"

func (s site) writeVolume(ctx context.Context) error {
	if err := s.deploy(ctx, "keeper.yaml", "keeper"); err != nil {
		return err
	}
	return s.inPod(ctx, "keeper-0", "echo "+secret+" >/data/secret; sync -f /data; findmnt -no SOURCE /data",
		"/dev/rbd0")
}

// searchDisk searches the OSD's disk for the pod's data and for Ceph's label.
func (s site) searchDisk(ctx context.Context) error {
	disk := s.Controller.DataPath(0)
	if err := e2e.Tool(ctx, "cryptsetup", "isLuks", "--type", "luks2", disk); err != nil {
		return err
	}
	// With --null-data, grep skips the holes of the file.
	err := e2e.Tool(ctx, "grep", "--quiet", "--null-data", "-F", "-e", secret, "-e", "bluestore block device", disk)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return nil
	}
	return errors.Join(errors.New("the disk has plaintext, or cannot be searched"), err)
}

func (s site) addDisk(ctx context.Context) error {
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		disk := c.Ceph.Disks[0]
		disk.Path = s.Disk(2)
		c.Ceph.Disks = append(c.Ceph.Disks, disk)
	}); err != nil {
		return err
	}
	if err := s.awaitTwoOSDs(ctx); err != nil {
		return err
	}
	return e2e.Tool(ctx, "cryptsetup", "isLuks", s.Controller.DataPath(1))
}

// awaitTwoOSDs asks the daemons themselves, because the monitor's map can still be that of the previous boot.
func (s site) awaitTwoOSDs(ctx context.Context) error {
	return s.Poll(ctx, 30*time.Second, func() error {
		return s.Script(ctx, s.Controller, `for id in 1 0; do
			test -S /run/ceph/ceph-osd.$id.asok; ceph daemon /run/ceph/ceph-osd.$id.asok status | grep -q active; done`)
	})
}

func (s site) growVolume(ctx context.Context) error {
	if err := s.resize(ctx, "keeper-0", "pvc/keeper", "512Mi"); err != nil {
		return err
	}
	return s.inPod(ctx, "keeper-0", "fallocate -l 400M /data/large; rm /data/large", "")
}

func (s site) shareVolume(ctx context.Context) error {
	if err := s.deploy(ctx, "shared.yaml", "writer"); err != nil {
		return err
	}
	if err := s.inPod(ctx, "writer-0", "echo first >>/data/file; findmnt -no FSTYPE /data", "ceph"); err != nil {
		return err
	}
	if err := s.inPod(ctx, "writer-1", "echo second >>/data/file; sync /data/file /data; cat /data/file",
		"first second"); err != nil {
		return err
	}
	if err := s.resize(ctx, "writer-0", "pvc/shared", "128Mi"); err != nil {
		return err
	}
	return s.inPod(ctx, "writer-0", "df --output=size --block-size=M /data | tail -1", "128M")
}

func (s site) checkEncryption(ctx context.Context) error {
	if err := s.CheckCephEncryption(ctx); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, `
		grep -q ':3300 .*ms_mode=secure' /sys/bus/rbd/devices/0/config_info
		grep -q ' ceph .*ms_mode=secure' /proc/mounts`)
}

func (s site) deleteShared(ctx context.Context) error {
	volume, err := s.Kubectl(ctx, "", "get", "pvc/shared", "-o", "jsonpath={.spec.volumeName}")
	if err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "delete", "statefulset/writer", "pvc/shared", e2e.KubectlTimeout); err != nil {
		return err
	}
	_, err = s.Kubectl(ctx, "", "wait", "--for=delete", "pv/"+volume, e2e.KubectlTimeout)
	if err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, "! grep ' ceph ' /proc/mounts")
}
