package vm

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Restoration is a request to create a VM, a volume or an image in the default project from a backup, or to replace the
// disks of a VM or volume. The context of its functions has the cause [ErrCanceled] if the operation is canceled.
type Restoration struct {
	api.DataRestoreRequest
	Job    string // identifies the request, which a failover repeats
	Backup *api.DataBackup

	Note    func(text string)   // reports a difference from the backup
	Missing func(reason string) // reports data that does not come back

	Definition []byte            // from its [Source]
	Files      map[string][]byte // those of [DescriptiveFiles] that the backup has
	// VolumeBackup returns the backup of a volume whose time is nearest, or nil.
	VolumeBackup func(id string) *api.DataBackup
	// Fill replaces an empty image in Ceph with a disk of a backup.
	Fill func(ctx context.Context, from *api.DataBackup, disk, image string) error
	// Read writes the parts of a disk that are not zeros, in ascending order.
	Read func(ctx context.Context, disk string, to io.WriterAt) error

	// On a site without volumes, PowerOff stops a new VM at once, and FillLocal then replaces its disks with those
	// that have these names in the backup.
	PowerOff  func(context.Context, *Source) error
	FillLocal func(ctx context.Context, to *Source, disks []string) error

	Replaced  *Source                     // nil: the request creates an item
	Overwrite func(context.Context) error // replaces its disks
}

// restoration is the job of a [Restoration].
type restoration struct {
	*creation
	in     *Restoration
	saved  saved
	flavor flavor // of the new VM
}

// Restore runs an operation for a request, and returns its record. Like any creation, that completes or leaves nothing.
// The end of ctx cancels it. If the request has had an operation before, it waits for that, which counts if it
// has completed.
func (m *Manager) Restore(ctx context.Context, by store.Actor, in *Restoration) (*api.VMOperation, error) {
	prefix := fmt.Sprintf("%.4x", sha256.Sum256([]byte(in.Job))) // of the IDs of its operations
	all, err := m.Operations(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, earlier := range all.Items {
		if !strings.HasPrefix(earlier.ID, prefix) {
			continue
		}
		if op, err := m.awaitEnd(ctx, earlier.ID); op == nil || err == nil {
			return op, err
		}
	}
	op, j, err := m.planRestore(ctx, in)
	if err == nil {
		j.operation = prefix + j.operation[len(prefix):]
		err = m.begin(ctx, by, op, j)
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), cannot("restore "+api.Sanitize(in.Name, maxName), err))
	}
	defer j.abandoned.Store(true)
	return m.awaitEnd(ctx, op.ID)
}

// awaitEnd returns an operation that has ended, and its error. Otherwise it returns nil, and why it cannot wait.
func (m *Manager) awaitEnd(ctx context.Context, id string) (*api.VMOperation, error) {
	for {
		switch op, err := m.Operation(ctx, id); {
		case err != nil:
			return nil, cmp.Or(ctx.Err(), err)
		case op.State == api.Done:
			return op, nil
		case hasEnded(op):
			return op, errors.New(op.Error)
		case !sleep.For(ctx, m.config.Pause/2):
			return nil, ctx.Err()
		}
	}
}

func (m *Manager) planRestore(ctx context.Context, in *Restoration) (*api.VMOperation, *job, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c, err := m.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	c.undoable = true
	r := &restoration{in: in}
	r.creation = &creation{job: newJob(c), request: &api.VMRequest{Name: in.Name}, server: object{}}
	r.detail, r.timeout = "restored from backup "+in.Backup.ID, importTimeout
	op := &api.VMOperation{Name: in.Name}
	if in.Replaced != nil {
		return op, r.job, r.planReplacement(ctx, op)
	}
	return op, r.job, r.planCreation(ctx, op)
}

// planReplacement adds the only step of an operation whose record keeps other operations from starting the VM.
func (r *restoration) planReplacement(ctx context.Context, op *api.VMOperation) error {
	op.Action = ActionRestoreDisks
	r.add("restoring the disks", func(ctx context.Context) error { return r.copy(ctx, r.in.Overwrite) })
	if r.in.Replaced.Kind == KindVolume {
		if op.Name = KindVolume + "/" + r.in.Replaced.ID; !r.in.Replaced.Idle {
			return conflict("detach it first", "it is attached to a VM")
		}
		return nil
	}
	s, err := r.cloud.server(ctx, r.in.Replaced.ID)
	if op.VM = r.in.Replaced.ID; err != nil {
		return err
	}
	// A suspended VM has no disk open either, but its memory would not match the new ones.
	if s.Task != "" || s.State != "stopped" {
		return conflict("run roost vm stop "+s.name()+" first", "it is %s", cmp.Or(s.Task, s.state()))
	}
	return r.checkFirmware()
}

func (r *restoration) planCreation(ctx context.Context, op *api.VMOperation) (err error) {
	in := r.in
	if err := api.ValidateVMName(in.Name); err != nil {
		return err
	}
	if len(in.Backup.Disks) == 0 {
		return api.NotFound.Errorf("the backup has no disk")
	}
	if r.saved, err = parseSaved(in.Definition, in.Files); err != nil {
		return err
	}
	if r.saved.OtherProject {
		in.Note("the original belonged to another project, and " + in.Name + " is in the project admin")
	}
	switch {
	case in.Backup.Kind == KindImage:
		op.Action = ActionRestoreImage
		return r.planImage(ctx)
	case in.Backup.Kind == KindVM && in.Disk == "":
		op.Action = ActionCreate
		return r.planServer(ctx)
	}
	op.Action = ActionRestoreVolume
	return r.planVolume(ctx)
}

// copy runs a function of the request until the operation is canceled.
func (r *restoration) copy(ctx context.Context, do func(context.Context) error) error {
	ctx, stop := r.untilCanceled(ctx)
	defer stop()
	if err := do(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), r.canceled(ctx), err)
	}
	return nil
}
