package deployment

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component/openstack/nova"
)

var (
	ErrLocalDisk = errors.New("its disk is not in Ceph")
	ErrLostDisk  = errors.New("one of its volumes is missing in Ceph; restore it with roost backup restore --all")
	ErrDiskOpen  = errors.New("another host has its disk open")
)

// DisksAreFree returns nil if all disks of a VM are in Ceph, and no client has its root disk open.
func (r *Reconciler) DisksAreFree(ctx context.Context, s nova.Server) error {
	root := []string{s.ID + "_disk"}
	if s.Image == "" {
		root = nil
		for _, v := range s.Volumes { // the API does not mark the root volume
			root = append(root, "volume-"+v.ID)
		}
	}
	images, err := r.CephImages(ctx)
	if err != nil {
		return err
	}
	ephemeral := slices.Contains(images, s.ID+"_disk.eph0") || slices.Contains(images, s.ID+"_disk.local")
	if s.Image != "" && !slices.Contains(images, root[0]) || s.Flavor.Ephemeral > 0 && !ephemeral {
		return ErrLocalDisk
	}
	if slices.ContainsFunc(root, func(image string) bool { return !slices.Contains(images, image) }) {
		return ErrLostDisk
	}
	for _, image := range root { // any one that is closed suffices, because others may be attached to several VMs
		if open, err := r.IsOpen(ctx, image); err != nil || !open {
			return err
		}
	}
	return ErrDiskOpen
}

// CephImages returns the names of all disks and volumes in Ceph.
func (r *Reconciler) CephImages(ctx context.Context) (names []string, err error) {
	out, err := r.RBD(ctx, "ls")
	if err == nil {
		err = json.Unmarshal(out, &names)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list the disks in Ceph: %w", err)
	}
	return names, nil
}

// IsOpen reports whether a client watches an image.
func (r *Reconciler) IsOpen(ctx context.Context, image string) (bool, error) {
	var status struct{ Watchers []any }
	out, err := r.RBD(ctx, "status", image)
	if err == nil {
		err = json.Unmarshal(out, &status)
	}
	return len(status.Watchers) > 0, err
}

// RBD runs the program rbd on cinder's pool, and returns its output in JSON.
func (r *Reconciler) RBD(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	return r.Machine.Run(ctx, nil, "rbd", slices.Concat(r.CephFlags("cinder"), []string{"--format", "json"}, args)...)
}
