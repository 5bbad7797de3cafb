package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const maxRestores = 20 // records

// restores has the recent restores. Their IDs sort by time.
func restores() store.Table[api.BackupJob] { return store.PerHost[api.BackupJob](restoreKind) }

// requestEpoch is the site's epoch at the last request for a restore.
type requestEpoch struct {
	Epoch int64 `json:"epoch"`
}

func requestEpochs() store.Table[requestEpoch] {
	return store.PerHost[requestEpoch]("data-restore-epoch")
}

// dropOutdated ends the restores in a store that is from a backup. They may have ended long ago, and would replace
// newer data.
func dropOutdated(tx *store.Tx, epoch int64) {
	if last := requestEpochs().Get(tx, restoreKind); last == nil || !store.RestoredBetween(last.Epoch, epoch) {
		return
	}
	for _, job := range restores().List(tx) {
		if job.State == api.Running {
			finish(tx, nil, job, ActionRestore, errors.New("the site was restored from a backup meanwhile"))
			restores().PutAs(tx, job.ID, job)
		}
	}
}

// Restores returns the recent restores.
func (m *Manager) Restores(ctx context.Context) (*api.DataRestores, error) {
	out := &api.DataRestores{Items: []api.BackupJob{}}
	return out, m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, job := range restores().Scan(tx) {
			out.Items = append(out.Items, *job)
		}
		return nil
	})
}

func checkRestore(in *api.DataRestoreRequest) error {
	switch {
	case in.All && *in != api.DataRestoreRequest{All: true, From: in.From}:
		return errors.New("a restore of all items takes no backup, name or other option")
	case !in.All && (in.Backup == "" || in.Name == "" && !in.Replace):
		return errors.New("want a backup, and a name for the new item or replace")
	case in.Replace && (in.Disk != "" || in.NoNetwork):
		return errors.New("a replacement includes all disks, and changes no NIC")
	case len(in.Name) > 320 || len(in.Disk) > 80 || strings.ContainsFunc(in.Name+in.Disk, unicode.IsControl):
		return errors.New("the name is too long, or has a control character")
	case in.From != nil && in.From.Password == "":
		return errors.New("the other repository needs its password")
	case in.From != nil:
		return in.From.Target.ValidateSource()
	}
	return nil
}

// Restore starts a restore. It follows the earlier ones, and interrupts a backup, which continues afterwards.
func (m *Manager) Restore(ctx context.Context, by store.Actor, in *api.DataRestoreRequest) (*api.BackupJob, error) {
	if err := checkRestore(in); err != nil {
		return nil, api.Invalid.Errorf("cannot restore data: %v", err)
	}
	all, err := m.list(ctx, in.From)
	if err != nil {
		return nil, err
	}
	request, detail := *in, "all that is lost"
	job := &api.BackupJob{By: by.Name, State: api.Running, Step: "waiting", Restore: &request}
	if !in.All {
		b, err := all.Find(in.Backup)
		if err != nil {
			return nil, err
		}
		if _, ok := sourceOf(b.Kind); !ok {
			return nil, api.Conflict.Errorf("cannot restore %s in a running site; use roost backup export", itemOf(b))
		}
		if (in.Disk != "" || in.NoNetwork) && b.Kind != spec.DataVM {
			return nil, api.Invalid.Errorf("cannot restore %s: only a VM has disks and networks to choose", itemOf(b))
		}
		job.Backup, request.Backup = b.ID, itemOf(b).String()
		detail = fmt.Sprintf("backup %s of %s as %s", b.ID, itemOf(b), cmp.Or(in.Name, b.Name))
		if in.Replace {
			detail += ", in its place"
		}
	}
	if in.From != nil {
		request.From = &api.DataRepository{Target: *in.From.Target.WithoutPassword()}
		detail += ", from " + in.From.Target.String()
	}
	epoch, err := m.config.Store.Epoch(ctx)
	if err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		requestEpochs().PutAs(tx, restoreKind, &requestEpoch{epoch})
		if earlier := restores().List(tx); len(earlier) >= maxRestores {
			if earlier[0].State == api.Running {
				return api.Busy.Errorf("cannot restore data: %d restores are waiting", len(earlier))
			}
			restores().Delete(tx, earlier[0].ID)
		}
		job.ID, job.Started = tx.NextID(), tx.Now()
		if in.From != nil {
			m.foreign.Store(job.ID, in.From)
		}
		restores().PutAs(tx, job.ID, job)
		tx.Audit(by, ActionRestore, "site", detail)
		return nil
	})
	return job, err
}

