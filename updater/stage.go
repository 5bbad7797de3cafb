package updater

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"roost/images"
	"roost/images/durable"
	"roost/images/sleep"
)

// Stage keeps the parts of one release in a directory, so that a later update need not download them. It is a
// [Fetcher] whose sources read a staged part if it is intact, and download it otherwise.
//
// It writes no slot: that would destroy the fallback release, and an armed host starts its trial at any power cut. The
// files are not trusted. An update verifies the release's signature as always, and each file against its digest.
type Stage struct {
	// Space returns the free and total bytes of the directory's file system. It may be replaced before Run.
	Space func(dir string) (free, total int64, err error)
	// Engine, if set before Run, produces the parts from a delta where the site has one.
	Engine *Updater

	fetcher Fetcher
	dir     string
	log     *slog.Logger
	orders  chan StageOrder // holds the newest order until Run takes it

	mu     sync.Mutex // guards the fields below
	order  *StageOrder
	status StageStatus
}

// StageOrder is the desired content of a [Stage]. The zero value empties it.
type StageOrder struct {
	ID        string // another ID retries a failed download at once
	Reference string
	Suspended bool // keep the files, and download nothing
}

// StageStatus is the progress of a [StageOrder].
type StageStatus struct {
	ID           string
	Stored, Size int64  // bytes
	Complete     bool   // all parts are stored and verified
	Error        string // why the last attempt failed
}

// NewStage returns a stage that owns dir. It changes nothing before the first order.
func NewStage(fetcher Fetcher, dir string, log *slog.Logger) *Stage {
	return &Stage{Space: space, fetcher: fetcher, dir: dir, log: log, orders: make(chan StageOrder, 1)}
}

func space(dir string) (free, total int64, err error) {
	var st syscall.Statfs_t
	err = syscall.Statfs(dir, &st)
	return int64(st.Bavail) * int64(st.Bsize), int64(st.Blocks) * int64(st.Bsize), err
}

// Open implements [Fetcher].
func (s *Stage) Open(ctx context.Context, reference string) (*Source, error) {
	source, err := s.fetcher.Open(ctx, reference)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(s.dir, source.Release.Root.Digest.Hex())); err != nil {
		return source, nil // the root is staged first
	}
	staged := &Source{Manifest: source.Manifest, Release: source.Release, Close: source.Close}
	staged.Open = func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
		f, err := s.openPart(ctx, source.Release.Part(kind))
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("cannot use a staged part, downloading it", "part", kind, "error", err)
		}
		return source.Open(ctx, kind)
	}
	return staged, nil
}

