package data

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const tillImage = "volumes/till"

// cephSite is a site whose Ceph has CephFS with the directory shop, and may have the image volumes/till. It has one
// backup of each.
type cephSite struct {
	*site
	till      *rbd.Image
	snapshots []string // of CephFS
}

func newCephSite(t *testing.T) *cephSite {
	s := &cephSite{site: newSite(t), snapshots: []string{"/@kept", "/shop@monday"}}
	s.till = &rbd.Image{Settings: rbd.Settings{Identity: "first", Order: 20}}
	s.till.Snapshots = []string{"mine", "roost-repair-1"}
	s.files = map[string]string{}
	s.stop()
	s.config.Start = func(ctx context.Context, config worker.Config, _ bool) (Worker, error) {
		other := must(s.startWorker(ctx, config, true))
		return fakeWorker(func(r worker.Request, out *worker.Response) error {
			*out = *must(other.Call(r))
			s.with(func() { s.serve(r, out) })
			return nil
		}), nil
	}
	s.activate()
	config := &spec.SiteConfig{Backup: &spec.BackupTarget{Data: settings()}}
	config.Ceph = &spec.Ceph{Files: true, Pools: []string{"volumes"}}
	s.update(func(tx *store.Tx) {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: tx.Revision() + 1, Config: config})
	})
	s.await(ended)
	return s
}

func (s *cephSite) serve(r worker.Request, out *worker.Response) {
	switch {
	case r.Images == "volumes" && s.till != nil:
		out.Images = []string{"till"}
	case r.Describe == tillImage:
		out.Image = s.till
	case r.Describe != "":
		out.Image = nil
	case r.Restore != nil:
		s.till = &rbd.Image{Settings: r.Restore.Images[0].Settings}
	case r.Save != nil && r.Save.Kind == spec.DataRBD:
		s.keep(r.Save)
	case r.Files != nil && r.Files.Action == worker.Save:
		s.keep(r.Files.Item)
	case r.Files != nil:
		out.Snapshots = s.snapshots
		out.Exists = r.Files.Name == "shop"
	}
}

func (s *cephSite) keep(i *worker.Item) {
	b := api.DataBackup{ID: i.Kind + "-saved", Kind: i.Kind, Item: i.ID, Name: i.Name, Time: time.Now()}
	for name, content := range i.Files {
		b.Files = append(b.Files, name)
		s.files[b.ID+"/"+name] = string(content)
	}
	s.backups = append(s.backups, b)
}

func TestSnapshotsOfOperatorsAreMissingAfterLoss(t *testing.T) {
	s := newCephSite(t)
	s.wantAlarms(0)
	s.with(func() { s.snapshots = []string{"/@kept"} })
	if _, job := s.restore(everything); job.State != api.Done {
		t.Errorf("a snapshot was deleted on purpose: %+v", job)
	}
	s.with(func() { s.till = nil })
	s.loseData()
	_, job := s.restore(everything)
	got := slices.Sorted(slices.Values(strings.Fields(missing(job))))
	if fmt.Sprint(got) != "[snapshot/cephfs/shop@monday snapshot/volumes/till@mine]" || job.State != api.Failed {
		t.Errorf("%+v", job)
	}
	if s.awaitsData() || s.till.Order != 20 {
		t.Errorf("%+v: %+v", s.till, job)
	}
}

func TestOtherImageIsReplacedOnlyByName(t *testing.T) {
	s := newCephSite(t)
	inPlace := api.DataRestoreRequest{Backup: tillImage, Replace: true}
	s.with(func() { s.till = nil })
	for range 3 { // the first one creates it
		if _, job := s.restore(inPlace); job.State != api.Done || s.till.Identity != "first" {
			t.Fatalf("%+v: %+v", s.till, job)
		}
	}
	s.with(func() { s.till = &rbd.Image{Settings: rbd.Settings{Identity: "second"}} })
	const next = "roost backup restore rbd-saved volumes/till --replace"
	if got, job := s.restore(inPlace); strings.Contains(got, "restore") || !strings.Contains(reason(&job), next) {
		t.Errorf("%s: %+v", got, job)
	}
	_, job := s.restore(api.DataRestoreRequest{Backup: tillImage, Name: tillImage, Replace: true})
	if job.State != api.Done || s.till.Identity != "second" {
		t.Errorf("%+v: %+v", s.till, job)
	}
	s.with(func() { s.files["rbd-saved/"+imagesFile] = `{"disk": {"features": 61, "image": "volumes/till"}}` })
	if _, job := s.restore(inPlace); job.State != api.Done {
		t.Errorf("a backup of release 0.4: %+v", job)
	}
}

func TestDryRunChecksNamesInCeph(t *testing.T) {
	s := newCephSite(t)
	s.with(func() {
		s.till = &rbd.Image{Settings: rbd.Settings{Identity: "second"}}
		s.backups = append(s.backups, api.DataBackup{ID: "bucket-saved", Kind: "bucket", Item: "a", Name: "a"})
	})
	for _, c := range []struct {
		in            api.DataRestoreRequest
		refusal, note string
	}{
		{in: api.DataRestoreRequest{Backup: tillImage, Name: "volumes/free"}},
		{in: api.DataRestoreRequest{Backup: tillImage, Name: tillImage}, refusal: "exists already"},
		{in: api.DataRestoreRequest{Backup: tillImage, Name: "typo/till"}, refusal: "want POOL/IMAGE"},
		{in: api.DataRestoreRequest{Backup: tillImage, Replace: true}, refusal: "is now another item"},
		{in: api.DataRestoreRequest{Backup: tillImage, Name: tillImage, Replace: true}, note: "will be erased"},
		{in: api.DataRestoreRequest{Backup: "files/cephfs", Name: "free"}},
		{in: api.DataRestoreRequest{Backup: "files/cephfs", Name: "/shop"}, refusal: "exists already"},
		{in: api.DataRestoreRequest{Backup: "bucket/a", Name: "b"}, note: nameUnchecked},
	} {
		c.in.DryRun = true
		job, err := s.Manager.Restore(t.Context(), alice, &c.in)
		switch {
		case (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal):
			t.Errorf("%+v: %v", c, err)
		case err != nil:
		case (len(job.Notes) > 0) != (c.note != "") || !strings.Contains(fmt.Sprint(job.Notes), c.note):
			t.Errorf("%+v: %q", c, job.Notes)
		}
	}
}