// foreignRepository returns the repository of a restore that does not use the site's own, or nil.
func (r *run) foreignRepository() (*api.DataRepository, error) {
	if r.job.Restore == nil || r.job.Restore.From == nil {
		return nil, nil
	}
	if from, ok := r.foreign.LoadAndDelete(r.job.ID); ok {
		return from.(*api.DataRepository), nil
	}
	return nil, errors.New("it was interrupted, and the site does not store the credentials of the target; repeat it")
}

func (r *run) restore(ctx context.Context) error {
	in := r.job.Restore
	if in.All {
		return r.restoreLost(ctx)
	}
	b, err := r.backups.Find(r.job.Backup)
	if err != nil {
		return err
	}
	s, _ := sourceOf(b.Kind) // the request has checked it
	name := strings.TrimPrefix(in.Name, b.Kind+"/")
	return r.attempt(ctx, "restoring", itemOf(b).String(), func() error {
		if !in.Replace {
			return s.create(r, ctx, b, name)
		}
		items, err := s.list(r, ctx)
		if err != nil {
			return err
		}
		i, err := toReplace(items, b, name)
		if errors.Is(err, errNothingToReplace) && s.listsData {
			return s.create(r, ctx, b, cmp.Or(name, b.Name))
		} else if err != nil {
			return err
		}
		return i.replace(ctx, b)
	})
}

var errNothingToReplace = errors.New("without --replace, a restore creates an item with a name")

// toReplace returns the item with a name or ID. Without one, it returns that of the backup, or else its namesake.
func toReplace(items []*item, b *api.DataBackup, name string) (*item, error) {
	isImage := func(kind string) bool { return kind == spec.DataService || kind == spec.DataRBD }
	items = slices.DeleteFunc(items, func(i *item) bool {
		return i.replace == nil || i.kind != b.Kind && !(isImage(i.kind) && isImage(b.Kind))
	})
	if i := slices.IndexFunc(items, func(i *item) bool { return i.id == cmp.Or(name, b.Item) }); i >= 0 {
		return items[i], nil
	}
	if name = cmp.Or(name, b.Name); b.Kind == spec.DataClaim && !strings.Contains(name, "/") {
		name = path.Join(path.Dir(b.Name), name)
	}
	switch items = slices.DeleteFunc(items, func(i *item) bool { return i.name != name || name == "" }); len(items) {
	case 0:
		return nil, fmt.Errorf("the site has no %s/%s; %w", b.Kind, name, errNothingToReplace)
	case 1:
		return items[0], nil
	}
	return nil, fmt.Errorf("several items have the name %s; give the ID of one, such as %s", name, items[0].id)
}

// restoreLost restores each item whose data is missing from its newest backup.
func (r *run) restoreLost(ctx context.Context) error {
	items, complete, err := r.listItems(ctx)
	if err != nil {
		return err
	}
	absent, byKey := r.lastSaved(), map[string]*api.DataBackup{}
	for _, b := range r.newest() {
		byKey[itemOf(b).key()] = b
	}
	for _, i := range items {
		absent = slices.DeleteFunc(absent, func(b *api.DataBackup) bool { return itemOf(b).key() == i.key() })
	}
	for _, b := range absent {
		switch s, known := sourceOf(b.Kind); {
		case err != nil || !known || r.excludes(itemOf(b)):
		case s.listsData:
			err = r.attempt(ctx, "restoring", itemOf(b).String(), func() error { return s.create(r, ctx, b, b.Name) })
		case complete:
			err = r.note(ctx, fmt.Sprintf("%s does not have %s; restore it under a name", s.name, itemOf(b)))
		}
	}
	for _, i := range items {
		if err == nil && i.restoreLost != nil {
			err = i.restoreLost(ctx)
		} else if err == nil && i.isLost != nil {
			err = r.restoreIfLost(ctx, i, byKey[i.key()])
		}
	}
	return err
}

func (r *run) restoreIfLost(ctx context.Context, i *item, b *api.DataBackup) error {
	switch lost, err := i.isLost(ctx); {
	case err != nil:
		return r.attempt(ctx, "checking", i.String(), func() error { return err })
	case !lost:
		return nil
	case b == nil:
		return r.note(ctx, i.String()+" is lost, and has no backup")
	}
	return r.attempt(ctx, "restoring", i.String(), func() error { return i.replace(ctx, b) })
}

// lastSaved returns the newest backups of the items that were not deleted before the last run.
func (r *run) lastSaved() []*api.DataBackup {
	all := r.newest()
	var keys []string
	i := slices.IndexFunc(all, func(b *api.DataBackup) bool { return b.Kind == spec.DataSite })
	if i < 0 || r.readJSON(all[i], itemsFile, &keys) != nil || keys == nil {
		return all // it is better to restore too much
	}
	last := all[i].Time
	return slices.DeleteFunc(all, func(b *api.DataBackup) bool {
		return b.Time.Before(last) && !slices.Contains(keys, itemOf(b).key())
	})
}
