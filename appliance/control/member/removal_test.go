package member_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/store"
)

// TestRemovedByRestore starts one of two voters after the site was restored without it. It gets no votes, and the other
// store has no record of its membership.
func TestRemovedByRestore(t *testing.T) {
	t.Parallel()
	n := member.NewNode(t.TempDir(), nil, slog.New(slog.DiscardHandler))
	n.RemovalInterval = 10 * time.Millisecond
	places := membertest.Members(t, t.TempDir(), t.TempDir())
	membertest.FormCluster(t, places)
	n.Identity = membertest.Site(t, api.Gone.Errorf("member 1 is no longer one of the site's store"))
	config := places[1]
	n.Dir = config.Dir
	config.Existing = true
	open := func(ctx context.Context) error {
		s, err := store.Open(ctx, config)
		if err == nil {
			s.Close()
		}
		return err
	}
	if err := n.OpenStore(t.Context(), open); !errors.Is(err, store.ErrNotMember) || !api.Gone.In(err) {
		t.Errorf("it says %v", err)
	}
}

// TestLastDataStay has a controller fail to open its store. Its data are put away once another one is active, and not
// before.
func TestLastDataStay(t *testing.T) {
	t.Parallel()
	n := member.NewNode(t.TempDir(), nil, slog.New(slog.DiscardHandler))
	places := membertest.Members(t, t.TempDir(), t.TempDir())
	membertest.FormCluster(t, places)
	dir := places[1].Dir
	n.Dir = dir
	n.Identity = membertest.Site(t, api.Busy.Errorf("no controller is active"))
	if err := n.Rejoin(t.Context(), store.ErrDamaged); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "etcd")); err != nil {
		t.Errorf("while no controller is active: %v", err)
	}
	n.Identity = membertest.Site(t, api.Gone.Errorf("member 1 is no longer one of the site's store"))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if err := n.Rejoin(ctx, store.ErrDamaged); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a site that has no place for it: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "etcd")); err == nil {
		t.Error("the data are where a new member's are to be")
	}
}
