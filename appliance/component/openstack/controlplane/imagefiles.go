package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/linux/sparse"
)

// ImageFiles reads and writes the images in glance's file store, for backups of data. An ID is a UUID.
type ImageFiles struct{ Part *deployment.Part }

var imageID = regexp.MustCompile(`^[0-9A-Fa-f-]{36}$`)

func (f ImageFiles) path(id string) (string, error) {
	if !imageID.MatchString(id) {
		return "", fmt.Errorf("%.100q is not the ID of an image", id)
	}
	if f.Part.HasFile(deployment.OnVolume(deployment.ImagesDir)) {
		return filepath.Join("/", f.Part.Root, deployment.OnVolume(deployment.ImagesDir), id), nil
	}
	return filepath.Join("/", f.Part.Root, deployment.ImagesDir, id), nil
}

// Size returns the size of an image.
func (f ImageFiles) Size(_ context.Context, id string) (int64, error) {
	path, err := f.path(id)
	if err != nil {
		return 0, err
	}
	return deployment.SizeOf(path)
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
	if err := cmp.Or(err, to.File(ctx, deployment.RootDisk, file, size)); err != nil {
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
	return f.Part.Staged(func(dir string) error {
		file, err := os.OpenFile(filepath.Join(dir, id), os.O_WRONLY|os.O_CREATE, 0o640)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := sparse.ReadOne(from, func(size int64) (io.WriterAt, error) {
			return deployment.ThinWriter{Disk: file, Dir: dir}, file.Truncate(size)
		}); err != nil {
			return err
		}
		return f.Part.RunOutside(ctx, deployment.InstallScript, "glance", file.Name(), path)
	})
}

// Discard is not needed, because glance's API creates a new image.
func (f ImageFiles) Discard(context.Context, string) error { return errors.ErrUnsupported }
