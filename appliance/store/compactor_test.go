package store

import (
	"context"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/spec"
)

// TestCompactor simulates an hour, with one revision for each check.
func TestCompactor(t *testing.T) {
	perCheck := func(bytesPerSecond int64) int64 { return bytesPerSecond * int64(compactInterval/time.Second) }
	for name, test := range map[string]struct {
		live, written     int64         // bytes that remain; bytes of history for each check
		shortest, longest time.Duration // of the history
	}{
		"busy cluster":            {20 << 20, perCheck(42 << 10), 5 * time.Minute, 8 * time.Minute},
		"almost full":             {300 << 20, perCheck(42 << 10), 30 * time.Second, time.Minute},
		"a loop of large writes":  {20 << 20, perCheck(guestRate), compactInterval, time.Minute},
		"a loop on every gateway": {20 << 20, perCheck(3 * guestRate), compactInterval, time.Minute},
	} {
		var c compactor
		var start time.Time
		compacted := int64(1)
		for revision := int64(1); revision < int64(time.Hour/compactInterval); revision++ {
			u := Usage{test.live + (revision-compacted)*test.written, spec.DefaultStoreShare}
			longest := time.Duration(revision-compacted) * compactInterval
			to := c.next(start.Add(time.Duration(revision)*compactInterval), revision, u)
			compacted = max(compacted, to)
			shortest := time.Duration(revision-compacted) * compactInterval
			if u.Bytes > u.Share || longest > test.longest || to > 1 && shortest < test.shortest {
				t.Errorf("%s: check %d has %d MiB and a history of %s, and leaves %s",
					name, revision, u.Bytes>>20, longest, shortest)
				break
			}
		}
	}
}

func TestCompactorAfterRestart(t *testing.T) {
	var c compactor
	for i, want := range []int64{0, 0, 700, 0} {
		now := time.Time{}.Add(time.Duration(i) * inheritedAge / 2)
		if got := c.next(now, 700+int64(i), Usage{1 << 20, spec.DefaultStoreShare}); got != want {
			t.Errorf("check %d compacts to revision %d, want %d", i, got, want)
		}
	}
}

// TestCompactionIsAnnounced watches the key as the API server does.
func TestCompactionIsAnnounced(t *testing.T) {
	t.Parallel()
	s, address, config := openGateway(t)
	guest, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, TLS: config})
	if err != nil {
		t.Fatal(err)
	}
	defer guest.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	written, err := guest.Put(ctx, "/kubernetes/a", "")
	if err != nil {
		t.Fatal(err)
	}
	revision := written.Header.Revision
	if _, err := s.client.Compact(ctx, revision); err != nil {
		t.Fatal(err)
	}
	got := <-guest.Watch(ctx, "compact_rev_key", clientv3.WithRev(revision))
	if len(got.Events) != 1 || string(got.Events[0].Kv.Value) != strconv.FormatInt(revision, 10) {
		t.Errorf("after a compaction to %d, the watch has %v: %v", revision, got.Events, got.Err())
	}
}
