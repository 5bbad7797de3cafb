package openstack

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestStorage runs the recipe openstack-ceph. It has no hypervisor, whose packages could hide a missing dependency.
func TestStorage(t *testing.T) {
	s := start(t, "openstack/ceph")
	s.Build("1", "openstack-ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{10 << 30}},
		"--personality", "controller", "--openstack", "--ceph", s.Disk(1), "--ceph-copies", "1")
	s.BringUp("ceph", "openstack-controller")
	s.Step("an image is stored in Ceph", s.storeImage)
	s.Step("a volume is its clone", s.cloneVolume)
	s.Step("a volume of a qcow2 image has its contents", s.convertVolume)
	s.Step("roost converts qcow2, VMDK and VHDX to raw images", s.importImages)
	s.Step("it accepts an ISO that has a partition table", s.importISO)
	s.Step("it refuses unsafe images, and leaves nothing behind", s.refuseImages)
	s.Step("hypervisors may write snapshots, and glance has no file store", s.checkImageAccess)
}

// shell runs a script on this computer, in the site's directory.
func (s *site) shell(ctx context.Context, script string) error {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = s.Path()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

// importImage adds and removes an image, and checks its format and its contents in Ceph.
func (s *site) importImage(ctx context.Context, file, format, contents string) error {
	want, err := os.ReadFile(s.Path(contents))
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "vm", "image", "add", "imported", s.Path(file)); err != nil {
		return err
	}
	var image struct {
		ID     string
		Format string `json:"disk_format"`
	}
	if err := s.openstack(ctx, &image, "image", "show", "imported"); err != nil {
		return err
	}
	sum, err := s.Exec(ctx, s.Controller, "rbd export glance/"+image.ID+" - 2>/dev/null | sha256sum")
	if err == nil && (image.Format != format || !strings.HasPrefix(sum, fmt.Sprintf("%x", sha256.Sum256(want)))) {
		err = fmt.Errorf("the image of %s is %s with SHA-256 %s", file, image.Format, sum)
	}
	if err != nil {
		return err
	}
	return s.Roost(ctx, "vm", "image", "remove", "imported")
}

func (s *site) importImages(ctx context.Context) error {
	err := s.shell(ctx, "head -c 8M /dev/urandom >disk.raw; truncate -s 64M disk.raw")
	for _, format := range []string{"qcow2", "vmdk", "vhdx"} {
		if err == nil {
			err = s.shell(ctx, "qemu-img convert -f raw -O "+format+" disk.raw disk."+format)
		}
		if err == nil {
			err = s.importImage(ctx, "disk."+format, "raw", "disk.raw")
		}
	}
	return err
}

func (s *site) importISO(ctx context.Context) error {
	err := s.shell(ctx, "xorriso -as mkisofs -o hybrid.iso -append_partition 2 0xef disk.qcow2 disk.qcow2")
	if err != nil {
		return err
	}
	return s.importImage(ctx, "hybrid.iso", "iso", "hybrid.iso")
}

func (s *site) refuseImages(ctx context.Context) error {
	for want, args := range map[string]string{
		"backing file": "-F raw -b disk.raw bad", "data file": "-o data_file=data bad 1M", "1 TiB": "bad 2T",
	} {
		if err := s.shell(ctx, "qemu-img create -f qcow2 "+args); err != nil {
			return err
		}
		if err := s.Roost(ctx, "vm", "image", "add", "bad", s.Path("bad")); !strings.Contains(fmt.Sprint(err), want) {
			return fmt.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if err := s.Roost(ctx, "vm", "image", "remove", "bad"); !strings.Contains(fmt.Sprint(err), "cannot find") {
		return fmt.Errorf("the refused image remains: %v", err)
	}
	return s.Script(ctx, s.Controller, `test -z "$(ls /var/lib/roost/control/vm-images)"`)
}

func (s *site) checkImageAccess(ctx context.Context) error {
	return s.Script(ctx, s.Controller, `cd /run/roost/openstack &&
		rados --conf ceph.conf --id cinder --keyring cinder.keyring --pool glance touch roost-open &&
		grep -qx 'enabled_backends = ceph:rbd' glance-api.conf`)
}

// storageSteps create images and volumes beside those of the virtual machine, and check them in Ceph. They return the
// step that deletes them again, after [site.checkVolumes].
func (s *site) storageSteps() func(context.Context) error {
	s.T.Helper()
	const listPools = "for pool in cinder glance; do rbd ls $pool; rbd trash ls $pool; done"
	var before string
	s.Step("an image is stored in Ceph", func(ctx context.Context) (err error) {
		before, err = s.Exec(ctx, s.Controller, listPools)
		if err != nil {
			return err
		}
		return s.storeImage(ctx)
	})
	s.Step("a volume is its clone", s.cloneVolume)
	s.Step("a volume of a qcow2 image has its contents", s.convertVolume)
	s.Step("an image that has a clone cannot be deleted", s.keepImage)
	return func(ctx context.Context) error {
		if err := s.deleteStorage(ctx); err != nil {
			return err
		}
		after, err := s.Exec(ctx, s.Controller, listPools)
		if err == nil && after != before {
			err = fmt.Errorf("the pools have %q, want %q", after, before)
		}
		return err
	}
}

// imageFile is the source of the image. It survives a power cut.
const imageFile = "/var/lib/image.raw"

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
	return s.Script(ctx, s.Controller, "rbd info glance/"+image.ID)
}

// volume is the output of openstack volume show.
type volume struct {
	ID, Status, Type string
	Size             int
}

// awaitVolume polls a volume until it has a status, or has failed.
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
	if err != nil {
		return err
	}
	return s.sameVolume(ctx, v.ID)
}

// sameVolume compares a volume with the source of the image.
func (s *site) sameVolume(ctx context.Context, id string) error {
	_, err := s.Exec(ctx, s.Controller, "rbd export cinder/volume-"+id+" - 2>/dev/null | head -c 134217728 | cmp - "+
		imageFile)
	return err
}

// convertVolume makes a volume of an image that Ceph cannot clone.
func (s *site) convertVolume(ctx context.Context) error {
	const qcow = e2e.ClientDir + "/image.qcow2"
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

// checkVolumes checks the contents of both volumes, and clones the image and a volume again.
func (s *site) checkVolumes(ctx context.Context) error {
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

// deleteStorage deletes the volumes and then the images, except those of the virtual machine.
func (s *site) deleteStorage(ctx context.Context) error {
	for _, name := range []string{"later", "copy"} {
		if _, err := s.awaitVolume(ctx, name, "available"); err != nil {
			return err
		}
	}
	if err := s.deleteVolumes(ctx, 4, "copy"); err != nil { // before its parent
		return err
	}
	if err := s.deleteVolumes(ctx, 1, "clone", "other", "later"); err != nil {
		return err
	}
	return s.openstack(ctx, nil, "image", "delete", "clone", "other")
}

// deleteVolumes deletes volumes, and waits until the given number remain.
func (s *site) deleteVolumes(ctx context.Context, left int, names ...string) error {
	if err := s.openstack(ctx, nil, append([]string{"volume", "delete"}, names...)...); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		var list []volume
		err := s.openstack(ctx, &list, "volume", "list")
		if err == nil && len(list) != left {
			err = fmt.Errorf("the volumes are %+v, want %d", list, left)
		}
		return err
	})
}
