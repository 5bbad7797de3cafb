package lab

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// inotifyInstances is how many inotify instances a container with Kubernetes and Ceph may need: about 20 with a few
// pods. The limit is for each user, and all containers run as the host's root.
const inotifyInstances = 32

// minFreePercent is the free space that containers need on the file system of the lab, which is their /var. The
// kubelet evicts pods below 6 %, and Ceph's monitor warns before that.
const minFreePercent = 10

// Shortages describes the resources of this computer that are too small for so many containers with Kubernetes and
// Ceph, each with its remedy. The lab does not change the computer's settings.
func (l *Lab) Shortages(containers int) []string {
	limit, _ := os.ReadFile("/proc/sys/fs/inotify/max_user_instances") // no warning if it is unknown
	instances, _ := strconv.Atoi(strings.TrimSpace(string(limit)))
	var space unix.Statfs_t
	_ = unix.Statfs(l.dir, &space) // likewise
	return shortages(containers, instances, space.Bavail, space.Blocks)
}

func shortages(containers, instances int, free, total uint64) (list []string) {
	if need := (containers + 1) * inotifyInstances; instances > 0 && instances < need {
		list = append(list, fmt.Sprintf("this computer allows %d inotify instances, which may be too few for %d "+
			"containers with Kubernetes; run sysctl fs.inotify.max_user_instances=%d", instances, containers, need))
	}
	if free*100 < total*minFreePercent {
		list = append(list, fmt.Sprintf("the lab's file system has %d %% free, and Kubernetes and Ceph need %d %%; "+
			"free some space, or set XDG_STATE_HOME to a directory on another one", free*100/total, minFreePercent))
	}
	return list
}
