package vm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// A snapshot is an image with the name VM@SNAPSHOT. That of a VM that boots from a volume is empty, and refers to a
// snapshot in cinder of each volume. That of another VM has the content of its root disk.

// snapshots returns the snapshots of a VM, the oldest first.
func (c *client) snapshots(ctx context.Context, s *server) ([]*image, error) {
	list, err := c.images(ctx, "roost_snapshot_of="+s.ID)
	return slices.DeleteFunc(list, func(i *image) bool { // images that derive from one inherit its properties
		name, _ := i.properties["name"].(string)
		return i.VM != s.ID || api.ValidateVMName(i.Snapshot) != nil || !strings.HasSuffix(name, "@"+i.Snapshot)
	}), err
}

func (c *client) findSnapshot(ctx context.Context, s *server, name string) (*image, error) {
	list, err := c.snapshots(ctx, s)
	if i := slices.IndexFunc(list, func(i *image) bool { return i.Snapshot == name }); i >= 0 {
		return list[i], nil
	}
	return nil, cmp.Or(err, error(&api.Problem{
		Kind: api.NotFound, Detail: fmt.Sprintf("it has no snapshot %.80q", name),
		Hint: "run roost vm show " + s.name(),
	}))
}

// volumeSnapshot is a snapshot in cinder's API.
type volumeSnapshot struct {
	ID, Status string
	Size       int64  // GiB
	Volume     string `json:"volume_id"`
}

// volumeSnapshots returns the snapshots of a volume, the newest first.
func (c *client) volumeSnapshots(ctx context.Context, volume string) ([]volumeSnapshot, error) {
	var page struct{ Snapshots []volumeSnapshot }
	err := c.get(ctx, cinder, "snapshots?sort=created_at:desc&volume_id="+volume, &page)
	return page.Snapshots, err
}

// parts returns the IDs of the snapshots in cinder to which an image refers, that of the root disk first.
func (i *image) parts() (ids []string) {
	var devices []struct {
		Snapshot  string `json:"snapshot_id"`
		BootIndex any    `json:"boot_index"`
	}
	_ = json.Unmarshal([]byte(i.Devices), &devices) // it is empty for a local disk
	for _, d := range devices {
		switch {
		case !uuid.MatchString(d.Snapshot):
		case d.BootIndex == 0.0:
			ids = slices.Insert(ids, 0, d.Snapshot)
		default:
			ids = append(ids, d.Snapshot)
		}
	}
	return ids
}

// awaitPart waits until cinder is not working on a snapshot.
func (c *client) awaitPart(ctx context.Context, id string) (*volumeSnapshot, error) {
	var response struct{ Snapshot volumeSnapshot }
	return &response.Snapshot, c.await(ctx, func() (bool, error) {
		err := c.get(ctx, cinder, "snapshots/"+id, &response)
		return response.Snapshot.Status == "available" || strings.HasPrefix(response.Snapshot.Status, "error"), err
	})
}

// Snapshot takes a snapshot of the disks of a VM. Nova freezes its file systems if the guest agent responds.
func (m *Manager) Snapshot(
	ctx context.Context, by store.Actor, ref string, in *api.VMSnapshotRequest,
) (*api.VMOperation, error) {
	return m.change(ctx, by, ActionSnapshot, ref, func(ctx context.Context, j *job, s *server) error {
		name := cmp.Or(in.Name, time.Now().UTC().Format("20060102-150405"))
		if err := cmp.Or(api.ValidateVMName(name), checkState(s)); err != nil {
			return err
		}
		if _, err := j.findSnapshot(ctx, s, name); !api.NotFound.In(err) {
			return cmp.Or(err, conflict("choose another name", "it has a snapshot %s already", name))
		}
		j.detail = name
		j.add("taking snapshot "+name, func(ctx context.Context) error { return j.takeSnapshot(ctx, s, name) })
		return nil
	})
}

func (c *client) takeSnapshot(ctx context.Context, s *server, name string) error {
	if err := c.act(ctx, s, object{"createImage": object{
		"name": s.name() + "@" + name, "metadata": object{"roost_snapshot": name, "roost_snapshot_of": s.ID},
	}}, s.State); err != nil {
		return err
	}
	i, err := c.findSnapshot(ctx, s, name)
	if api.NotFound.In(err) { // nova deletes the image after a failure
		return c.failure(ctx, s, "nova has not stored the snapshot")
	} else if err != nil {
		return err
	}
	for _, id := range i.parts() {
		if part, err := c.awaitPart(ctx, id); err != nil || part.Status != "available" {
			return cmp.Or(err, c.removeSnapshot(ctx, i), errors.New("cinder has not stored the snapshot of a disk"))
		}
	}
	return nil
}

// DeleteSnapshot deletes a snapshot of a VM.
func (m *Manager) DeleteSnapshot(ctx context.Context, by store.Actor, ref, name string) (*api.VMOperation, error) {
	return m.change(ctx, by, ActionDeleteSnapshot, ref, func(ctx context.Context, j *job, s *server) error {
		i, err := j.findSnapshot(ctx, s, name)
		if err == nil {
			j.detail = name
			j.addSnapshotRemoval(i)
		}
		return err
	})
}