// openPart opens a staged part. It verifies it first, because an update cannot change its source halfway.
func (s *Stage) openPart(ctx context.Context, part images.Part) (*os.File, error) {
	f, err := os.Open(filepath.Join(s.dir, part.Digest.Hex()))
	if err != nil {
		return nil, err
	}
	if _, err = io.Copy(io.Discard, newPartReader(ctx, f, part, func(int) {})); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Set replaces the order. It returns at once; Run does the work.
func (s *Stage) Set(order StageOrder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.order != nil && *s.order == order {
		return
	}
	s.order = &order
	if s.status.ID != order.ID && order.Reference != "" {
		s.status = StageStatus{ID: order.ID}
	}
	select {
	case <-s.orders:
	default:
	}
	s.orders <- order
}

// Drop deletes the staged files to free their space, and reports whether there were any.
func (s *Stage) Drop() bool {
	s.deltas().remove("", s.log)
	_, err := os.Stat(s.dir)
	return err == nil && os.RemoveAll(s.dir) == nil
}

// Status returns the progress of the current order.
func (s *Stage) Status() StageStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// report changes the status, unless another order has replaced this one.
func (s *Stage) report(order StageOrder, change func(*StageStatus)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status.ID == order.ID {
		change(&s.status)
	}
}

// Run carries out orders until ctx is done. A new order interrupts the previous one.
func (s *Stage) Run(ctx context.Context) error {
	stop := func() {}
	for {
		select {
		case <-ctx.Done():
			stop()
			return nil
		case order := <-s.orders:
			stop()
			job, cancel := context.WithCancel(ctx)
			var wg sync.WaitGroup
			wg.Go(func() { s.reconcile(job, order) })
			stop = func() { cancel(); wg.Wait() }
		}
	}
}

// reconcile retries an order until it succeeds, at intervals that grow from a minute to an hour.
func (s *Stage) reconcile(ctx context.Context, order StageOrder) {
	backoff := sleep.Backoff{First: time.Minute, Max: time.Hour}
	for retries := 0; !order.Suspended; retries++ {
		var err error
		if order.Reference == "" {
			err = s.empty()
		} else {
			err = s.fill(ctx, order)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		s.log.Warn("cannot stage a release, retrying", "release", order.Reference, "error", err)
		s.report(order, func(status *StageStatus) { status.Error = err.Error() })
		if !backoff.Wait(ctx, retries) {
			return
		}
	}
}

// empty removes the directory, and then the status of the release that was in it.
func (s *Stage) empty() error {
	err := errors.Join(os.RemoveAll(s.dir), os.RemoveAll(string(s.deltas())))
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.order.Reference == "" {
		s.status = StageStatus{}
	}
	return err
}

// fill downloads the parts of a release that the directory does not have, and removes all other files.
func (s *Stage) fill(ctx context.Context, order StageOrder) error {
	source, err := s.fetcher.Open(ctx, order.Reference)
	if err != nil {
		return err
	}
	defer source.close()
	dir, err := durable.Open(s.dir, 0o600)
	if err != nil {
		return err
	}
	others, err := dir.List()
	if err != nil {
		return err
	}
	var missing []images.Kind
	progress := StageStatus{ID: order.ID}
	for _, kind := range []images.Kind{images.KindRoot, images.KindVerity, images.KindUKI} {
		part := source.Release.Part(kind)
		progress.Size += part.Size
		if i := slices.Index(others, part.Digest.Hex()); i >= 0 { // a file gets its name once it is verified
			others = slices.Delete(others, i, i+1)
			progress.Stored += part.Size
		} else {
			missing = append(missing, kind)
		}
	}
	for _, name := range others {
		if err := dir.Remove(name); err != nil {
			return err
		}
	}
	if err := s.checkRoom(progress.Size - progress.Stored); err != nil {
		return err
	}
	s.report(order, func(status *StageStatus) { *status = progress })
	if !slices.Contains(missing, images.KindRoot) || !s.storeByDelta(ctx, order, source, missing, dir) {
		s.report(order, func(status *StageStatus) { *status = progress })
		if err := storeParts(ctx, source, missing, dir, func(n int) {
			s.report(order, func(status *StageStatus) { status.Stored += int64(n) })
		}); err != nil {
			return err
		}
	}
	s.report(order, func(status *StageStatus) {
		status.Stored = status.Size
		status.Complete = true
	})
	return nil
}

func (s *Stage) deltas() deltaDir { return deltaDir(s.dir + ".delta") }

// storeByDelta stores parts from a delta, and reports whether that succeeded. The progress is that of the download.
func (s *Stage) storeByDelta(
	ctx context.Context, order StageOrder, source *Source, kinds []images.Kind, dir *durable.Dir,
) bool {
	if s.Engine == nil {
		return false
	}
	rebuilt, err := s.Engine.download(ctx, source, s.deltas(), func(done, total, _ int64) {
		s.report(order, func(status *StageStatus) {
			status.Stored = int64(float64(status.Size) * float64(done) / float64(max(total, 1)))
		})
	})
	if rebuilt != nil {
		defer rebuilt.close()
		err = storeParts(ctx, rebuilt, kinds, dir, func(int) {})
	}
	if ctx.Err() != nil { // the next attempt resumes the download
		return false
	}
	s.deltas().remove("", s.log)
	if err != nil {
		s.log.Warn("cannot stage by delta, downloading the full image", "error", err)
	}
	return rebuilt != nil && err == nil
}

// checkRoom returns an error unless a fifth of the file system, or 16 GiB, remains free after need bytes. The kubelet
// evicts pods below 15 %; on a larger file system, a release hardly changes that share.
func (s *Stage) checkRoom(need int64) error {
	free, total, err := s.Space(s.dir)
	if err != nil {
		return fmt.Errorf("cannot get the free space of %s: %w", s.dir, err)
	}
	if keep := min(total/5, 16<<30); need > 0 && free-need < keep {
		return fmt.Errorf("the release needs %d MiB of the state partition, which has %d MiB free and must keep %d: %w",
			need>>20, free>>20, keep>>20, ErrDoesNotFit)
	}
	return nil
}

// storeParts writes parts to dir, each under its digest.
func storeParts(ctx context.Context, from *Source, kinds []images.Kind, dir *durable.Dir, progress func(n int)) error {
	for _, kind := range kinds {
		content, err := from.Open(ctx, kind)
		if err == nil {
			part := from.Release.Part(kind)
			_, err = dir.WriteFrom(part.Digest.Hex(), newPartReader(ctx, content, part, progress))
			content.Close()
		}
		if err != nil {
			return fmt.Errorf("cannot stage the %s: %w", kind, err)
		}
	}
	return nil
}

// partReader returns io.EOF only if the content has the digest of a part, and reads at most one byte beyond its size.
type partReader struct {
	content  io.Reader
	part     images.Part
	hash     hash.Hash
	progress func(n int)
	canceled func() error // local content does not check that
}

func newPartReader(ctx context.Context, content io.Reader, part images.Part, progress func(n int)) *partReader {
	return &partReader{io.LimitReader(content, part.Size+1), part, sha256.New(), progress, ctx.Err}
}

func (r *partReader) Read(p []byte) (int, error) {
	if err := r.canceled(); err != nil {
		return 0, err
	}
	n, err := r.content.Read(p)
	r.hash.Write(p[:n])
	r.progress(n)
	if err == io.EOF && hex.EncodeToString(r.hash.Sum(nil)) != r.part.Digest.Hex() {
		err = fmt.Errorf("its content does not match the digest %s", r.part.Digest)
	}
	return n, err
}
