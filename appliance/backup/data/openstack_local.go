package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/store"
)

// localSource is a VM with local disks, or an image in a file.
type localSource struct {
	vm.Source
	host  host
	order storeOrder
	found storeResult
}

// localItem sets the functions of its item.
func (r *run) localItem(i *item, listed vm.Source) {
	i.untracked = "it is on a local disk, which is read in full"
	i.save = func(ctx context.Context) error {
		err := r.saveLocal(ctx, listed)
		if err != nil {
			if exists, failure := r.config.Cloud.Describe(ctx, &listed); !exists && failure == nil {
				return nil
			}
		}
		return err
	}
	i.isLost = func(ctx context.Context) (bool, error) {
		s, err := r.findLocal(ctx, listed)
		if errors.Is(err, errDeleted) || api.Conflict.In(err) { // a shelved VM has no disk
			return false, nil
		}
		return s.found.Missing, err
	}
	i.replace = func(ctx context.Context, b *api.DataBackup) error { return r.replaceLocal(ctx, listed, b) }
}

func (r *run) findLocal(ctx context.Context, listed vm.Source) (*localSource, error) {
	s := &localSource{Source: listed}
	if exists, err := r.config.Cloud.Describe(ctx, &s.Source); !exists || err != nil {
		return s, cmp.Or(err, errDeleted)
	}
	return s, r.locate(ctx, s)
}

// locate completes a source that has been described.
func (r *run) locate(ctx context.Context, s *localSource) (err error) {
	s.order = storeOrder{Kind: s.Kind, ID: s.ID}
	if s.Kind == vm.KindVM {
		s.order.ID = s.ID + "/" + s.Domain
		s.order.Size = s.Disks[0].Size
	} else {
		err = r.config.Store.View(ctx, func(tx *store.Tx) error {
			for _, in := range store.Placement(tx).OpenStack {
				s.Host = cmp.Or(s.Host, in.Name)
			}
			return nil
		})
	}
	if err == nil {
		s.host, s.found, err = r.findOnHost(ctx, s.Host, s.order)
	}
	return err
}

func (r *run) saveLocal(ctx context.Context, listed vm.Source) error {
	s, err := r.findLocal(ctx, listed)
	if err != nil || s.found.Missing {
		return cmp.Or(err, errLostOnHost)
	}
	return r.saveFromHost(ctx, s.host, s.order, &worker.Item{
		Kind: s.Kind, ID: s.ID, Name: s.Name, Files: map[string][]byte{definitionFile: s.Definition},
	})
}

// replaceLocal replaces the disks of a stopped VM. A lost VM or image needs no lock: nothing can use it.
func (r *run) replaceLocal(ctx context.Context, listed vm.Source, b *api.DataBackup) error {
	s, err := r.findLocal(ctx, listed)
	switch {
	case err != nil:
		return err
	case s.host.id == "":
		return fmt.Errorf("the site no longer has its host; install one as %s, or restore it under another name", s.Host)
	case s.Kind == vm.KindImage && s.ID != b.Item:
		return errors.New("the backup is of another image, and the content of one cannot change; give a new name " +
			"instead of --replace")
	case s.Kind == vm.KindImage && !s.found.Missing:
		return r.note(ctx, itemOf(b).String()+" has its content, which never changes")
	case s.Kind == vm.KindImage:
		return r.restoreToHost(ctx, s.host, s.order, worker.Transfer{Backup: b.ID})
	case s.order.Size > 0 && b.Disks[0].Size > s.order.Size:
		return fmt.Errorf("its disk has %d MiB in the backup; enlarge it to that first", b.Disks[0].Size>>20)
	}
	from := diskTransfer(b, []string{b.Disks[0].Name})
	for _, d := range b.Disks[1:] {
		if !scratchDisk.MatchString(d.Name) {
			return fmt.Errorf("it has local disks, and %s is a volume in the backup; restore it under another name", d.Name)
		}
		from.Disks = append(from.Disks, d.Name)
	}
	if s.found.Missing {
		if err := r.restoreToHost(ctx, s.host, s.order, from); err != nil {
			return err
		}
		if r.awaitsData(ctx) { // nova-compute starts only after this job, and then resumes the VM
			return nil
		}
		if err := r.config.Cloud.Revive(ctx, s.ID); err != nil {
			return r.reportMissing(ctx, "vm/"+s.Name,
				fmt.Sprintf("it has its disks, but has not started; run roost vm restart --force: %v", err))
		}
		return nil
	}
	in, err := r.restoration(ctx, b, s.Name)
	if err != nil {
		return err
	}
	in.Replaced = &s.Source
	in.Overwrite = func(ctx context.Context) error { return r.restoreToHost(ctx, s.host, s.order, from) }
	return r.restoreInCloud(ctx, in)
}

func (r *run) awaitsData(ctx context.Context) (awaits bool) {
	_ = r.config.Store.View(ctx, func(tx *store.Tx) error { // after an error, the job cannot continue either
		awaits = store.AwaitsData(tx)
		return nil
	})
	return awaits
}

// diskTransfer selects disks of a VM's backup, with its UEFI variables and its TPM state.
func diskTransfer(b *api.DataBackup, disks []string) worker.Transfer {
	files := slices.DeleteFunc(openstack.FirmwareFiles(), func(f string) bool { return !slices.Contains(b.Files, f) })
	return worker.Transfer{Backup: b.ID, Disks: disks, Files: files}
}

// addLocalSteps lets a restore create a VM with local disks.
func (r *run) addLocalSteps(in *vm.Restoration) {
	onHost := func(ctx context.Context, to *vm.Source, do func(*localSource) error) error {
		s := &localSource{Source: *to}
		if err := r.locate(ctx, s); err != nil || s.host.id == "" {
			return cmp.Or(err, errNoHost)
		}
		return do(s)
	}
	in.PowerOff = func(ctx context.Context, to *vm.Source) error {
		return onHost(ctx, to, func(s *localSource) error {
			s.order.Action = actionDiscard
			_, err := r.askStore(ctx, s.host, s.order)
			return err
		})
	}
	in.FillLocal = func(ctx context.Context, to *vm.Source, disks []string) error {
		return onHost(ctx, to, func(s *localSource) error {
			if err := r.restoreToHost(ctx, s.host, s.order, diskTransfer(in.Backup, disks)); err != nil {
				return err
			}
			return r.markFinished(ctx) // a cancellation of a later step removes the VM
		})
	}
}
