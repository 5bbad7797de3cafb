package vmimage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	maxImports  = 16        // in progress
	keepOutcome = time.Hour // of an import that has ended
	// MaxPart is the largest part of a file that one request may send.
	MaxPart = 16 << 20
)

// job is an import.
type job struct {
	id   string
	by   store.Actor
	size int64 // of the file that the client sends; 0: the site downloads it

	aborted chan struct{} // closed to cancel it
	working sync.Mutex    // held while its file is written or read; guards source
	source  Source

	status  api.VMImage
	changed time.Time
}

func newJob(by store.Actor, r *api.VMImageRequest) *job {
	s := Source{Name: r.Name, Location: r.Source, SHA256: strings.ToLower(r.SHA256), SHA512: strings.ToLower(r.SHA512)}
	id := "import-" + s.key()
	if r.UEFI {
		id, s.Properties = id+"-uefi", map[string]string{firmwareProperty: "uefi", "hw_machine_type": "q35"}
	}
	return &job{id: id, by: by, size: r.Size, source: s, aborted: make(chan struct{}), changed: time.Now(),
		status: api.VMImage{ID: id, Name: r.Name, State: api.VMImageDownloading, UEFI: r.UEFI, Source: redact(r.Source),
			Created: time.Now().UTC().Truncate(time.Second)}}
}

// matches reports whether an image is what a new job would create.
func (j *job) matches(i api.VMImage) bool {
	s := j.source
	sameFile := (s.SHA256 == "" || s.SHA256 == i.SHA256) && (s.SHA512 == "" || s.SHA512 == i.SHA512)
	return i.UEFI == j.status.UEFI && sameFile && (s.SHA256+s.SHA512 != "" || i.Source == j.status.Source)
}

func (m *Manager) job(id string) *job {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.jobs[id]
}

func (m *Manager) status(j *job) *api.VMImage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return new(j.status)
}

func (m *Manager) update(j *job, change func(*api.VMImage)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&j.status)
	j.changed = time.Now()
}

// begin registers a job, and starts it unless the client has yet to send the file.
func (m *Manager) begin(ctx context.Context, j *job) error {
	if n := len(slices.DeleteFunc(m.imports(), func(i api.VMImage) bool { return i.Error != "" })); n >= maxImports {
		return api.Busy.Errorf("%d imports are in progress; wait, or cancel one with roost vm image remove", n)
	}
	if j.size > 0 {
		j.status.State, j.status.Done, j.status.Total = api.VMImageReceiving, m.config.Importer.staged(j.source), j.size
		if err := m.config.Importer.CheckSpace(j.size - j.status.Done); err != nil {
			return err
		}
	}
	if err := m.config.Audit(ctx, j.by, "add vm image", j.status.Name, "ok", j.status.Source); err != nil {
		return err
	}
	complete := j.status.Done >= j.size
	m.mu.Lock()
	m.jobs[j.id] = j
	m.mu.Unlock()
	if complete {
		return m.start(j)
	}
	return nil
}

// start passes a job to Run.
func (m *Manager) start(j *job) error {
	if j.size > 0 {
		m.update(j, func(i *api.VMImage) { i.State, i.Done, i.Total = api.VMImageStoring, 0, 0 })
	}
	select {
	case m.started <- j:
		return nil
	case <-time.After(10 * time.Second):
		m.expire(func(i api.VMImage, _ time.Duration) bool { return i.ID == j.id })
		return api.Busy.Errorf("this controller is not active; try again")
	}
}

// abort cancels a job, waits for it, and deletes its file. The caller holds m.changing.
func (m *Manager) abort(j *job) {
	if m.status(j).ErrorCode == api.CodeCanceled {
		return
	}
	close(j.aborted)
	j.working.Lock()
	defer j.working.Unlock()
	m.config.Importer.discard(j.source)
	m.update(j, func(i *api.VMImage) {
		i.State = api.VMImageFailed
		i.Done = 0
		i.Total = 0
		i.Error = "its import was canceled" // only a client that waits for it sees this
		i.ErrorCode = api.CodeCanceled
	})
}

