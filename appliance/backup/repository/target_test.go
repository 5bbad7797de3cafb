package repository

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/maintenance"
	"golang.org/x/time/rate"

	"roost/appliance/backup/smb/smbtest"
	"roost/appliance/spec"
)

func TestSMB(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"", "edge sites/one"} {
		share, root := smbtest.Serve(t)
		share.Path = path
		_, err := Open(t.Context(), Config{Target: &spec.BackupTarget{SMB: &share}, Password: "p", ReadOnly: true})
		if !errors.Is(err, ErrMissing) || strings.Contains(err.Error(), "mounted") || len(must(os.ReadDir(root))) > 0 {
			t.Fatal(err)
		}
		s := newSite(t, &spec.BackupTarget{SMB: &share})
		s.chunkSize = ChunkSize
		s.safety = maintenance.SafetyNone
		s.fill(ChunkSize + 5)
		s.save(s.item(day))
		s.change(ChunkSize, 1, false)
		check(t, s.faults.Storage.(*smbStorage).share.Load().Close()) // as after an idle time
		s.save(s.item(day))
		check(t, s.Prune(t.Context(), Retention{}))
		s.compareAll()

		s.config.ReadOnly = true
		share.Share = "archive"
		s.reopen()
		s.compareAll()

		s.config.Target = &spec.BackupTarget{Directory: filepath.Join(root, path)} // kopia's own backend
		s.reopen()
		if s.compareAll() != 1 {
			t.Error("want one backup")
		}
	}
}

type discard struct{ blob.Storage }

func (discard) PutBlob(context.Context, blob.ID, blob.Bytes, blob.PutOptions) error { return nil }

func TestRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited := &target{Storage: discard{}, limiter: rate.NewLimiter(1<<20, burst)}
		start := time.Now()
		for range 3 {
			check(t, limited.PutBlob(t.Context(), "p", &buffer{make([]byte, 7<<20)}, blob.PutOptions{}))
		}
		if took := time.Since(start); took != 20*time.Second {
			t.Errorf("21 MiB took %v", took)
		}
	})
}

// silent is a storage that never responds, and ends a list without an error.
type silent struct{ blob.Storage }

func (silent) ListBlobs(ctx context.Context, _ blob.ID, _ func(blob.Metadata) error) error {
	<-ctx.Done()
	return nil
}

func TestSilentTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wantError(t, (&target{Storage: silent{}}).ListBlobs(t.Context(), "x", nil), "deadline exceeded")
	})
}

func TestS3NeedsCredentials(t *testing.T) {
	_, err := connectS3(t.Context(), &spec.S3Bucket{Endpoint: "http://127.0.0.1:1", AccessKey: "roost"}, time.Time{})
	wantError(t, err, "a password")
}
