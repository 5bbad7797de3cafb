package data

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes"
	"roost/appliance/store"
)

func (s *site) Revive(context.Context, string) error { return errors.ErrUnsupported }

// TestVolumeOfHostThatIsDownIsNotLost keeps a restore from moving a volume whose newer data may return.
func TestVolumeOfHostThatIsDownIsNotLost(t *testing.T) {
	s := newSite(t)
	s.stop()
	s.activated = time.Time{} // all hosts have had time to connect
	s.update(func(tx *store.Tx) { store.Hosts().Put(tx, &api.Host{ID: "down", Name: "c2"}) })
	storage := (&run{Manager: s.Manager}).localStorage()
	down := &kubernetes.Claim{Pinned: "down"}
	lost, err := storage.isLost(t.Context(), down)
	for _, err := range []error{err, storage.restore(t.Context(), down, &api.DataBackup{})} {
		if lost || err == nil || !strings.Contains(err.Error(), "roost host forget") {
			t.Errorf("got %v, %v", lost, err)
		}
	}
	if lost, err := storage.isLost(t.Context(), &kubernetes.Claim{Pinned: "forgotten"}); !lost || err != nil {
		t.Errorf("a host that has left the site: got %v, %v", lost, err)
	}
}
