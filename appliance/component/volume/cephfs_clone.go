package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/images/sleep"
)

// The Ceph manager copies the files of a clone in the background. Until it has finished, it refuses to return the path
// of the subvolume, so no host can mount it.

// subvolumeSnapshot calls ceph fs subvolume snapshot.
func (c *Cluster) subvolumeSnapshot(ctx context.Context, verb string, i image, name string, args ...string) error {
	command := append([]string{"fs", "subvolume", "snapshot", verb, sharedFS, i.name, name}, args...)
	_, err := c.call(ctx, "ceph", nil, append(command, "--group_name", sharedGroup)...)
	return err
}

// cloneStatus is the progress of a clone.
type cloneStatus struct {
	State   string // pending, in-progress, complete, failed or canceled
	Failure struct {
		Message string `json:"error_msg"`
	}
}

// parseCloneStatus parses the output of ceph fs clone status.
func parseCloneStatus(out []byte) (cloneStatus, error) {
	var report struct{ Status cloneStatus }
	if json.Unmarshal(out, &report) != nil || report.Status.State == "" {
		return cloneStatus{}, fmt.Errorf("cannot read the state of a clone: ceph printed %.200q", out)
	}
	return report.Status, nil
}

// cloneShared creates a shared volume from a source, or finds the existing one. It returns its size. If ctx ends first,
// the copy continues, and the next call waits for it.
func (d *Driver) cloneShared(ctx context.Context, from source, to image, r *csi.CapacityRange) (int64, error) {
	backoff := sleep.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
	for retries := 0; ; retries++ {
		done, err := d.advanceClone(ctx, from, to, r)
		if done && err == nil {
			return d.Cluster.growClone(ctx, to, r)
		}
		if err != nil && !failed(err, syscall.EAGAIN) { // all cloners are busy, or one still has the snapshot
			return 0, err
		}
		if !backoff.Wait(ctx, retries) {
			return 0, fmt.Errorf("volume %s is still being copied: %w", to, ctx.Err())
		}
	}
}

// advanceClone takes the next step toward a complete clone.
func (d *Driver) advanceClone(ctx context.Context, from source, to image, r *csi.CapacityRange) (done bool, err error) {
	c := d.Cluster
	name := from.name
	release := func() error { return nil }
	if from.isVolume() {
		name = clonePrefix + to.name
		release = func() error { return ignoreMissing(c.subvolumeSnapshot(ctx, "rm", from.volume, name)) }
	}
	var clone cloneStatus
	out, err := c.call(ctx, "ceph", nil, "fs", "clone", "status", sharedFS, to.name, "--group_name", sharedGroup)
	if err == nil {
		clone, err = parseCloneStatus(out)
	}
	switch {
	case failed(err, syscall.ENOTSUP):
		return false, status.Errorf(codes.AlreadyExists, "volume %s exists without a source", to)
	case failed(err, syscall.ENOENT):
		if err = d.checkSource(ctx, from, r); err == nil && from.isVolume() {
			err = c.subvolumeSnapshot(ctx, "create", from.volume, name) // it may exist
		}
		if err == nil {
			err = c.subvolumeSnapshot(ctx, "clone", from.volume, name, to.name, "--target_group_name", sharedGroup)
		}
		if err != nil && !failed(err, syscall.EAGAIN) {
			_ = release() // Ceph refuses if the copy has begun
		}
		return false, err
	case err != nil: // not final, because the copy may be running
		return false, status.Error(codes.Unavailable, err.Error())
	case clone.State == "failed" || clone.State == "canceled":
		if err := release(); err != nil {
			return false, err
		}
		_, err := c.subvolume(ctx, "rm", to, "--force")
		return false, errors.Join(fmt.Errorf("cannot copy %s: %s: %s", from, clone.State, clone.Failure.Message), err)
	case clone.State == "complete":
		return true, release()
	}
	return false, nil
}