func (j *job) addSnapshotRemoval(i *image) {
	j.add("deleting snapshot "+i.Snapshot, func(ctx context.Context) error { return j.removeSnapshot(ctx, i) })
}

// removeSnapshot deletes the image last, so that an interrupted removal can be repeated.
func (c *client) removeSnapshot(ctx context.Context, i *image) error {
	for _, id := range i.parts() {
		if err := c.remove(ctx, cinder, "snapshots/"+id); err != nil {
			return err
		}
		if _, err := c.awaitPart(ctx, id); !hasStatus(err, http.StatusNotFound) {
			return cmp.Or(err, fmt.Errorf("cinder has not deleted its snapshot %s; a volume may depend on it", id))
		}
	}
	return c.remove(ctx, glance, "images/"+i.ID)
}

// revertLock is the reason for which a VM is locked during a revert.
const revertLock = "roost: its disks are being reverted to a snapshot"

// Revert returns the disks of a stopped VM to a snapshot.
func (m *Manager) Revert(ctx context.Context, by store.Actor, ref, name string) (*api.VMOperation, error) {
	return m.change(ctx, by, ActionRevert, ref, func(ctx context.Context, j *job, s *server) error {
		i, err := j.findSnapshot(ctx, s, name)
		switch err := cmp.Or(err, checkState(s)); {
		case err != nil:
			return err
		case s.State != "stopped":
			return conflict("run roost vm stop "+s.name()+" first", "it is running")
		case s.Locked:
			return conflict("run openstack server unlock "+s.ID, "it is locked")
		}
		j.detail = "to " + name
		if !s.bootsFromVolume() {
			j.add("reverting", func(ctx context.Context) error { return j.rebuild(ctx, s, i) })
			return nil
		}
		j.addAction("locking", s, object{"lock": object{"locked_reason": revertLock}}, "stopped")
		disks, err := j.disks(ctx, s)
		for _, id := range i.parts() {
			err = cmp.Or(err, j.addRevert(ctx, disks, id))
		}
		return err
	})
}

// addRevert adds the step that reverts one volume. Cinder reverts only available volumes, and nova cannot detach a root
// disk, so the volume has that status meanwhile. It keeps its attachment, and endRevert restores the status.
func (j *job) addRevert(ctx context.Context, disks []api.VMDisk, id string) error {
	part, err := j.awaitPart(ctx, id)
	i := slices.IndexFunc(disks, func(d api.VMDisk) bool { return d.Volume == part.Volume })
	if err != nil || i < 0 || disks[i].ISO != "" {
		return err
	}
	disk := disks[i]
	switch all, err := j.volumeSnapshots(ctx, disk.Volume); {
	case err != nil:
		return err
	case len(all) == 0 || all[0].ID != id:
		return conflict("delete the newer ones, or create a VM from this one with --image VM@SNAPSHOT",
			"cinder reverts only to the newest snapshot")
	case part.Size<<30 != disk.Size:
		return conflict("create a VM from the snapshot with --image VM@SNAPSHOT",
			"its disk %s has grown since the snapshot", disk.Name)
	}
	j.add("reverting disk "+disk.Name, func(ctx context.Context) error {
		if err := j.setVolumeStatus(ctx, disk.Volume, "available"); err != nil {
			return err
		}
		if err := j.volumeAction(ctx, disk.Volume, "revert", object{"snapshot_id": id}); err != nil {
			return err
		}
		v, err := j.awaitVolume(ctx, disk.Volume)
		if err == nil && v.Status != "available" {
			err = j.volumeFailure(ctx, v)
		}
		return err
	})
	return nil
}

func (c *client) setVolumeStatus(ctx context.Context, id, status string) error {
	return c.volumeAction(ctx, id, "os-reset_status", object{"status": status})
}

// endRevert waits for the volumes of a VM that a revert has locked, restores their status, and unlocks it.
func (c *client) endRevert(ctx context.Context, id string) error {
	s, err := c.server(ctx, id)
	if err != nil || s.LockReason != revertLock {
		return err
	}
	disks, err := c.disks(ctx, s)
	for _, d := range disks {
		v, err := c.awaitVolume(ctx, d.Volume)
		if err == nil && v.Status != "in-use" {
			err = c.setVolumeStatus(ctx, d.Volume, "in-use")
		}
		if err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	return c.post(ctx, nova, s.path("action"), object{"unlock": nil}, nil)
}

// rebuild replaces the local disk of a stopped VM. Nova starts the VM for that, and briefly records it as active and
// idle before it powers it off.
func (c *client) rebuild(ctx context.Context, s *server, i *image) error {
	if err := c.post(ctx, nova, s.path("action"), object{"rebuild": object{"imageRef": i.ID}}, nil); err != nil {
		return err
	}
	polls := 0
	if err := c.await(ctx, func() (bool, error) {
		now, err := c.awaitIdle(ctx, s.ID)
		polls++
		return now.State != "active" || polls == stalledPolls, err
	}); err != nil {
		return err
	}
	return c.awaitState(ctx, s.ID, "stopped")
}
