package volumetest

import (
	"fmt"
	"strings"
	"syscall"
)

// subvolume fakes ceph fs subvolume for a single subvolume group. Data does not outlive a mount.
func (r *rbd) subvolume(s *state, words []string, options map[string]string) error {
	if len(words) < 3 || words[1] != "cephfs" || options["--group_name"] != "kubernetes" {
		return syscall.EACCES
	}
	verb, name := words[0], words[2]
	size, exists := s.Shared[name]
	if verb == "create" {
		s.Shared[name] = options["--size"]
		return nil
	}
	if !exists {
		return syscall.ENOENT
	}
	switch verb {
	case "info":
		fmt.Printf(`{"bytes_quota":%s,"path":"/volumes/kubernetes/%s/0f0e"}`+"\n", size, name)
	case "resize":
		s.Shared[name] = words[3]
	case "rm":
		delete(s.Shared, name)
	default:
		return syscall.EINVAL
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
