package openstack

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/nbd"
	"roost/appliance/linux/sparse"
)

// The daemon's sandbox excludes the files of nova, glance and libvirt. A restore therefore writes to a directory of the
// daemon, and a transient unit then moves the complete files. A VM without its root disk fails to start: nova creates
// that from the image only for a new or rebuilt VM.

//go:embed install.sh
var installScript string

func (h *Host) stagingDir() string { return filepath.Join("/", h.Root, "var/lib/roost/restore") }

// staged calls do with an empty staging directory.
func (h *Host) staged(do func(dir string) error) error {
	dir := h.stagingDir()
	if err := cmp.Or(os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return do(dir)
}

// runOutside runs a shell script that may change the files of all components.
func (h *Host) runOutside(ctx context.Context, script string, args ...string) error {
	_, err := h.Machine.Run(ctx, []byte(script), "systemd-run", append([]string{
		"--quiet", "--collect", "--wait", "--pipe", "--property=ProtectSystem=strict",
		"--property=ReadWritePaths=/var/lib", "--property=PrivateNetwork=yes", "--property=NoNewPrivileges=yes",
		"--property=CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER", "/bin/sh", "-es", "--",
	}, args...)...)
	return err
}

// thinWriter writes to a disk that reads as zeros, as long as the host has room.
type thinWriter struct {
	disk io.WriterAt
	dir  string
}

func (w thinWriter) WriteAt(p []byte, offset int64) (n int, err error) {
	err = sparse.CheckRoom(w.dir, int64(len(p)))
	for part := range slices.Chunk(p, 256<<10) {
		if err == nil && !sparse.IsZero(part) {
			_, err = w.disk.WriteAt(part, offset+int64(n))
		}
		n += len(part)
	}
	return n, err
}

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
	h := l.Compute
	return h.staged(func(staging string) error {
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
		return h.runOutside(context.WithoutCancel(ctx), installScript, moves...)
	})
}

func (l LocalDisks) checkStopped(id string) error {
	held, err := l.Compute.held()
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
		if name = nextDiskFile(names, name); name == rootDisk {
			size = max(size, rootSize)
		}
		path := filepath.Join(dir, name)
		_, err = l.Compute.Machine.Run(ctx, nil, "qemu-img", "create", "-f", "qcow2", path, strconv.FormatInt(size, 10))
		if err != nil {
			return nil, nil, err
		}
		err = l.serve(ctx, []string{"--format=qcow2", path}, func(socket string) error {
			return withExport(ctx, socket, "", func(disk *nbd.Disk) error {
				return cmp.Or(stream.WriteDisk(thinWriter{disk, dir}), disk.Flush())
			})
		})
		if names = append(names, name); err != nil {
			return nil, nil, err
		}
	}
}

// nextDiskFile returns the file for a disk with a name in a backup, after the files of the earlier disks. One that was
// a volume becomes the next ephemeral disk.
func nextDiskFile(earlier []string, name string) string {
	if len(earlier) == 0 {
		return rootDisk
	}
	file := rootDisk + "." + name
	for n := 0; !diskFile.MatchString(file) || slices.Contains(earlier, file); n++ {
		file = rootDisk + ".eph" + strconv.Itoa(n)
	}
	return file
}

// Discard powers off a VM that has just been created for a restore. Without a guest, it ignores nova's request.
func (l LocalDisks) Discard(ctx context.Context, id string) error {
	d, _, err := l.parse(id)
	running, listErr := l.Compute.guests()
	if err := cmp.Or(err, listErr); err != nil {
		return err
	}
	running = slices.DeleteFunc(running, func(g guest) bool { return g.id != d.ID })
	return l.Compute.forEach(ctx, running, 40*time.Second, "destroy")
}

// ImageFiles reads and writes the images in glance's file store, for backups of data. An ID is a UUID.
type ImageFiles struct{ Host *Host }

var imageID = regexp.MustCompile(`^[0-9A-Fa-f-]{36}$`)

func (f ImageFiles) path(id string) (string, error) {
	if !imageID.MatchString(id) {
		return "", fmt.Errorf("%.100q is not the ID of an image", id)
	}
	if f.Host.hasFile(onVolume(imagesDir)) {
		return filepath.Join("/", f.Host.Root, onVolume(imagesDir), id), nil
	}
	return filepath.Join("/", f.Host.Root, imagesDir, id), nil
}

// Size returns the size of an image.
func (f ImageFiles) Size(_ context.Context, id string) (int64, error) {
	path, err := f.path(id)
	if err != nil {
		return 0, err
	}
	return sizeOf(path)
}

// Read sends an image, which never changes.
func (f ImageFiles) Read(ctx context.Context, id string, to *sparse.Writer) error {
	path, err := f.path(id)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err := cmp.Or(err, to.File(ctx, rootDisk, file, size)); err != nil {
		return err
	}
	return to.End(sparse.Trailer{Consistency: api.ConsistencyStopped})
}

// Write creates the file of an image from a complete stream.
func (f ImageFiles) Write(ctx context.Context, id string, _ int64, from io.Reader) error {
	path, err := f.path(id)
	if err != nil {
		return err
	}
	return f.Host.staged(func(dir string) error {
		file, err := os.OpenFile(filepath.Join(dir, id), os.O_WRONLY|os.O_CREATE, 0o640)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := sparse.ReadOne(from, func(size int64) (io.WriterAt, error) {
			return thinWriter{file, dir}, file.Truncate(size)
		}); err != nil {
			return err
		}
		return f.Host.runOutside(ctx, installScript, "glance", file.Name(), path)
	})
}

// Discard is not needed, because glance's API creates a new image.
func (f ImageFiles) Discard(context.Context, string) error { return errors.ErrUnsupported }
