// Package serve implements the requests of package worker.
package serve

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/bucket"
	"roost/appliance/backup/cephfs"
	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/ceph/script"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// Labels of a backup. frozen: part of the format
const labelName, labelConsistency = "name", "consistency"

const (
	fileLimit = 16 << 20       // bytes
	keepAll   = 36 * time.Hour // so that a run after a mistake does not expire the last good backup
)

type server struct {
	config     worker.Config
	guard      egress.Guard
	out        *responder
	repository *repository.Repository // nil until it is needed
	backups    []*repository.Backup   // backups of the last listing
	ceph       *rbd.Cluster           // nil until it is needed
	staged     []string               // temporary names of the images of the restore in progress
	files      *cephfs.FileSystem     // nil until it is needed
	gateway    *bucket.Gateway        // nil until it is needed
}

// Serve serves requests until in ends, which also cancels the one in progress. It confines the default HTTP transport
// of the process with guard.
func Serve(ctx context.Context, guard egress.Guard, in io.Reader, out io.Writer) error {
	s := &server{guard: guard, out: &responder{to: json.NewEncoder(out)}}
	decoder := json.NewDecoder(in)
	if err := decoder.Decode(&s.config); err != nil {
		return errors.New("cannot read the configuration") // the cause could quote a secret
	}
	if s.config.ReadOnly && guard.Allow == nil { // a restore may read from the site's own S3 gateway
		s.guard.Allow = egress.RequireRoutable
	}
	s.guard.Confine(http.DefaultTransport.(*http.Transport))
	ctx, cancel := context.WithCancel(ctx)
	requests := make(chan worker.Request)
	go func() {
		defer close(requests)
		defer cancel()
		for r := (worker.Request{}); decoder.Decode(&r) == nil; r = (worker.Request{}) {
			requests <- r
		}
	}()
	defer s.close(ctx)
	for r := range requests {
		var response worker.Response
		if err := s.serve(ctx, r, &response); err != nil {
			response.Error = err.Error()
			response.Missing = errors.Is(err, repository.ErrNotInBackup)
			response.Crashed = errors.Is(err, script.ErrStopped)
		}
		if err := s.out.send(response); err != nil {
			return err
		}
	}
	return nil
}

func (s *server) close(ctx context.Context) {
	if s.repository != nil {
		s.repository.Close(ctx) // each request has flushed its writes
	}
	if s.ceph != nil {
		s.ceph.Close()
	}
	if s.files != nil {
		s.files.Close()
	}
}

func (s *server) open(ctx context.Context) (err error) {
	if c := s.config; s.repository == nil {
		root, _ := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), c.Root) // Open refuses nil if it needs the key
		s.repository, err = repository.Open(ctx, repository.Config{
			Target: c.Target, Password: c.Password, ReadOnly: c.ReadOnly, Create: c.Create, Site: c.Site, Root: root,
			Wait: c.Wait, Limit: c.Limit, Progress: s.out.progress, Guard: &s.guard, Lock: c.Lock, AsOf: c.AsOf,
			IndexCache: c.Cache,
		})
		if err == nil && !c.ReadOnly {
			err = s.repository.Sign(ctx, c.Password, c.Signer, c.Signature)
		}
	}
	return err
}

func (s *server) connect(ctx context.Context) (err error) {
	if s.ceph == nil {
		if s.config.Ceph == nil {
			return errNoCeph
		}
		s.ceph, err = rbd.Connect(ctx, *s.config.Ceph)
	}
	return err
}

