package vm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"roost/appliance/api"
)

// addLocalServer adds the steps that restore a VM on a site without volumes. Nova creates a local disk only from an
// image, and starts each new VM. So it gets an empty image, and the VM's host then replaces the disk.
func (r *restoration) addLocalServer(disks []api.DataBackupDisk) error {
	for _, d := range disks[1:] {
		if r.saved.Volumes[d.Name].ID != "" {
			return conflict("add Ceph to the site, or use roost backup export", "its disk %s needs a volume", d.Name)
		}
		r.in.Note(fmt.Sprintf("the new VM is without the ephemeral disk %s; roost backup export has it", d.Name))
	}
	r.size.Disk = gibibytes(disks[0].Size)
	r.add("preparing the image", func(ctx context.Context) (err error) {
		r.server["imageRef"], err = r.imageWith(ctx, r.hardware, nil)
		return err
	})
	r.add("connecting to the networks", r.restorePorts)
	r.add("creating the VM", r.createServer)
	r.add("restoring the disk", func(ctx context.Context) error {
		s, err := r.cloud.server(ctx, r.created.ID)
		if err != nil {
			return err
		}
		to := &Source{Kind: KindVM, ID: s.ID, Host: s.Host, Domain: s.Domain}
		to.Disks = []SourceDisk{{Size: int64(r.size.Disk) << 30}}
		if err := r.post(ctx, nova, s.path("action"), object{"os-stop": nil}, nil); err != nil {
			return err
		}
		if err := cmp.Or(r.in.PowerOff(ctx, to), r.awaitState(ctx, s.ID, "stopped")); err != nil {
			return err
		}
		return r.copy(ctx, func(ctx context.Context) error { return r.in.FillLocal(ctx, to) })
	})
	r.add("starting", func(ctx context.Context) error {
		return r.act(ctx, &r.created, object{"os-start": nil}, "active")
	})
	r.add("finishing", r.complete)
	return nil
}

// Revive starts a VM whose lost disks have been restored, unless it was stopped. Nova has failed it meanwhile.
func (m *Manager) Revive(ctx context.Context, id string) error {
	c, err := m.connect(ctx)
	if err != nil {
		return err
	}
	s, err := c.awaitIdle(ctx, id)
	if err == nil && (s.State == "error" || s.State == "active") {
		err = c.act(ctx, s, reboot("HARD"), "active")
	}
	return ignore(http.StatusNotFound, err)
}
