package data

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/kubernetes"
	"roost/appliance/spec"
)

const filesName = "cephfs" // frozen: ID of the item with the files that are not of claims

const snapshotsFile = "snapshots.json" // frozen: names of the snapshots that CephFS had, if any

func (r *run) hasFiles() bool { return r.site.Ceph != nil && r.site.Ceph.Files }

func (r *run) callFiles(request worker.Tree) (*worker.Response, error) {
	if !r.hasFiles() {
		return &worker.Response{}, errors.New("the site has no CephFS; set ceph.files, or use roost backup export")
	}
	return r.worker.Call(worker.Request{Files: &request})
}

// replaceFiles replaces or creates a subvolume or the other files, or creates a directory. Like [run.stageAndCommit],
// it switches to the copy in a step that cannot be canceled.
func (r *run) replaceFiles(ctx context.Context, request worker.Tree) (aside string, err error) {
	request.Action = worker.Stage
	if _, err := r.callFiles(request); err != nil {
		return "", err
	}
	if err := r.beginCommit(ctx); err != nil {
		return "", err // the next sweep removes the copy
	}
	request.Action = worker.Commit
	response, err := r.callFiles(request)
	return response.Aside, err
}

func subvolumeOf(c *kubernetes.Claim) (string, error) {
	name := path.Base(c.Handle)
	if strings.HasPrefix(name, ".") {
		return "", errors.New("its volume has no valid name")
	}
	return name, nil
}

// subvolumeStorage is the storage of shared claims.
func (r *run) subvolumeStorage() *claimStorage {
	call := func(c *kubernetes.Claim, request worker.Tree) (*worker.Response, error) {
		name, err := subvolumeOf(c)
		if err != nil {
			return &worker.Response{}, err
		}
		request.Name = name
		return r.callFiles(request)
	}
	return &claimStorage{
		save: func(_ context.Context, c *kubernetes.Claim, to *worker.Item) error {
			to.Consistency = api.ConsistencyCrash
			_, err := call(c, worker.Tree{Action: worker.Save, Item: to})
			return err
		},
		isLost: func(_ context.Context, c *kubernetes.Claim) (bool, error) {
			response, err := call(c, worker.Tree{Action: worker.Check})
			return response.Lost, err
		},
		restore: func(ctx context.Context, c *kubernetes.Claim, b *api.DataBackup) error {
			name, err := subvolumeOf(c)
			if err != nil {
				return err
			}
			_, err = r.replaceFiles(ctx, worker.Tree{Name: name, Backup: b.ID, Quota: c.Size})
			return err
		},
		remove: func(_ context.Context, c *kubernetes.Claim) error {
			_, err := call(c, worker.Tree{Action: worker.Remove})
			return err
		},
	}
}

// newestOf returns the newest backup of an item, or nil.
func (r *run) newestOf(i *item) *api.DataBackup {
	for _, b := range r.newest() {
		if itemOf(b).key() == i.key() {
			return b
		}
	}
	return nil
}

// listFiles returns the one item for the files of CephFS that are not of claims.
func (r *run) listFiles(context.Context) ([]*item, error) {
	if !r.hasFiles() {
		return nil, nil
	}
	i := &item{kind: spec.DataFiles, id: filesName, name: filesName}
	i.save = func(context.Context) error {
		response, err := r.callFiles(worker.Tree{Action: worker.Snapshots})
		if err != nil {
			return err
		}
		to := &worker.Item{Kind: i.kind, ID: i.id, Name: i.name, Consistency: api.ConsistencyCrash}
		if len(response.Snapshots) > 0 {
			text, _ := json.Marshal(response.Snapshots) // strings always encode
			to.Files = map[string][]byte{snapshotsFile: text}
		}
		_, err = r.callFiles(worker.Tree{Action: worker.Save, Item: to})
		return err
	}
	i.isLost = func(context.Context) (bool, error) {
		response, err := r.callFiles(worker.Tree{Action: worker.Check})
		return response.Lost && r.newestOf(i) != nil, err
	}
	i.replace = func(ctx context.Context, b *api.DataBackup) error {
		aside, err := r.replaceFiles(ctx, worker.Tree{Backup: b.ID})
		if aside == "" {
			return err
		}
		return r.note(ctx, "the former files of CephFS are in its directory "+aside+"; delete that later")
	}
	return []*item{i}, nil
}

// createDirectory creates a directory in the root of CephFS.
func (r *run) createDirectory(ctx context.Context, b *api.DataBackup, name string) error {
	name = strings.Trim(name, "/")
	if name == "" {
		return errors.New("want the name of a new directory, or --replace")
	}
	_, err := r.replaceFiles(ctx, worker.Tree{Directory: name, Backup: b.ID})
	return err
}

// sweepFiles removes what earlier jobs have left in CephFS.
func (r *run) sweepFiles() (err error) {
	if r.hasFiles() {
		_, err = r.callFiles(worker.Tree{Action: worker.Clean})
	}
	return err
}
