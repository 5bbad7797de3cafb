package volume

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/linux/guarded"
	"roost/images/sleep"
)

// The kubelet creates a pod's cgroup while it mounts the volumes, and does not wait for them to do so.
const (
	podsCgroup     = "/kubepods.slice" // path with the cgroup driver systemd
	cgroupTimeout  = 10 * time.Second
	cgroupInterval = 100 * time.Millisecond
)

// podTarget matches the kubelet's target paths of file systems and of raw block volumes (pkg/volume/csi). Unlike
// podInfoOnMount, the path is also part of NodeUnpublishVolume, and needs no change of the CSIDriver.
var podTarget = regexp.MustCompile(
	`/pods/([0-9a-f-]+)/volumes/kubernetes\.io~csi/[^/]+/mount$|/volumeDevices/publish/[^/]+/([0-9a-f-]+)$`)

// podOf returns the UID of the pod to which a target path belongs, or "".
func podOf(target string) string {
	if found := podTarget.FindStringSubmatch(target); found != nil {
		return found[1] + found[2]
	}
	return ""
}

func (d *Driver) canFreeze(cgroup string) bool {
	_, err := os.Stat(filepath.Join(d.Guard.Root, "/sys/fs/cgroup", cgroup, "cgroup.freeze"))
	return err == nil
}

// awaitCgroup returns the cgroup of a pod, whose parent depends on the QoS class, or "" if it does not appear.
func (d *Driver) awaitCgroup(ctx context.Context, uid string) string {
	ctx, cancel := context.WithTimeout(ctx, cgroupTimeout)
	defer cancel()
	classes := []string{"", "-burstable.slice/kubepods-burstable", "-besteffort.slice/kubepods-besteffort"}
	for {
		for _, class := range classes {
			cgroup := podsCgroup + "/kubepods" + class + "-pod" + strings.ReplaceAll(uid, "-", "_") + ".slice"
			if d.canFreeze(cgroup) {
				return cgroup
			}
		}
		if !sleep.For(ctx, cgroupInterval) {
			return ""
		}
	}
}

// guard registers the pod of a target path as a guarded workload. It fails only while the pod could not run anyway.
// If the host cannot guard the pod, Ceph's lock and blocklist still protect the volume.
func (d *Driver) guard(ctx context.Context, target string) error {
	uid := podOf(target)
	if uid == "" || !d.canFreeze(podsCgroup) {
		return nil
	}
	cgroup := d.awaitCgroup(ctx, uid)
	if cgroup == "" {
		return status.Errorf(codes.Unavailable, "cannot guard pod %s: the kubelet has not created its cgroup yet", uid)
	}
	err := d.Guard.Register(guarded.Pod+uid, cgroup)
	if errors.Is(err, guarded.ErrFrozen) {
		return status.Error(codes.Unavailable, err.Error())
	}
	if err != nil {
		d.Log.Warn("a pod will not be frozen if this host loses the site", "error", err)
	}
	return nil
}

// unguard unregisters the pod of a target path if none of the remaining mounts is its. It also unregisters pods that
// ended without that, such as those that never got their volume.
func (d *Driver) unguard(target string, remaining []mount) {
	uid := podOf(target)
	if uid == "" {
		return
	}
	last := !slices.ContainsFunc(remaining, func(m mount) bool { return podOf(m.point) == uid })
	entries, _ := filepath.Glob(filepath.Join(d.Guard.Root, guarded.Dir, guarded.Pod+"*")) // the pattern is valid
	for _, entry := range entries {
		name := filepath.Base(entry)
		if _, err := os.Stat(entry); errors.Is(err, fs.ErrNotExist) || last && name == guarded.Pod+uid {
			_ = d.Guard.Unregister(name) // an entry counts only as long as its cgroup exists
		}
	}
}
