package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const maxRestores = 20 // limit of the restores that wait, and of those that are kept

// restores has the recent restores. Their IDs sort by time.
func restores() store.Table[api.BackupJob] { return store.DataRestores() }

// requestEpoch is the site's epoch at the last request for a restore.
type requestEpoch struct {
	Epoch int64 `json:"epoch"`
}

func requestEpochs() store.Table[requestEpoch] {
	return store.TableOf[requestEpoch]("data-restore-epoch")
}

// dropOutdated ends the restores in a store that is from a backup. They may have ended long ago, and would replace
// newer data.
func (m *Manager) dropOutdated(tx *store.Tx, epoch int64) {
	if last := requestEpochs().Get(tx, restoreKind); last == nil || !store.RestoredBetween(last.Epoch, epoch) {
		return
	}
	for _, job := range restores().List(tx) {
		if job.State == api.Running {
			m.runners[ActionRestore].End(tx, job.ID, errors.New("the site was restored from a backup meanwhile"))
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

// Restore starts a restore. It follows the earlier ones, and interrupts a backup, which continues afterwards.
func (m *Manager) Restore(ctx context.Context, by store.Actor, in *api.DataRestoreRequest) (*api.BackupJob, error) {
	if err := checkRestore(in); err != nil {
		return nil, api.Invalid.Errorf("cannot restore data: %v", err)
	}
	all, err := m.list(ctx, origin{in.From, in.AsOf})
	if err != nil {
		return nil, err
	}
	request := *in
	detail := "all that is lost"
	job := &api.BackupJob{By: by.Name, State: api.Running, Step: "waiting", Restore: &request}
	if !in.All {
		b, err := all.Find(in.Backup)
		if err != nil {
			return nil, err
		}
		job.Notes, err = m.precheck(ctx, in, b)
		if err != nil {
			return nil, err
		}
		job.Backup = b.ID
		request.Backup = itemOf(b).String()
		detail = fmt.Sprintf("backup %s of %s as %s", b.ID, itemOf(b), cmp.Or(in.Name, b.Name))
		if in.Replace {
			detail += ", in its place"
		}
	}
	if !in.AsOf.IsZero() {
		detail += ", as of " + in.AsOf.UTC().Format(time.RFC3339)
	}
	if in.From != nil {
		request.From = &api.DataRepository{Target: *in.From.Target.WithoutPassword()}
		detail += ", from " + in.From.Target.String()
	}
	if in.DryRun {
		job.State = api.Done
		job.Step = ""
		return job, nil
	}
	epoch, err := m.config.Store.Epoch(ctx)
	if err != nil {
		return nil, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		requestEpochs().PutAs(tx, restoreKind, &requestEpoch{epoch})
		runner := m.runners[ActionRestore]
		if waiting := len(runner.Running(tx)); waiting >= maxRestores {
			return api.Busy.Errorf("cannot restore data: %d restores are waiting", waiting)
		}
		job.ID = tx.NextID()
		job.Started = tx.Now()
		if in.From != nil {
			m.foreign.Store(job.ID, in.From)
		}
		restores().PutAs(tx, job.ID, job)
		_, err := runner.Begin(tx, by, operation.Request{
			ID: job.ID, Action: ActionRestore, Subject: "site", Detail: detail, Step: job.Step, Cancelable: true,
		})
		return err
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
		return r.restoreAll(ctx)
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
		if name == "" && i.isOther != nil {
			switch other, err := i.isOther(b); {
			case err != nil:
				return err
			case other:
				return nameTakenError(i, b)
			}
		}
		if i.id != b.Item {
			_ = r.note(ctx, "the backup is of another item than "+i.String()) // the end of the job has the same error
		}
		return i.replace(ctx, b)
	})
}

// errNothingToReplace reports that the site does not have the item of a restore in place.
var errNothingToReplace = errors.New("to restore it as a new item, give it a name, and omit --replace")

// toReplace returns the item with a name or ID, or by default that of the backup. It never takes another item for that
// one because of its name.
func toReplace(items []*item, b *api.DataBackup, name string) (*item, error) {
	isImage := func(kind string) bool { return kind == spec.DataService || kind == spec.DataRBD }
	items = slices.DeleteFunc(items, func(i *item) bool {
		return i.replace == nil || i.kind != b.Kind && !(isImage(i.kind) && isImage(b.Kind))
	})
	if i := slices.IndexFunc(items, func(i *item) bool { return i.id == cmp.Or(name, b.Item) }); i >= 0 {
		return items[i], nil
	}
	wanted := qualify(b, cmp.Or(name, b.Name))
	items = slices.DeleteFunc(items, func(i *item) bool { return i.name != wanted || wanted == "" })
	switch {
	case len(items) == 0:
		return nil, fmt.Errorf("the site has no %s/%s; %w", b.Kind, wanted, errNothingToReplace)
	case name == "":
		return nil, nameTakenError(items[0], b)
	case len(items) > 1:
		return nil, fmt.Errorf("several items have the name %s; give the ID of one, such as %s", name, items[0].id)
	}
	return items[0], nil
}

// nameTakenError refuses to replace an item that has taken the name of a backup's item.
func nameTakenError(i *item, b *api.DataBackup) error {
	return fmt.Errorf("the original was deleted, and %s is now another item; restore the backup under a new "+
		"name, or erase that item's data with roost backup restore %.12s %s --replace", i, b.ID, i.name)
}

// qualify adds the namespace of a backup's claim to a name that has none.
func qualify(b *api.DataBackup, name string) string {
	if b.Kind == spec.DataClaim && !strings.Contains(name, "/") {
		return path.Join(path.Dir(b.Name), name)
	}
	return name
}
