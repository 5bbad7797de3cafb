package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"roost/images/sleep"
)

// Releaser releases the volumes of a host at shutdown.
type Releaser struct {
	Cluster     *Cluster
	Pods        string        // cgroup of all pods, which are terminated, then killed; none when empty
	GracePeriod time.Duration // wait after SIGTERM, and again after SIGKILL
	Log         *slog.Logger
}

const releaseInterval = 300 * time.Millisecond

// Release unmounts all volumes of this host and detaches their devices. It runs at shutdown, before Ceph's daemons
// stop: data that is not written back by then would be lost, or block the shutdown.
//
// Usually the kubelet has stopped the pods by then and there is nothing to wait for. If pods still run, their
// processes get SIGTERM, time to end, and then SIGKILL.
func (r Releaser) Release(ctx context.Context) error {
	if fuse := r.Cluster.FUSE; fuse != nil && r.GracePeriod > 0 {
		// An unmount cannot be interrupted while Ceph is unreachable, but it fails once the export is gone.
		defer time.AfterFunc(2*r.GracePeriod, func() {
			r.Log.Warn("killing the clients of volumes that were not released in time")
			fuse.kill()
		}).Stop()
	}
	left, err := r.once(ctx)
	if err == nil && left == 0 || ctx.Err() != nil {
		return err
	}
	r.terminate()
	if err = r.retry(ctx, r.GracePeriod); err == nil || ctx.Err() != nil {
		return err
	}
	if r.Pods != "" {
		r.Log.Warn("killing pods that still use volumes", "error", err)
		// All processes below the cgroup (Linux 5.14).
		if err := os.WriteFile(r.Pods+"/cgroup.kill", []byte("1"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
			r.Log.Warn("cannot kill pods", "error", err)
		}
	}
	return r.retry(ctx, r.GracePeriod)
}

// terminate sends SIGTERM to every process of the pods. Processes that it misses are killed later.
func (r Releaser) terminate() {
	if r.Pods == "" {
		return
	}
	signaled := 0
	_ = filepath.WalkDir(r.Pods, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "cgroup.procs" {
			return nil // a cgroup that was just removed, or another file
		}
		list, _ := os.ReadFile(path)
		for _, text := range strings.Fields(string(list)) {
			if pid, err := strconv.Atoi(text); err == nil && pid > 1 && syscall.Kill(pid, syscall.SIGTERM) == nil {
				signaled++
			}
		}
		return nil
	})
	if signaled > 0 {
		r.Log.Warn("terminating pods that still run at shutdown", "processes", signaled)
	}
}

// retry retries until all volumes are released.
func (r Releaser) retry(ctx context.Context, timeout time.Duration) error {
	end := time.Now().Add(timeout)
	for {
		left, err := r.once(ctx)
		if err == nil && left == 0 {
			return nil
		}
		if err == nil {
			err = fmt.Errorf("cannot release volumes: %d are still in use", left)
		}
		if time.Now().After(end) {
			return err
		}
		if !sleep.For(ctx, releaseInterval) {
			return ctx.Err()
		}
	}
}

// once releases as many volumes as possible, and returns the number that remain.
func (r Releaser) once(ctx context.Context) (left int, err error) {
	devices, err := r.Cluster.devices(ctx)
	if err != nil {
		return 0, err
	}
	var errs []error
	for _, m := range devices {
		if err := r.free(ctx, m); err != nil {
			left++
			errs = append(errs, err)
		}
	}
	list, err := mounts()
	if err != nil {
		return left, err
	}
	for _, m := range slices.Backward(list) { // shared volumes
		if !strings.Contains(m.source, sharedRoot) {
			continue
		}
		if err := unmount(m.point); err != nil {
			left++
			errs = append(errs, err)
		}
	}
	return left, errors.Join(errs...)
}

// free unmounts a device everywhere, newest mount first, and detaches it.
func (r Releaser) free(ctx context.Context, m mapped) error {
	number, err := deviceNumber(m.device)
	if err != nil {
		return err
	}
	list, err := mounts()
	if err != nil {
		return err
	}
	for i := len(list) - 1; i >= 0; i-- {
		if !list[i].isOfDevice(m.device, number) {
			continue
		}
		if err := unmount(list[i].point); err != nil {
			return err
		}
	}
	return r.Cluster.detach(ctx, m, false)
}
