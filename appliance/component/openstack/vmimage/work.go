package vmimage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
	"roost/images/sleep"
)

// publishInterval is the least time between two writes of an import's progress to the store.
const publishInterval = 2 * time.Second

var errAbandoned = errors.New("the client has not sent the rest of the file")

// work returns the work of a job's operation. Each of its steps can be canceled, because glance's record of an
// incomplete image is deleted.
func (m *Manager) work(j *job) operation.Work {
	return func(ctx context.Context, op *operation.Handle) error {
		defer j.end()
		if m.job(j.id) != j { // it was requested just before this controller stopped being active
			return operation.ErrInterrupted
		}
		publishing, stop := context.WithCancel(ctx)
		var publisher sync.WaitGroup
		defer publisher.Wait()
		defer stop()
		publisher.Go(func() { m.publish(publishing, op, j) })

		image, err := m.produce(ctx, j)
		switch {
		case err == nil:
			m.succeed(op, j, image)
		case op.Err() != nil:
			m.discard(j)
		case ctx.Err() == nil && m.status(j).State != api.VMImageFailed: // Write records its own failure
			m.fail(j, err)
		}
		return err
	}
}

func (m *Manager) succeed(op *operation.Handle, j *job, image *api.VMImage) {
	m.config.Importer.finish(j.source, nil)
	m.update(j, func(i *api.VMImage) { *i = *image })
	op.AtEnd(func(tx *store.Tx) {
		detail := fmt.Sprintf("%s from a file with SHA-256 %s", image.ID, image.SHA256)
		tx.Audit(j.by, actionImport, subject(j.source.Name), detail)
	})
}

// publish copies the state and the progress of a job to its operation until ctx ends. The next change of the job
// corrects a write that has failed.
func (m *Manager) publish(ctx context.Context, op *operation.Handle, j *job) {
	step := ""
	for {
		select {
		case <-j.progressed:
		case <-ctx.Done():
			return
		}
		status := m.status(j)
		if status.State != api.VMImageReceiving && !isRunning(*status) {
			return
		}
		if status.State != step && op.CancelableStep(ctx, status.State) == nil {
			step = status.State
		}
		if status.Total > 0 {
			_ = op.Progress(ctx, int(100*status.Done/status.Total))
		}
		sleep.For(ctx, publishInterval)
	}
}

// produce waits for the file of a job or downloads it, and creates its image.
func (m *Manager) produce(ctx context.Context, j *job) (*api.VMImage, error) {
	report := func(state string, done, total int64) { m.setProgress(j, state, done, total) }
	var err error
	if j.size > 0 {
		err = j.awaitUpload(ctx)
	} else {
		err = m.download(ctx, j, report)
	}
	if err != nil {
		return nil, err
	}
	g, err := m.connect(ctx)
	if err != nil {
		return nil, err
	}
	return m.config.Importer.store(ctx, g, j.source, report)
}

func (j *job) awaitUpload(ctx context.Context) error {
	select {
	case err := <-j.received:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// download stages the file of a job, after resolving a name of the catalog.
func (m *Manager) download(ctx context.Context, j *job, report progress) (err error) {
	name := j.source.Location
	if p, ok := catalog()[name]; ok {
		j.source, err = m.config.Importer.resolve(ctx, j.source, p)
		if err != nil {
			return err
		}
		j.source.Properties = maps.Collect(maps.All(j.source.Properties))
		j.source.Properties[sourceProperty] = name
	}
	return m.config.Importer.download(ctx, j.source, report)
}
