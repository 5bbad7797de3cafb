package openstack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestStorage brings OpenStack and Ceph up in one container. The stock clients of both must find images and volumes in
// Ceph. No virtual machine uses a volume.
func TestStorage(t *testing.T) {
	s := start(t, "openstack-ceph")
	s.Build("1", "openstack-ceph")
	s.MakeSingle(threeDisks(), s.CephFlags("--openstack")...)
	s.BringUp("ceph", "openstack-controller")
	s.Step("measure it", s.measureOpenStack)
	s.Step("an image is kept in Ceph", s.storeImage)
	s.Step("a volume is its clone", s.cloneVolume)
	s.Step("a volume of an image of another format has its contents", s.convertVolume)
	s.Step("an image that has a clone stays", s.keepImage)
	s.Step("the volumes are there after a power cut", s.cutCloud)
	s.Step("what is deleted is gone from Ceph", s.clearCloud)
}

func threeDisks() lab.Spec {
	const size = 10 << 30 // sparse
	return lab.Spec{Disks: []int64{size, size, size}}
}

// imageFile is where the judge has what the image is made of; its power may go.
const imageFile = "/var/lib/judge.raw"

func (s *site) storeImage(ctx context.Context) error {
	if _, err := s.Exec(ctx, s.Controller, "head -c 134217728 /dev/urandom >"+imageFile); err != nil {
		return err
	}
	start := time.Now()
	if err := s.openstack(ctx, nil, "image", "create", "clone", "--disk-format", "raw", "--container-format", "bare",
		"--file", imageFile); err != nil {
		return err
	}
	s.Figure("upload of an image of 128 MiB, with the client's start", e2e.Since(start))
	var image struct{ ID string }
	if err := s.openstack(ctx, &image, "image", "show", "clone"); err != nil {
		return err
	}
	names, err := s.pooled(ctx, "glance")
	if err == nil && (len(names) != 1 || names[0] != image.ID) {
		err = fmt.Errorf("glance's pool holds %q, want image %s", names, image.ID)
	}
	return err
}

// pooled asks Ceph, as its administrator, for what is in a pool.
func (s *site) pooled(ctx context.Context, pool string) ([]string, error) {
	out, err := s.Exec(ctx, s.Controller, "rbd ls "+pool)
	return strings.Fields(out), err
}

// volume is what the stock client says of one.
type volume struct {
	ID, Status, Type string
	Size             int
}

// awaitVolume asks for a volume until cinder has done what it was asked to.
func (s *site) awaitVolume(ctx context.Context, name, status string) (*volume, error) {
	for last := ""; ; {
		v := &volume{}
		if err := s.openstack(ctx, v, "volume", "show", name); err != nil {
			return nil, fmt.Errorf("it was %q: %w", last, err)
		}
		last = v.Status
		switch {
		case last == status:
			return v, nil
		case strings.HasPrefix(last, "error"):
			return nil, fmt.Errorf("volume %s is in state %s", name, last)
		}
	}
}

func (s *site) cloneVolume(ctx context.Context) error {
	start := time.Now()
	if err := s.openstack(ctx, nil, "volume", "create", "clone", "--image", "clone", "--size", "1"); err != nil {
		return err
	}
	v, err := s.awaitVolume(ctx, "clone", "available")
	if err != nil {
		return err
	}
	s.Figure("a volume of it available, with the starts of two clients", e2e.Since(start))
	if v.Type != "ceph" || v.Size != 1 {
		return fmt.Errorf("the volume is %+v", v)
	}
	var image struct{ ID string }
	if err := s.openstack(ctx, &image, "image", "show", "clone"); err != nil {
		return err
	}
	info, err := s.Exec(ctx, s.Controller, "rbd info cinder/volume-"+v.ID)
	if want := "parent: glance/" + image.ID + "@snap"; err == nil && !strings.Contains(info, want) {
		err = fmt.Errorf("the volume has no %s: %s", want, info)
	}
	return errors.Join(err, s.sameVolume(ctx, v.ID))
}

// sameVolume compares a volume with what the image was made of.
func (s *site) sameVolume(ctx context.Context, id string) error {
	_, err := s.Exec(ctx, s.Controller, "rbd export cinder/volume-"+id+" - 2>/dev/null | head -c 134217728 | cmp - "+
		imageFile)
	return err
}

// convertVolume makes a volume of an image that Ceph cannot clone.
func (s *site) convertVolume(ctx context.Context) error {
	const qcow = "/run/judge/image.qcow2"
	if _, err := s.Exec(ctx, s.Controller, "qemu-img convert -O qcow2 -f raw "+imageFile+" "+qcow); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"image", "create", "other", "--disk-format", "qcow2", "--container-format", "bare", "--file", qcow},
		{"volume", "create", "other", "--image", "other", "--size", "1"},
	} {
		if err := s.openstack(ctx, nil, args...); err != nil {
			return err
		}
	}
	v, err := s.awaitVolume(ctx, "other", "available")
	if err != nil {
		return err
	}
	return s.sameVolume(ctx, v.ID)
}

func (s *site) keepImage(ctx context.Context) error {
	err := s.openstack(ctx, nil, "image", "delete", "clone")
	if err == nil || !strings.Contains(err.Error(), "409") {
		return fmt.Errorf("an image that has a clone is deleted: %w", err)
	}
	return nil
}

// cutCloud pulls the plug and demands volumes and images as they were.
func (s *site) cutCloud(ctx context.Context) error {
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	start, err := s.PowerOnComponents(ctx, "ceph", "openstack-controller")
	if err != nil {
		return err
	}
	s.Figure("power on to the whole control plane and Ceph ready again", e2e.Since(start))
	if err := s.forgetCloud(); err != nil {
		return err
	}
	for _, name := range []string{"clone", "other"} {
		v, err := s.awaitVolume(ctx, name, "available")
		if err != nil {
			return err
		}
		if err := s.sameVolume(ctx, v.ID); err != nil {
			return err
		}
	}
	for name, of := range map[string][]string{"later": {"--image", "clone", "--size", "1"},
		"copy": {"--source", "clone"}} {
		if err := s.openstack(ctx, nil, append([]string{"volume", "create", name}, of...)...); err != nil {
			return err
		}
	}
	return nil
}

// clearCloud deletes all volumes, then the images, and demands empty pools.
func (s *site) clearCloud(ctx context.Context) error {
	for _, name := range []string{"later", "copy"} {
		if _, err := s.awaitVolume(ctx, name, "available"); err != nil {
			return err
		}
	}
	if err := s.deleteVolumes(ctx, 3, "copy"); err != nil { // and then what it was a clone of
		return err
	}
	if err := s.deleteVolumes(ctx, 0, "clone", "other", "later"); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, "image", "delete", "clone", "other"); err != nil {
		return err
	}
	for _, pool := range []string{"cinder", "glance"} {
		for _, what := range []string{"ls", "trash ls"} {
			left, err := s.Exec(ctx, s.Controller, "rbd "+what+" "+pool)
			if err != nil {
				return err
			}
			if left != "" {
				return fmt.Errorf("pool %s still holds %s", pool, left)
			}
		}
	}
	return nil
}

// deleteVolumes deletes volumes and waits until so many others are left.
func (s *site) deleteVolumes(ctx context.Context, left int, names ...string) error {
	if err := s.openstack(ctx, nil, append([]string{"volume", "delete"}, names...)...); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		var list []volume
		err := s.openstack(ctx, &list, "volume", "list")
		if err == nil && len(list) != left {
			err = fmt.Errorf("volumes %+v are there, want %d", list, left)
		}
		return err
	})
}
