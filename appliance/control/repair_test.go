package control

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/store"
)

// TestNoRepairBesideLearner deletes the data of the voter of two controllers. It has a backup, but the learner's copy
// is newer. The backup is restored once an operator has declared the learner lost.
func TestNoRepairBesideLearner(t *testing.T) {
	t.Parallel()
	c := only(t, nil)
	c.Close()
	config := c.config
	places := membertest.Members(t, config.Dir, t.TempDir())
	var err error
	config.membership, err = member.Load(config.Dir)
	if err != nil {
		t.Fatal(err)
	}
	c, err = Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	until(t, func() error { _, err := c.store.AddLearner(t.Context(), "b", places[1].Peer.URL); return err })
	places[1].Peer.Join = map[string]string{"a": places[0].Peer.URL}
	var learner *store.Store
	until(t, func() (err error) { learner, err = store.Open(t.Context(), places[1]); return err })
	until(t, func() error {
		if replicated, err := places[0].Replicated(); err != nil || !replicated {
			return api.Busy.Errorf("the learner is not recorded: %v", err)
		}
		return c.backups.Create(t.Context(), "hourly")
	})
	c.Close()
	if err := os.RemoveAll(filepath.Join(config.Dir, "etcd")); err != nil {
		t.Fatal(err)
	}
	config.existing = true
	for range member.MaxFailedStarts + 1 {
		if _, err := openOrRepair(t.Context(), config); !errors.Is(err, store.ErrNotMember) {
			t.Fatalf("beside a learner: %v", err)
		}
	}
	if err := places[0].ForceNewCluster(t.Context(), nil); !api.Conflict.In(err) {
		t.Errorf("alone while the learner runs: %v", err)
	}
	learner.Close()
	if err := places[0].ForceNewCluster(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	c, err = openOrRepair(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	repaired := c.Repaired(t.Context())
	if repaired == nil {
		t.Fatal("no backup was restored")
	}
	_, err = c.store.Update(t.Context(), func(tx *store.Tx) error { // as on a controller that joins afterwards
		self := &api.Host{Schema: 1, ID: "later", Name: "later"}
		self.Approval = &api.Approval{Time: repaired.Time.Add(time.Minute)}
		store.Hosts().Put(tx, self)
		c.config.Self = self
		return nil
	})
	if err != nil || c.Repaired(t.Context()) != nil {
		t.Errorf("a later controller reports the restore as its own: %v", err)
	}
}