// Write appends a part to the file of an import. The offset must be the number of bytes that the import has. The last
// part starts the conversion.
func (m *Manager) Write(id string, offset int64, part io.Reader) (*api.VMImage, error) {
	j := m.job(id)
	if j == nil {
		return nil, api.NotFound.Errorf("cannot find import %.80q; add the image again", id)
	}
	// The part is read first, so that a client that stalls holds no lock.
	data, err := io.ReadAll(io.LimitReader(part, MaxPart+1))
	if err != nil || len(data) > MaxPart {
		return nil, api.Invalid.Errorf("cannot read the part: it is truncated or larger than %d bytes", MaxPart)
	}
	if m.status(j).State == api.VMImageReceiving { // otherwise the lock may be held for hours
		j.working.Lock()
		defer j.working.Unlock()
	}
	switch i := m.status(j); {
	case i.ErrorCode == api.CodeCanceled: // after an error, the client would start it again
		return i, nil
	case i.State != api.VMImageReceiving:
		return nil, api.Conflict.Errorf("cannot write to image %s: it does not wait for data", i.Name)
	case offset != i.Done || int64(len(data)) > j.size-offset:
		return nil, api.Conflict.Errorf("cannot write %d bytes at offset %d of image %s: it has %d of %d bytes",
			len(data), offset, i.Name, i.Done, j.size)
	}
	err = m.config.Importer.stage(j.source, bytes.NewReader(data), j.size, func(done int64) {
		m.update(j, func(i *api.VMImage) { i.Done = done })
	})
	if err != nil {
		m.fail(j, err)
	} else if offset+int64(len(data)) == j.size {
		err = m.start(j)
	}
	if err != nil {
		return nil, explain("add image "+m.status(j).Name, err)
	}
	return m.status(j), nil
}

// fail records the failure of a job. The caller holds j.working.
func (m *Manager) fail(j *job, err error) {
	m.config.Importer.finish(j.source, err)
	kept := m.config.Importer.staged(j.source)
	m.update(j, func(i *api.VMImage) {
		i.State, i.Done, i.Total, i.Error = api.VMImageFailed, kept, 0, api.Sanitize(err.Error(), 1000)
		i.ErrorCode = ""
	})
}

// Run runs the imports while this controller is active. Their files remain, so that a client can resume them.
func (m *Manager) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer m.expire(func(api.VMImage, time.Duration) bool { return true })
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case j := <-m.started:
			running.Go(func() { m.run(ctx, j) })
		}
	}
}

// Prune forgets old imports and deletes expired files until ctx ends. It runs on standby controllers too.
func (m *Manager) Prune(ctx context.Context) error {
	for ok := true; ok; ok = sleep.For(ctx, 10*time.Minute) {
		m.expire(func(i api.VMImage, idle time.Duration) bool {
			return !isRunning(i) && idle > keepOutcome && (i.Done == 0 || idle > keepFor)
		})
		if !slices.ContainsFunc(m.imports(), isRunning) {
			m.config.Importer.prune(func(_ string, age time.Duration) bool { return age > keepFor+keepOutcome })
		}
	}
	return nil
}

// expire forgets the jobs for which old returns true.
func (m *Manager) expire(old func(i api.VMImage, idle time.Duration) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.jobs, func(_ string, j *job) bool { return old(j.status, time.Since(j.changed)) })
}

func (m *Manager) run(ctx context.Context, j *job) {
	j.working.Lock()
	defer j.working.Unlock()
	if m.status(j).ErrorCode == api.CodeCanceled {
		return
	}
	within, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-j.aborted:
			cancel()
		case <-within.Done():
		}
	}()
	image, err := m.produce(within, j)
	if within.Err() != nil && err != nil {
		return
	}
	result, detail := "failed", fmt.Sprint(err)
	if err == nil {
		result, detail = "ok", fmt.Sprintf("%s from a file with SHA-256 %s", image.ID, image.SHA256)
	}
	if err := m.config.Audit(ctx, j.by, "import vm image", j.source.Name, result, detail); err != nil {
		m.config.Log.Error("cannot audit", "error", err)
	}
	if err != nil {
		m.fail(j, err)
		return
	}
	m.config.Importer.finish(j.source, nil)
	m.update(j, func(i *api.VMImage) { *i = *image })
}

// produce downloads the file of a job if necessary, and creates its image.
func (m *Manager) produce(ctx context.Context, j *job) (_ *api.VMImage, err error) {
	im, name := m.config.Importer, j.source.Location
	report := func(state string, done, total int64) {
		m.update(j, func(i *api.VMImage) { i.State, i.Done, i.Total = state, done, total })
	}
	if p, ok := catalog()[name]; ok && j.size == 0 {
		if j.source, err = im.resolve(ctx, j.source, p); err != nil {
			return nil, err
		}
		j.source.Properties = maps.Collect(maps.All(j.source.Properties))
		j.source.Properties[sourceProperty] = name
	}
	if j.size == 0 {
		if err := im.download(ctx, j.source, report); err != nil {
			return nil, err
		}
	}
	cloud, err := m.connect(ctx)
	if err != nil {
		return nil, err
	}
	return im.store(ctx, cloud, j.source, report)
}