func (s *server) serve(ctx context.Context, r worker.Request, out *worker.Response) (err error) {
	if r.Images != "" || r.Describe != "" || r.Remove != "" || r.Snapshot != nil || r.Sweep != nil {
		return s.serveCeph(ctx, r, out)
	} else if r.Files != nil {
		return s.serveFiles(ctx, r.Files, out)
	} else if r.Bucket != nil {
		return s.serveBucket(ctx, r.Bucket, out)
	}
	switch err := s.open(ctx); {
	case err != nil:
		return err
	case r.Save != nil:
		return s.save(ctx, r.Save, nil)
	case r.Prune != nil:
		return s.repository.Prune(ctx, repository.Retention{
			Daily: r.Prune.Daily, Weekly: r.Prune.Weekly, Monthly: r.Prune.Monthly, Recent: keepAll,
			Hourly: time.Duration(r.Prune.Hourly) * time.Hour,
		})
	case r.List:
		s.backups, err = s.repository.List(ctx, "")
		out.Backups = *Describe(s.backups)
		if errors.Is(err, repository.ErrIncomplete) { // the other backups can be restored, and new ones be added
			out.Backups.Incomplete = err.Error()
			return nil
		}
		return err
	case r.Forget:
		forgotten, err := s.repository.ForgetDamaged(ctx)
		out.Backups = *Describe(forgotten)
		return err
	case r.ExtendLocks:
		out.Until, err = s.repository.ExtendLocks(ctx)
		return err
	case r.Browse != nil:
		return s.browse(ctx, r.Browse, &out.Files)
	case r.Fetch != nil:
		return s.fetch(ctx, r.Fetch)
	case r.Chunk != nil:
		out.Data, err = s.readChunk(ctx, r.Chunk)
		return err
	case r.Read != nil:
		return s.readDisk(ctx, r.Read)
	case r.Send != nil:
		return s.send(ctx, r.Send)
	case r.Directory != nil:
		return s.serveDirectory(ctx, r.Directory)
	case r.Restore != nil:
		return s.restore(ctx, r.Restore)
	case r.Commit != nil:
		return s.commit(ctx, r.Commit)
	case r.Compare != nil:
		return s.compare(ctx, r.Compare)
	case r.File != nil:
		out.Data, err = s.readFile(ctx, r.File)
		return err
	}
	b, err := s.find(ctx, r.Verify)
	if err != nil {
		return err
	}
	return s.repository.Verify(ctx, b)
}

// find returns a backup of the last listing. It lists again if that does not have it.
func (s *server) find(ctx context.Context, id string) (_ *repository.Backup, err error) {
	matches := func(b *repository.Backup) bool { return b.ID == id }
	if !slices.ContainsFunc(s.backups, matches) {
		s.backups, err = s.repository.List(ctx, "")
	}
	if i := slices.IndexFunc(s.backups, matches); i >= 0 {
		return s.backups[i], nil
	}
	return nil, cmp.Or(err, fmt.Errorf("backup %s has expired", id))
}

func (s *server) readFile(ctx context.Context, part *worker.Part) ([]byte, error) {
	b, err := s.find(ctx, part.Backup)
	if err != nil {
		return nil, err
	}
	file, err := s.repository.OpenFile(ctx, b, part.Name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, fileLimit))
}

func (s *server) readDisk(ctx context.Context, part *worker.Part) error {
	b, err := s.find(ctx, part.Backup)
	if err != nil {
		return err
	}
	return s.repository.ReadDisk(ctx, b, part.Name, s.out)
}

// Describe returns backups in the form of the API.
func Describe(backups []*repository.Backup) *api.DataBackups {
	out := &api.DataBackups{Items: []api.DataBackup{}}
	for _, b := range backups {
		d := api.DataBackup{
			ID: b.ID, Name: b.Labels[labelName], Time: b.Time, Consistency: b.Labels[labelConsistency],
			Files: b.Files, Read: b.Read, Disks: []api.DataBackupDisk{}, Tree: b.Tree != nil, Reread: b.Reread,
		}
		d.Kind, d.Item, _ = strings.Cut(b.Item, "/")
		for _, disk := range b.Disks {
			d.Disks = append(d.Disks, api.DataBackupDisk{Name: disk.Name, Size: disk.Size})
			d.Size += disk.Size
			d.ChunkSize = b.ChunkSize
		}
		if b.Tree != nil {
			d.Size += b.Tree.Size
		}
		out.Items = append(out.Items, d)
	}
	return out
}

func (s *server) save(ctx context.Context, in *worker.Item, tree *repository.Tree) error {
	item := &repository.Item{
		Name: in.Kind + "/" + in.ID, Time: time.Now(), Files: map[string]*io.SectionReader{},
		Labels: map[string]string{labelName: in.Name, labelConsistency: in.Consistency}, Tree: tree,
		Frequent: s.config.Frequent,
	}
	interval := (&spec.DataBackup{Every: s.config.Every}).IntervalOf(item.Name, in.Kind+"/"+in.Name)
	item.Refine = len(in.Disks) > 0 && spec.NeedsSmallChunks(interval)
	for name, data := range in.Files {
		item.Files[name] = io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
	}
	for name, path := range in.Paths {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		size, err := file.Seek(0, io.SeekEnd)
		if err != nil {
			return err
		}
		item.Files[name] = io.NewSectionReader(file, 0, size)
	}
	if in.Socket != "" {
		addStream(ctx, item, in.Socket)
	}
	err := s.addDisks(ctx, item, in.Disks)
	if err == nil {
		_, err = s.repository.Save(ctx, item)
	}
	return err
}
