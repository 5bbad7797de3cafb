package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkRestore checks the fields of a request against each other.
func checkRestore(in *api.DataRestoreRequest) error {
	switch {
	case in.All && *in != api.DataRestoreRequest{All: true, From: in.From, AsOf: in.AsOf, DryRun: in.DryRun}:
		return errors.New("a restore of all items takes no backup, name or other option")
	case !in.All && (in.Backup == "" || in.Name == "" && !in.Replace):
		return errors.New("want a backup, and a name for the new item or replace")
	case in.Replace && (in.Disk != "" || in.NoNetwork):
		return errors.New("a replacement includes all disks, and changes no NIC")
	case in.Hardware != api.VMHardware{} && (in.Replace || in.Disk != ""):
		return errors.New("only a new VM can get other hardware")
	case in.Hardware.Validate() != nil:
		return in.Hardware.Validate()
	case len(in.Name) > 320 || len(in.Disk) > 80 || strings.ContainsFunc(in.Name+in.Disk, unicode.IsControl):
		return errors.New("the name is too long, or has a control character")
	case in.From != nil && in.From.Password == "":
		return errors.New("the other repository needs its password")
	case in.From != nil:
		return in.From.Target.ValidateSource()
	}
	return nil
}

// precheck refuses at once what the job would refuse, as far as that is known without moving data. Its notes list what
// the job would erase besides the original. The job checks again, because it may start much later.
func (m *Manager) precheck(ctx context.Context, in *api.DataRestoreRequest, b *api.DataBackup) ([]string, error) {
	refuse := func(kind api.Kind, err error) error { return kind.Errorf("cannot restore %s: %v", itemOf(b), err) }
	if _, ok := sourceOf(b.Kind); !ok {
		return nil, api.Conflict.Errorf("cannot restore %s in a running site; use roost backup export", itemOf(b))
	}
	name := strings.TrimPrefix(in.Name, b.Kind+"/")
	if err := checkOptions(in, b, name); err != nil {
		return nil, refuse(api.Invalid, err)
	}
	if in.Disk != "" && !m.hasCeph(ctx) {
		return nil, refuse(api.Conflict, errors.New("a site without Ceph has no volumes; restore the entire VM, or "+
			"use roost backup export"))
	}
	items, known := m.presentItems(ctx, b.Kind)
	switch {
	case !known && in.DryRun: // otherwise the job is as quick to refuse it
		return m.precheckName(ctx, in, b, name)
	case !known:
		return nil, nil
	case !in.Replace && in.Disk == "" && isNameUsed(items, b.Kind, qualify(b, name)):
		return nil, refuse(api.Conflict, fmt.Errorf("%s/%s exists; choose another name", b.Kind, qualify(b, name)))
	case !in.Replace:
		return nil, nil
	}
	replaced, err := toReplace(items, b, name)
	if err != nil {
		return nil, refuse(api.Conflict, err)
	}
	if in.DryRun && replaced.usedOn != "" { // the job asks Ceph, which knows sooner that a pod has ended
		return nil, refuse(api.Conflict, fmt.Errorf("it is in use on %s; stop its pods first", replaced.usedOn))
	}
	if replaced.id != b.Item {
		return []string{erasureNote(replaced)}, nil
	}
	return nil, nil
}

func erasureNote(replaced *item) string {
	return replaced.String() + " is another item than that of the backup; its data will be erased"
}

// checkOptions checks a request against its backup.
func checkOptions(in *api.DataRestoreRequest, b *api.DataBackup, name string) error {
	var disks []string
	for _, d := range b.Disks {
		disks = append(disks, d.Name)
	}
	switch {
	case (in.Disk != "" || in.NoNetwork || in.Hardware != api.VMHardware{}) && b.Kind != spec.DataVM:
		return errors.New("only a VM has disks, networks and hardware to choose")
	case in.Disk != "" && !slices.Contains(disks, in.Disk):
		return fmt.Errorf("the backup has no disk %q, only %s", in.Disk, strings.Join(disks, ", "))
	case !in.Replace && slices.Contains([]string{spec.DataVM, spec.DataVolume, spec.DataImage}, b.Kind):
		return api.ValidateVMName(name)
	}
	return nil
}

// isNameUsed reports whether an item has a name that must be unique.
func isNameUsed(items []*item, kind, name string) bool {
	return (kind == spec.DataVM || kind == spec.DataClaim) &&
		slices.ContainsFunc(items, func(i *item) bool { return i.kind == kind && i.name == name && !i.otherProject })
}

func (m *Manager) hasCeph(ctx context.Context) (has bool) {
	_ = m.config.Store.View(ctx, func(tx *store.Tx) error { // after an error, the request fails anyway
		site := m.config.Site(tx)
		has = site != nil && site.Config.Ceph != nil
		return nil
	})
	return has
}
