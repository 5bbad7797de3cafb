package updater_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/images"
	"roost/updater"
)

// staging is a stage with its registry, in which each part of a release has the content "KIND of REFERENCE".
type staging struct {
	*updater.Stage
	t    *testing.T
	dir  string
	stop func()

	mu        sync.Mutex // guards the fields below
	downloads int
	free      int64
	fault     func(ctx context.Context, content string) (string, error) // of the UKI; may be nil
}

func newStaging(t *testing.T) *staging {
	s := &staging{t: t, dir: filepath.Join(t.TempDir(), "staged"), free: 1000}
	s.start()
	t.Cleanup(func() { s.stop() })
	return s
}

func (s *staging) start() {
	s.Stage = updater.NewStage(s, s.dir, slog.New(slog.DiscardHandler))
	s.Space = func(string) (int64, int64, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.free, 1000, nil
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	go s.Run(ctx)
	s.stop = func() { cancel(); synctest.Wait() }
}

func (s *staging) Open(_ context.Context, reference string) (*updater.Source, error) {
	content := func(kind images.Kind) string { return string(kind) + " of " + reference }
	part := func(kind images.Kind) images.Part {
		return images.Part{Digest: images.DigestOf([]byte(content(kind))), Size: int64(len(content(kind)))}
	}
	return &updater.Source{
		Release: images.Release{
			Root: part(images.KindRoot), Verity: part(images.KindVerity), UKI: part(images.KindUKI),
		},
		Open: func(ctx context.Context, kind images.Kind) (_ io.ReadCloser, err error) {
			s.mu.Lock()
			text := content(kind)
			fault := s.fault
			s.downloads++
			s.mu.Unlock()
			if fault != nil && kind == images.KindUKI {
				text, err = fault(ctx, text)
			}
			return io.NopCloser(strings.NewReader(text)), err
		},
	}, nil
}

func (s *staging) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// want checks the state once the stage is idle: complete, incomplete or a part of its error.
func (s *staging) want(state string, files, downloads int) {
	s.t.Helper()
	synctest.Wait()
	status := s.Status()
	got := "incomplete"
	if status.Complete && status.Stored == status.Size {
		got = "complete"
	}
	entries, _ := os.ReadDir(s.dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	if status.Error == "" && got != state || status.Error != "" && !strings.Contains(status.Error, state) ||
		len(entries) != files || s.downloads != downloads {
		s.t.Fatalf("%+v, %d files, %d downloads; want %s, %d, %d", status, len(entries), s.downloads, state, files,
			downloads)
	}
}

// install reads the root as an update does.
func (s *staging) install(reference string) {
	s.t.Helper()
	source, err := s.Stage.Open(s.t.Context(), reference)
	if err != nil {
		s.t.Fatal(err)
	}
	root, err := source.Open(s.t.Context(), images.KindRoot)
	if err != nil {
		s.t.Fatal(err)
	}
	defer root.Close()
	if got, err := io.ReadAll(root); err != nil || !strings.HasSuffix(string(got), " of "+reference) {
		s.t.Fatalf("read %q, %v", got, err)
	}
}

func TestStageIsUsedAndDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStaging(t)
		s.Set(updater.StageOrder{ID: "a", Reference: "2"})
		s.want("complete", 3, 3)
		s.install("2")
		s.want("complete", 3, 3)
		s.install("3")
		s.want("complete", 3, 4)

		root := filepath.Join(s.dir, images.DigestOf([]byte(string(images.KindRoot)+" of 2")).Hex())
		if err := os.WriteFile(root, []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.install("2")
		s.want("complete", 3, 5)

		s.Set(updater.StageOrder{ID: "b", Reference: "3"})
		s.want("complete", 3, 8)
		s.Set(updater.StageOrder{})
		s.want("incomplete", 0, 8)
	})
}

func TestStageContinuesAfterInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStaging(t)
		s.fault = func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", ctx.Err() }
		s.Set(updater.StageOrder{ID: "a", Reference: "2"})
		s.want("incomplete", 2, 3)
		s.change(func() { s.fault = nil })
		s.Set(updater.StageOrder{ID: "a", Reference: "2", Suspended: true})
		s.want("incomplete", 2, 3)
		s.stop()
		s.start()
		s.want("incomplete", 2, 3) // nothing is deleted before the first order
		s.Set(updater.StageOrder{ID: "a", Reference: "2"})
		s.want("complete", 3, 4)
	})
}

func TestStageRetries(t *testing.T) {
	for want, fault := range map[string]func(context.Context, string) (string, error){
		"cannot stage the": func(_ context.Context, c string) (string, error) { return c[1:], nil },
		"does not match":   func(_ context.Context, c string) (string, error) { return c + c, nil },
		"link is down":     func(context.Context, string) (string, error) { return "", errors.New("link is down") },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newStaging(t)
			s.free = 210
			s.fault = fault
			s.Set(updater.StageOrder{ID: "a", Reference: "2"})
			s.want("does not fit", 0, 0)
			s.change(func() { s.free = 300 })
			s.Set(updater.StageOrder{ID: "b", Reference: "2"})
			s.want(want, 2, 3)
			s.change(func() { s.fault = nil })
			time.Sleep(time.Minute)
			s.want("complete", 3, 4)
		})
	}
}
