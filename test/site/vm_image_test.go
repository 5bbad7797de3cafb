package site

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"roost/appliance/api"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage/vmimagetest"
	"roost/appliance/linux/linuxtest"
)

// TestVMImages sends an image with the real verbs, and resumes that through a hub.
func TestVMImages(t *testing.T) {
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	m.run("! vm image list", "does not run OpenStack")
	glance := vmimagetest.New(t)
	disk := bytes.Repeat([]byte("disk"), 100_000)
	m.glance = func(context.Context) (*session.Session, error) {
		return glance.Session, nil
	}
	m.stop()
	m.startController(m.controller)
	m.check(os.WriteFile(filepath.Join(m.dir, "till.raw"), disk, 0o600))
	m.run("operator add rita --role reader --file $/rita.json")
	m.run("! vm image add till $/till.raw --site $/rita.json", "needs the role operator")
	m.run("! vm image add till $/till.raw --sha512 "+strings.Repeat("0", 128), "instead of 000")
	m.run("! vm image add till", "catalog")

	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	m.run("site join --group shops")
	m.until("host list --site hub:lab", "worker-0")
	started, err := m.admin.AddVMImage(m.ctx, &api.VMImageRequest{Name: "till", Source: "till.raw", UEFI: true,
		Size: int64(len(disk)), SHA256: fmt.Sprintf("%x", sha256.Sum256(disk))})
	m.check(err)
	_, err = m.admin.WriteVMImage(m.ctx, started.ID, 0, disk[:100_000])
	m.check(err)
	m.run("vm image list --site $/rita.json", "receiving, 25%")
	m.run("vm image add till $/till.raw --uefi --site hub:lab", "Resuming after", "till is ready")
	m.run("vm image add till $/till.raw --uefi", "till is ready")
	if !bytes.Equal(glance.Data("0"), disk) || len(glance.Images()) != 1 {
		t.Errorf("glance has %v", glance.Images())
	}
	m.run("! vm import $/till.raw --site $/rita.json", "needs the role operator")
	m.run("! vm import $/till.raw --dry-run --site hub:lab", "1 GiB on scsi", "does not run OpenStack")
	glance.Set(0.0001, "")
	m.run("! vm image add large $/till.raw", "not enough space in Ceph")
	m.run("! vm image remove large", "cannot find")
	m.run("! vm image remove till --site $/rita.json", "needs the role operator")
	m.run("vm image remove till --site hub:lab", "Removed")
	m.run("audit", "add vm image", "import vm image", "remove vm image", "vm-images/till")

	_, err = images.Create(m.ctx, glance.Session.Service("image"), images.CreateOpts{
		Name: "web@keepme", Properties: map[string]string{"roost_snapshot": "keepme", "roost_snapshot_of": "web"},
	}).Extract()
	m.check(err)
	m.run("vm image list", "snapshot")
	m.run("! vm image remove web@keepme --yes", "cannot show VM") // the site has no nova, so the VM may exist
	if err := m.admin.RemoveVMImage(m.ctx, "web@keepme"); err == nil || len(glance.Images()) != 1 {
		t.Errorf("the removal of a snapshot returns %v, and leaves %v", err, glance.Images())
	}
}
