package hypervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/linux/nbd"
	"roost/appliance/linux/sparse"
)

// The daemon's sandbox excludes the files of nova, glance and libvirt. A restore therefore writes to a directory of the
// daemon, and a transient unit then moves the complete files. A VM without its root disk fails to start: nova creates
// that from the image only for a new or rebuilt VM.

// Write creates or replaces the disks, the UEFI variables and the TPM state of a VM that does not run. The first disk
// becomes the root disk, with at least size bytes. Nothing changes unless the stream is complete.
func (l LocalDisks) Write(ctx context.Context, id string, size int64, from io.Reader) error {
	d, dir, err := l.parse(id)
	if err != nil {
		return err
	}
	if err := l.checkStopped(d.ID); err != nil {
		return err
	}
	h := l.Agent
	return h.Staged(func(staging string) error {
		names, end, err := l.receive(ctx, staging, size, from)
		if err != nil {
			return err
		}
		var moves []string
		for _, n := range d.nvram() {
			packed, found := end.Files[n.backupFile()]
			if !found {
				continue
			}
			content, _, err := unpackNVRAM(packed)
			file := filepath.Join(staging, n.backupFile())
			if err := cmp.Or(err, os.WriteFile(file, content, 0o600)); err != nil {
				return fmt.Errorf("cannot restore its %s: %w", n.what, err)
			}
			moves = append(moves, "root", file, filepath.Join("/", h.Root, n.file)) // libvirt changes the owner
		}
		for _, name := range slices.Backward(names) {
			moves = append(moves, "nova", filepath.Join(staging, name), filepath.Join(dir, name))
		}
		h.vms.claiming.Lock() // libvirt's hook waits
		defer h.vms.claiming.Unlock()
		if err := cmp.Or(l.checkStopped(d.ID), ctx.Err()); err != nil {
			return err
		}
		return h.RunOutside(context.WithoutCancel(ctx), deployment.InstallScript, moves...)
	})
}

func (l LocalDisks) checkStopped(id string) error {
	held, err := l.Agent.held()
	if slices.Contains(held, id) {
		return errors.New("it is running; run roost vm stop first")
	}
	return err
}

// receive writes the disks of a stream to qcow2 files, and returns their names.
func (l LocalDisks) receive(
	ctx context.Context, dir string, rootSize int64, from io.Reader,
) (names []string, end *sparse.Trailer, err error) {
	stream := sparse.NewReader(from)
	for {
		name, size, err := stream.Next()
		if err == io.EOF && len(names) > 0 {
			return names, stream.Trailer, nil
		} else if err != nil {
			return nil, nil, err
		}
		name = nextDiskFile(names, name)
		if name == deployment.RootDisk {
			size = max(size, rootSize)
		}
		path := filepath.Join(dir, name)
		_, err = l.Agent.Machine.Run(ctx, nil, "qemu-img", "create", "-f", "qcow2", path, strconv.FormatInt(size, 10))
		if err != nil {
			return nil, nil, err
		}
		err = l.serve(ctx, []string{"--format=qcow2", path}, func(socket string) error {
			return withExport(ctx, socket, "", func(disk *nbd.Disk) error {
				return cmp.Or(stream.WriteDisk(deployment.ThinWriter{Disk: disk, Dir: dir}), disk.Flush())
			})
		})
		names = append(names, name)
		if err != nil {
			return nil, nil, err
		}
	}
}

// nextDiskFile returns the file for a disk with a name in a backup, after the files of the earlier disks. One that was
// a volume becomes the next ephemeral disk.
func nextDiskFile(earlier []string, name string) string {
	if len(earlier) == 0 {
		return deployment.RootDisk
	}
	file := deployment.RootDisk + "." + name
	for n := 0; !diskFile.MatchString(file) || slices.Contains(earlier, file); n++ {
		file = deployment.RootDisk + ".eph" + strconv.Itoa(n)
	}
	return file
}

// Discard powers off a VM that has just been created for a restore. Without a guest, it ignores nova's request.
func (l LocalDisks) Discard(ctx context.Context, id string) error {
	d, _, err := l.parse(id)
	running, listErr := l.Agent.guests()
	if err := cmp.Or(err, listErr); err != nil {
		return err
	}
	running = slices.DeleteFunc(running, func(g guest) bool { return g.id != d.ID })
	return l.Agent.forEach(ctx, running, 40*time.Second, "destroy")
}
