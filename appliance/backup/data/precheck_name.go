package data

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
)

const (
	nameTimeout = 30 * time.Second // timeout for Ceph, while a request waits

	nameUnchecked = "only the restore itself can check whether the name is free; it overwrites nothing"
)

// verdict is the result of checking the destination of a restore.
type verdict struct {
	refusal error
	notes   []string
}

// precheckName checks the destination of a restore whose item a request cannot list.
func (m *Manager) precheckName(
	ctx context.Context, in *api.DataRestoreRequest, b *api.DataBackup, name string,
) ([]string, error) {
	v, checked := m.askCeph(ctx, in, b, name)
	switch {
	case !checked && !in.Replace:
		return []string{nameUnchecked}, nil
	case v.refusal != nil:
		return nil, api.Conflict.Errorf("cannot restore %s: %v", itemOf(b), v.refusal)
	}
	return v.notes, nil
}

// askCeph checks an image or a directory, and reports whether it could. It cannot check a bucket, because a second
// client of the S3 gateway would replace the key of a running job.
func (m *Manager) askCeph(
	ctx context.Context, in *api.DataRestoreRequest, b *api.DataBackup, name string,
) (verdict, bool) {
	check := (*run).checkImage
	switch {
	case b.Kind == spec.DataFiles && !in.Replace:
		check = (*run).checkDirectory
	case b.Kind != spec.DataRBD && b.Kind != spec.DataService:
		return verdict{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	r := &run{Manager: m}
	if r.loadSite(ctx) != nil || r.site.Ceph == nil {
		return verdict{}, false
	}
	select {
	case m.reading <- struct{}{}:
		defer func() { <-m.reading }()
	case <-ctx.Done():
		return verdict{}, false
	}
	var err error
	r.worker, err = m.start(ctx, origin{in.From, in.AsOf}, true)
	if err != nil {
		return verdict{}, false
	}
	defer r.worker.Close()
	v, err := check(r, in, b, name)
	if err != nil { // the job waits for Ceph
		return verdict{}, false
	}
	return v, true
}

func (r *run) checkDirectory(_ *api.DataRestoreRequest, _ *api.DataBackup, name string) (v verdict, err error) {
	name = strings.Trim(name, "/")
	response, err := r.callFiles(worker.Tree{Action: worker.Exists, Name: name})
	if response.Exists {
		v.refusal = fmt.Errorf("/%s exists already; choose another name", name)
	}
	return v, err
}

func (r *run) checkImage(in *api.DataRestoreRequest, b *api.DataBackup, name string) (v verdict, err error) {
	image, invalid := r.imageOf(cmp.Or(name, b.Name))
	if invalid != nil {
		return verdict{refusal: invalid}, nil
	}
	if !in.Replace {
		response, err := r.worker.Call(worker.Request{Describe: image})
		if response.Image != nil {
			v.refusal = fmt.Errorf("%s exists already; choose another name, or use --replace", image)
		}
		return v, err
	}
	switch other, err := r.isOtherImage(b, image); {
	case err != nil || !other:
		return v, err
	case name == "":
		v.refusal = nameTakenError(r.imageItem(image), b)
	default:
		v.notes = []string{erasureNote(r.imageItem(image))}
	}
	return v, nil
}
