package volumetest

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
)

// isLocked reports whether a kernel has the lock of an image, and so refuses the operations that need it.
func (s *state) isLocked(image string) bool {
	_, locked := s.Locks[image]
	return locked || slices.Contains(slices.Collect(maps.Values(s.Devices)), image)
}

func (s *state) children(image string) (n int) {
	for _, parent := range s.Parents {
		if parent == image {
			n++
		}
	}
	return n
}

// clone fakes rbd clone with a copy.
func (r *rbd) clone(s *state, snapshot, to string) error {
	if _, err := os.Stat(r.file(snapshot)); err != nil {
		return syscall.ENOENT
	}
	if _, err := os.Stat(r.file(to)); err == nil {
		return syscall.EEXIST
	}
	parent, _, _ := strings.Cut(snapshot, "@")
	s.Parents[to] = parent
	s.Meta[to] = maps.Clone(s.Meta[parent])
	return command("cp", r.file(snapshot), r.file(to)).Run()
}

// change fakes rbd flatten, rename and image-meta set.
func (r *rbd) change(s *state, verb, image string, args []string) error {
	if _, err := os.Stat(r.file(image)); err != nil {
		return syscall.ENOENT
	}
	if s.isLocked(image) {
		return syscall.EROFS
	}
	switch verb {
	case "flatten":
		delete(s.Parents, image)
	case "set":
		if s.Meta[image] == nil {
			s.Meta[image] = map[string]string{}
		}
		s.Meta[image][args[0]] = args[1]
	case "rename":
		for child, parent := range s.Parents {
			if parent == image {
				s.Parents[child] = args[0]
			}
		}
		s.Meta[args[0]] = s.Meta[image]
		s.Parents[args[0]] = s.Parents[image]
		delete(s.Meta, image)
		delete(s.Parents, image)
		return os.Rename(r.file(image), r.file(args[0]))
	}
	return nil
}

// omap fakes the commands of rados for the keys of the only object that is no header.
func omap(s *state, words []string) error {
	switch words[0] {
	case "setomapval":
		s.Keys = append(s.Keys, words[2])
	case "rmomapkey":
		s.Keys = slices.DeleteFunc(s.Keys, func(key string) bool { return key == words[2] })
	case "listomapkeys":
		if s.Keys == nil {
			return fmt.Errorf("error getting omap key set %s: (2) No such file or directory", words[1])
		}
		fmt.Println(strings.Join(s.Keys, "\n"))
	}
	return nil
}

// Library fakes librbd for the same images.
type Library struct{}

func (Library) call(f func(*rbd, *state) error) error {
	r := &rbd{dir: os.Getenv(Dir)}
	return r.counted(func(s *state) error { return f(r, s) })
}

// CreateSnapshot takes a snapshot, also of a locked image.
func (l Library) CreateSnapshot(image, name string) error {
	return l.call(func(r *rbd, _ *state) error { return r.createSnapshot(image, image+"@"+name) })
}

// Purge removes the deleted images that have no clones.
func (l Library) Purge(string) error {
	return l.call(func(r *rbd, s *state) error {
		for again := true; again; {
			again = false
			for _, image := range r.images() {
				again = strings.HasSuffix(image, "+deleted") && r.remove(s, image) == nil || again
			}
		}
		return nil
	})
}

// Close does nothing.
func (Library) Close() error { return nil }

// images lists the images and their snapshots.
func (r *rbd) images() (list []string) {
	entries, _ := os.ReadDir(r.dir) // the state was read from it
	for _, e := range entries {
		if strings.Contains(e.Name(), "@") {
			list = append(list, strings.Replace(e.Name(), "@", "/", 1))
		}
	}
	return list
}

// Contents lists all images, subvolumes, snapshots and omap keys.
func Contents() (list []string, err error) {
	r := &rbd{dir: os.Getenv(Dir)}
	err = update(r.dir, func(s *state) error {
		list = slices.Concat(r.images(), slices.Sorted(maps.Keys(s.Shared)), s.Keys)
		return nil
	})
	return list, err
}

// Depth returns the number of ancestors of an image.
func Depth(image string) (n int, err error) {
	err = update(os.Getenv(Dir), func(s *state) error {
		for ; s.Parents[image] != ""; image = s.Parents[image] {
			n++
		}
		return nil
	})
	return n, err
}

// FailAfter makes all calls after the next n fail without an effect, as if their caller had crashed. A negative n ends
// that. It reports whether a call has failed since it was last called.
func FailAfter(n int) (failed bool, err error) {
	err = update(os.Getenv(Dir), func(s *state) error {
		failed = s.Failed
		s.Failed = false
		s.Calls = nil
		if n >= 0 {
			s.Calls = &n
		}
		return nil
	})
	return failed, err
}

// counted executes a call, unless [FailAfter] prevents that.
func (r *rbd) counted(f func(*state) error) (result error) {
	err := update(r.dir, func(s *state) error {
		if s.Calls != nil && *s.Calls == 0 {
			s.Failed = true
			result = syscall.EIO
			return nil
		}
		if s.Calls != nil {
			*s.Calls--
		}
		result = f(s)
		return nil
	})
	if err != nil {
		return err
	}
	return result
}
