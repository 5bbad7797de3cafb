package repository

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/kopia/kopia/repo/blob"

	"roost/appliance/spec"
)

// lockingStorage records the locks as kopia's S3 storage computes them. Its clock is not the local one.
type lockingStorage struct {
	blob.Storage
	ahead   time.Duration
	refusal error // of each extension

	mu    sync.Mutex
	locks map[blob.ID]time.Time
}

func (l *lockingStorage) lock(id blob.ID, mode blob.RetentionMode, period time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if mode == blob.Compliance {
		l.locks[id] = time.Now().Add(period)
	}
}

func (l *lockingStorage) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, o blob.PutOptions) error {
	l.lock(id, o.RetentionMode, o.RetentionPeriod)
	return l.Storage.PutBlob(ctx, id, data, blob.PutOptions{})
}

func (l *lockingStorage) GetMetadata(ctx context.Context, id blob.ID) (blob.Metadata, error) {
	m, err := l.Storage.GetMetadata(ctx, id)
	if id == lockBlob {
		m.Timestamp = m.Timestamp.Add(l.ahead)
	}
	return m, err
}

func (l *lockingStorage) ExtendBlobRetention(_ context.Context, id blob.ID, o blob.ExtendOptions) error {
	if l.refusal == nil {
		l.lock(id, o.RetentionMode, o.RetentionPeriod)
	}
	return l.refusal
}

const testLock = 28 * 24 * time.Hour

func (s *site) enableLock(l *lockingStorage) {
	l.Storage = s.target.Storage
	l.locks = map[blob.ID]time.Time{}
	s.target.Storage = l
	s.target.lock = &objectLock{period: testLock, bucket: &spec.S3Bucket{}}
}

// TestLocksFollowTheTargetsClock has a site whose clock is wrong by years.
func TestLocksFollowTheTargetsClock(t *testing.T) {
	t.Parallel()
	const years = 5 * 365 * 24 * time.Hour
	for _, ahead := range []time.Duration{0, years, -years} {
		s := inDirectory(t)
		s.fill(testChunk)
		s.save(s.item(day)) // before the lock
		l := &lockingStorage{ahead: ahead}
		s.enableLock(l)
		s.fill(testChunk)
		s.save(s.item(day))
		check(t, s.Sign(t.Context(), s.config.Password, "signer", nil))
		now := time.Now().Add(ahead)
		endsIn := func(id blob.ID, period time.Duration) bool {
			return (l.locks[id].Sub(now) - period).Abs() < time.Hour
		}
		if !endsIn(ownerBlob, testLock*5/4) || !endsIn(lockBlob, testLock) || len(l.locks) < 5 {
			t.Errorf("at %s, the new locks are %v", now, l.locks)
		}
		must(s.ExtendLocks(t.Context()))
		for _, m := range must(s.target.list(t.Context(), "")) {
			if !endsIn(m.BlobID, testLock*5/4) {
				t.Errorf("at %s, %s is locked until %s", now, m.BlobID, l.locks[m.BlobID])
			}
		}
	}
}

func TestKeyMayNotLock(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.enableLock(&lockingStorage{refusal: errors.New("Access Denied")})
	_, err := s.ExtendLocks(t.Context())
	wantError(t, err, "s3:PutObjectRetention")
}
