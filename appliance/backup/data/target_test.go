package data

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/backup/worker/serve"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// realTarget is a repository in a directory, which the real backupd serves in this process.
type realTarget struct {
	api.DataRepository
	root []byte
}

func newRealTarget(t *testing.T) *realTarget {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	return &realTarget{
		api.DataRepository{Target: spec.BackupTarget{Directory: t.TempDir()}, Password: "password"},
		must(key.PublicKey.Bytes()),
	}
}

func (to *realTarget) start(ctx context.Context, config worker.Config, _ bool) (Worker, error) {
	config.Target = &to.Target
	config.Password = to.Password
	config.Site = "shop"
	config.Root = to.root
	requests, in := io.Pipe()
	out, responses := io.Pipe()
	w := &pipeWorker{in: in, out: json.NewDecoder(out)}
	w.serving.Go(func() { responses.CloseWithError(serve.Serve(ctx, egress.Guard{}, requests, responses)) })
	return w, json.NewEncoder(in).Encode(config)
}

type pipeWorker struct {
	in      io.WriteCloser
	out     *json.Decoder
	serving sync.WaitGroup
}

func (w *pipeWorker) Call(request worker.Request) (*worker.Response, error) {
	out := &worker.Response{}
	if request.Images != "" || request.Sweep != nil { // Ceph has no images
		return out, nil
	}
	err := json.NewEncoder(w.in).Encode(request)
	for waiting := true; waiting && err == nil; waiting = out.Progress {
		out = &worker.Response{}
		err = w.out.Decode(out)
	}
	if err != nil {
		return out, worker.ErrStopped
	}
	if out.Error != "" {
		return out, errors.New(out.Error)
	}
	return out, nil
}

func (w *pipeWorker) Close() {
	w.in.Close()
	w.serving.Wait()
}

// newRealSite returns a site with a real target. It has not started yet.
func newRealSite(t *testing.T, to *realTarget) *site {
	records := must(store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"}))
	t.Cleanup(records.Close)
	own := filepath.Join(t.TempDir(), siteFile)
	s := &site{t: t}
	s.Manager = New(Config{
		Store: records, Site: store.SiteRevisions().Last, Start: to.start, Name: "shop", Workloads: s.workloads,
		BackUpSite: func(context.Context, time.Duration) (string, error) {
			return own, os.WriteFile(own, nil, 0o600)
		},
	})
	s.waits = waits{poll: time.Millisecond, components: time.Hour}
	s.report(api.Ready)
	return s
}

// enable turns the backups on for a configuration, and waits for the first.
func (s *site) enable(config *spec.SiteConfig) {
	config.Backup = &spec.BackupTarget{Data: &spec.DataBackup{SMB: &spec.SMBShare{Server: "nas"}}}
	s.update(func(tx *store.Tx) {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: tx.Revision() + 1, Config: config})
	})
	var running sync.WaitGroup
	running.Go(func() { s.Run(s.t.Context()) })
	s.t.Cleanup(running.Wait)
	s.await(ended)
}

// lastFailure returns why the last run was not complete.
func (s *site) lastFailure() string { return must(s.Status(s.t.Context())).Failure }

// newestBackup returns the newest backup of an item.
func (s *site) newestBackup(item string) *api.DataBackup {
	return must(must(s.List(s.t.Context(), Page{})).Find(item))
}
