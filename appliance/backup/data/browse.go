package data

import (
	"context"
	"errors"
	"io"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/store"
)

// browserIdle is the time for which the worker of a request for files or chunks waits for the next one.
const browserIdle = time.Minute

// browser is a worker that serves many short requests, because it takes seconds to open a repository.
type browser struct {
	mu      sync.Mutex
	config  worker.Config
	process Worker // may be nil
	cancel  context.CancelFunc
	idle    *time.Timer
}

// close ends the worker. The caller holds the mutex.
func (b *browser) close() {
	if b.process != nil {
		b.idle.Stop()
		b.cancel()
		b.process.Close()
		b.process = nil
	}
}

// browse sends a request to the browser. The worker outlasts ctx, so the request has a timeout of its own.
func (m *Manager) browse(ctx context.Context, asOf time.Time, request worker.Request) (*worker.Response, error) {
	config, err := m.workerConfig(ctx, origin{asOf: asOf.UTC()}, false)
	if err != nil {
		return nil, err
	}
	b := &m.browser
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := ctx.Err(); err != nil { // it has waited for other requests
		return nil, err
	}
	if b.process == nil || !reflect.DeepEqual(config, b.config) {
		if err := m.restartBrowser(context.WithoutCancel(ctx), config); err != nil {
			return nil, api.Conflict.Wrap(err)
		}
	}
	b.idle.Stop()
	timeout := time.AfterFunc(timeoutOf(asOf), b.cancel)
	response, err := b.process.Call(request)
	b.idle.Reset(browserIdle)
	if inTime := timeout.Stop(); !inTime || err != nil && !response.Missing {
		b.close()
	}
	return response, asProblem(response, err)
}

// restartBrowser replaces the browser's worker. The caller holds its mutex.
func (m *Manager) restartBrowser(ctx context.Context, config worker.Config) error {
	b := &m.browser
	b.close()
	ctx, cancel := context.WithCancel(ctx)
	process, err := m.config.Start(ctx, config, false)
	if err != nil {
		cancel()
		return err
	}
	b.config = config
	b.process = process
	b.cancel = cancel
	b.idle = time.AfterFunc(browserIdle, m.closeBrowser)
	return nil
}

func (m *Manager) closeBrowser() {
	m.browser.mu.Lock()
	defer m.browser.mu.Unlock()
	m.browser.close()
}

// asProblem returns the error of a worker as one of the API.
func asProblem(response *worker.Response, err error) error {
	switch {
	case err == nil:
		return nil
	case response.Missing:
		return api.NotFound.Wrap(err)
	}
	return api.Conflict.Wrap(err)
}

// auditPath records an access to files of a backup. After an error, they must not be sent.
func (m *Manager) auditPath(ctx context.Context, by store.Actor, action string, at api.BackupPath) error {
	const maxPath = 4096
	if len(at.Path) > maxPath {
		return api.Invalid.Errorf("cannot %s: the path has more than %d bytes", action, maxPath)
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		tx.AuditAccess(by, action, "backups/"+api.Sanitize(at.Backup, 64), api.Sanitize(at.Path, maxError))
		return nil
	})
	return err
}

// Files returns a page of a directory in a backup that has a tree.
func (m *Manager) Files(
	ctx context.Context, by store.Actor, at api.BackupPath, after string, limit int,
) (*api.BackupFiles, error) {
	if err := m.auditPath(ctx, by, ActionBrowse, at); err != nil {
		return nil, err
	}
	path := &worker.Path{Backup: at.Backup, Path: at.Path, After: after, Limit: limit}
	response, err := m.browse(ctx, at.AsOf, worker.Request{Browse: path})
	if err != nil {
		return nil, err
	}
	return &response.Files, nil
}

// Chunk returns a chunk of a disk in a backup, or nothing if it is all zeros.
func (m *Manager) Chunk(ctx context.Context, asOf time.Time, chunk worker.Chunk) ([]byte, error) {
	response, err := m.browse(ctx, asOf, worker.Request{Chunk: &chunk})
	if err != nil {
		return nil, err
	}
	return response.Data, nil
}

// Fetch writes a file or a directory of a tree as a tar archive, or if raw is set, the content of a file.
func (m *Manager) Fetch(ctx context.Context, by store.Actor, at api.BackupPath, raw bool, to io.Writer) error {
	select {
	case m.downloads <- struct{}{}:
		defer func() { <-m.downloads }()
	default:
		return api.Busy.Errorf("cannot fetch files: %d other downloads are in progress", cap(m.downloads))
	}
	if err := m.auditPath(ctx, by, ActionFetch, at); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, err := m.start(ctx, origin{asOf: at.AsOf}, false)
	if errors.As(err, new(*api.Problem)) {
		return err
	} else if err != nil {
		return api.Conflict.Wrap(err)
	}
	defer w.Close()
	path := &worker.Path{Backup: at.Backup, Path: at.Path, Raw: raw}
	return asProblem(w.Call(worker.Request{Fetch: path, To: sequentialWriter{to, cancel}}))
}

// sequentialWriter receives ascending writes without gaps. After a failure, it ends their source.
type sequentialWriter struct {
	to     io.Writer
	cancel context.CancelFunc
}

func (w sequentialWriter) WriteAt(p []byte, _ int64) (int, error) {
	n, err := w.to.Write(p)
	if err != nil {
		w.cancel()
	}
	return n, err
}
