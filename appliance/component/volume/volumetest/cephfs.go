package volumetest

import (
	"fmt"
	"strings"
	"syscall"
)

// cephFS fakes ceph fs for a single subvolume group. Data does not outlive a mount.
func (s *state) cephFS(words []string, options map[string]string) error {
	switch {
	case len(words) < 4 || options["--group_name"] != "kubernetes":
		return syscall.EACCES
	case words[0] == "clone":
		return s.cloneStatus(words[3])
	case words[1] == "snapshot":
		return s.subvolumeSnapshot(words[2], words[4], words[4]+"@"+words[5], words[6:])
	}
	verb := words[1]
	name := words[3]
	size, exists := s.Shared[name]
	switch {
	case verb == "create":
		s.Shared[name] = options["--size"]
	case !exists && verb == "info" && s.hasSnapshots(name):
		fmt.Println(`{"state":"snapshot-retained"}`)
	case !exists:
		return syscall.ENOENT
	case s.Clones[name] != "":
		return syscall.EAGAIN
	case verb == "info":
		fmt.Printf(`{"bytes_quota":%s,"path":"/volumes/kubernetes/%s/0f0e"}`+"\n", size, name)
	case verb == "resize":
		s.Shared[name] = words[4]
	case verb == "rm" && s.hasSnapshots(name) && options["--retain-snapshots"] == "":
		return syscall.ENOTEMPTY
	case verb == "rm":
		delete(s.Shared, name)
		delete(s.Clones, name)
	default:
		return syscall.EINVAL
	}
	return nil
}

func (s *state) hasSnapshots(volume string) bool {
	for name := range s.Shared {
		if strings.HasPrefix(name, volume+"@") {
			return true
		}
	}
	return false
}

func (s *state) subvolumeSnapshot(verb, volume, snapshot string, args []string) error {
	switch {
	case verb == "create" && s.Shared[volume] != "":
		s.Shared[snapshot] = s.Shared[volume]
	case s.Shared[snapshot] == "":
		return syscall.ENOENT
	case verb == "clone":
		s.Shared[args[0]] = s.Shared[snapshot]
		s.Clones[args[0]] = snapshot
	case verb == "rm":
		for _, source := range s.Clones {
			if source == snapshot {
				return syscall.EAGAIN
			}
		}
		delete(s.Shared, snapshot)
	}
	return nil
}

// cloneStatus fakes ceph fs clone status. A clone is complete once its progress has been reported.
func (s *state) cloneStatus(name string) error {
	source, isClone := s.Clones[name]
	switch {
	case s.Shared[name] == "":
		return syscall.ENOENT
	case !isClone:
		return syscall.ENOTSUP
	case source != "":
		s.Clones[name] = ""
		fmt.Println(`{"status":{"state":"in-progress"}}`)
	default:
		fmt.Println(`{"status":{"state":"complete"}}`)
	}
	return nil
}

// mount fakes mount.ceph with an empty tmpfs that has the same source.
func mount(source, point string) error {
	if !strings.HasPrefix(source, "kubernetes@.cephfs=/volumes/kubernetes/") {
		return syscall.EACCES
	}
	return syscall.Mount(source, point, "tmpfs", 0, "size=16m")
}
