// Package guarded is the registry of a host's guarded workloads: those that another host could take over, and that
// must not run twice. The guard freezes their cgroups when the host's lease expires.
//
// Promise: if Register succeeds, the workload is frozen no later than the others. Register writes its entry and then
// reads the marker of a freeze, and Freeze writes the marker and then reads the entries.
package guarded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Prefixes of the names of workloads.
const (
	Pod     = "pod-"     // followed by the pod's UID
	Service = "service-" // followed by the name of the service group
)

// Dir has a symbolic link to the cgroup of each workload.
const Dir = "/run/roost/guard/workloads"

const frozenMarker = ".frozen"

// ErrFrozen means that the host may not start a guarded workload.
var ErrFrozen = errors.New("this host has lost its lease from the site")

// Registry is the registry of the host whose root directory is Root; that is empty on a real host.
type Registry struct{ Root string }

func (r Registry) path(name ...string) string {
	return filepath.Join(r.Root, Dir, filepath.Join(name...))
}

// Register names the cgroup of a workload, such as /kubepods.slice/x.slice, before any of its processes start. The
// cgroup must exist, and the workload counts as long as it does.
func (r Registry) Register(name, cgroup string) error {
	target := filepath.Join(r.Root, "/sys/fs/cgroup", cgroup)
	_, err := os.Stat(filepath.Join(target, "cgroup.freeze"))
	if err == nil {
		err = os.MkdirAll(r.path(), 0o700)
	}
	if have, _ := os.Readlink(r.path(name)); err == nil && have != target { // empty if there is no entry
		err = errors.Join(r.Unregister(name), os.Symlink(target, r.path(name)))
	}
	if err == nil && r.Frozen() {
		err = ErrFrozen
	}
	if err != nil {
		return fmt.Errorf("cannot guard %s: %w", name, err)
	}
	return nil
}

// Unregister removes a workload after its cgroup is gone or for good without processes.
func (r Registry) Unregister(name string) error { return ignoreMissing(os.Remove(r.path(name))) }

// Frozen reports whether the guarded workloads are frozen.
func (r Registry) Frozen() bool {
	_, err := os.Lstat(r.path(frozenMarker))
	return err == nil
}

// List returns the names of the workloads, sorted.
func (r Registry) List() (names []string, err error) {
	entries, err := os.ReadDir(r.path())
	for _, e := range entries {
		if _, gone := os.Stat(r.path(e.Name())); gone == nil && !strings.HasPrefix(e.Name(), ".") {
			names = append(names, e.Name())
		}
	}
	return names, ignoreMissing(err)
}

// Freeze stops all workloads. It does not wait for cgroup.events: a process that is blocked in I/O delays the state
// "frozen" there, but does not return to user space.
func (r Registry) Freeze() error {
	return errors.Join(os.MkdirAll(r.path(), 0o700), os.WriteFile(r.path(frozenMarker), nil, 0o600),
		r.write("cgroup.freeze", "1", r.exempt()))
}

// Thaw resumes all workloads.
func (r Registry) Thaw() error {
	if err := r.write("cgroup.freeze", "0", nil); err != nil { // a pod may have become exempt since the freeze
		return err
	}
	return r.Unregister(frozenMarker)
}

// Kill ends the processes of all workloads, frozen or not.
func (r Registry) Kill() error { return r.write("cgroup.kill", "1", r.exempt()) }

// write writes to the cgroups of the registered workloads, and of the pods that are not exempt.
func (r Registry) write(file, value string, exempt []string) error {
	names, err := r.List()
	cgroups := r.pods(exempt)
	for _, name := range names {
		cgroups = append(cgroups, r.path(name))
	}
	for _, cgroup := range cgroups {
		err = errors.Join(err, ignoreMissing(os.WriteFile(filepath.Join(cgroup, file), []byte(value), 0o600)))
	}
	return err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
