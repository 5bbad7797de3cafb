package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/statedir"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// usedCeph is a cluster with an option and plain objects.
type usedCeph struct {
	cephUsers
	s       *site
	listing error // of the objects of a pool
}

func (*usedCeph) OtherPools(context.Context, []string) ([]string, error) { return nil, nil }

func (*usedCeph) Options(context.Context) ([]string, error) {
	return []string{"mgr/balancer/mode"}, nil
}

func (c *usedCeph) HasPlainObjects(_ context.Context, pool string) (has bool, err error) {
	c.s.record("list " + pool)
	c.s.with(func() { err = c.listing })
	return pool == "own", err
}

// withUnsavedData returns a site that has data in each place without backups, and has not run yet.
func withUnsavedData(t *testing.T) (*site, *usedCeph) {
	s := newSite(t)
	s.stop()
	cluster := &usedCeph{s: s}
	s.config.CephUsers = func(context.Context) (CephUsers, error) { return cluster, nil }
	s.config.Start = func(ctx context.Context, config worker.Config, _ bool) (Worker, error) {
		other := must(s.startWorker(ctx, config, true))
		return fakeWorker(func(r worker.Request, out *worker.Response) error {
			*out = *must(other.Call(r))
			if r.Bucket != nil {
				out.Buckets = []string{"plain", "shop"}
				out.OldVersions = r.Bucket.Name == "shop"
			}
			return nil
		}), nil
	}
	s.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "id-1")
		h.Supports = []string{statedir.UndeclaredFeature + "/var/lib/redis"}
		store.Hosts().Put(tx, h)
	})
	s.activate()
	return s, cluster
}

func (s *site) excludeInCeph(exclude ...string) {
	config := &spec.SiteConfig{Backup: &spec.BackupTarget{Data: settings()}}
	config.Backup.Data.Exclude = exclude
	config.Ceph = &spec.Ceph{Objects: true, Pools: []string{"own", "volumes"}}
	s.update(func(tx *store.Tx) {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: tx.Revision() + 1, Config: config})
	})
	s.await(ended)
}

const unsavedData = "backups do not contain the undeclared data of state/c1/var/lib/redis, the value of " +
	"ceph/.config/mgr/balancer/mode, the plain RADOS content of ceph/own, " +
	"the noncurrent content of bucket/shop/versions"

func TestUnsavedDataIsReportedUntilExcluded(t *testing.T) {
	s, _ := withUnsavedData(t)
	s.excludeInCeph()
	s.wantAlarms(0, unsavedData)
	s.excludeInCeph("state/*/var/lib/redis", "ceph/.config/mgr/balancer/mode", "ceph/own", "bucket/*/versions")
	requests := s.runAgain()
	s.wantAlarms(0)
	if run := must(s.Status(t.Context())).Run; len(run.Notes) > 0 || strings.Contains(requests, "list own") {
		t.Errorf("an exclusion is not recognized: %s: %+v", requests, run)
	}
	if !strings.Contains(requests, "save .users") {
		t.Errorf("too much is excluded: %s", requests)
	}
}

func TestFailedProbeKeepsReport(t *testing.T) {
	s, cluster := withUnsavedData(t)
	s.excludeInCeph()
	before := must(s.Status(t.Context())).Unsaved
	s.with(func() { cluster.listing = errors.New("timed out") })
	requests := s.runAgain()
	status := must(s.Status(t.Context()))
	if !slices.Equal(slices.Sorted(slices.Values(status.Unsaved)), slices.Sorted(slices.Values(before))) {
		t.Errorf("got %q, want %q", status.Unsaved, before)
	}
	if !strings.Contains(status.Failure, "timed out") || !strings.Contains(requests, "save site") {
		t.Errorf("%s: %s", requests, status.Failure)
	}
}

func TestUnsavedDataIsMissingAfterLoss(t *testing.T) {
	s, _ := withUnsavedData(t)
	s.excludeInCeph()
	if _, job := s.restore(everything); job.State != api.Done {
		t.Errorf("without a loss: %+v", job)
	}
	s.loseData()
	const want = "state/c1/var/lib/redis ceph/.config/mgr/balancer/mode ceph/own bucket/shop/versions"
	if _, job := s.restore(everything); missing(job) != want || s.awaitsData() {
		t.Errorf("%+v", job)
	}
}

func TestShortenedListIsReportedAfterLoss(t *testing.T) {
	s, _ := withUnsavedData(t)
	s.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "id-1")
		for i := range maxListed {
			h.Supports = append(h.Supports, fmt.Sprint(statedir.UndeclaredFeature, "/var/", i))
		}
		store.Hosts().Put(tx, h)
	})
	s.excludeInCeph()
	s.loseData()
	if _, job := s.restore(everything); !strings.HasSuffix(missing(job), "further data") {
		t.Errorf("%+v", job)
	}
}
