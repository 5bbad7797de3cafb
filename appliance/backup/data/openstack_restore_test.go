package data

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
)

func TestMatchDisks(t *testing.T) {
	b := &api.DataBackup{Item: "web", Disks: []api.DataBackupDisk{{Name: "sda", Size: 2}, {Name: "sdb"}, {Name: "sdc"}}}
	saved := map[string]savedImage{"sda": {Image: "root"}, "sdb": {Image: "removed"}, "sdc": {Image: "moved"}}
	disks := []vm.SourceDisk{{Name: "vda", Image: "root"}, {Name: "sdb", Image: "new"}, {Name: "sdd", Image: "moved"}}
	for id, want := range map[string]string{
		"web":     "[sda>root sdc>moved] [sdb] [sdb]",
		"another": "[sda>root sdb>new] [sdd] [sdc]",
	} {
		matched, kept, omitted, err := matchDisks(&vm.Source{ID: id, Disks: disks}, b, saved)
		var pairs []string
		for _, d := range matched {
			pairs = append(pairs, d.Name+">"+d.Image)
		}
		if got := fmt.Sprint(pairs, kept, omitted); err != nil || got != want {
			t.Errorf("%s: got %q and %v, want %q", id, got, err, want)
		}
	}
	if _, _, _, err := matchDisks(&vm.Source{Disks: []vm.SourceDisk{{Size: 1}}}, b, saved); err == nil {
		t.Error("a disk takes a larger one")
	}
}

// describedCloud has sources that are complete already.
type describedCloud struct{ Cloud }

func (describedCloud) Describe(context.Context, *vm.Source) (bool, error) { return true, nil }

func TestLostDisksComeFromTheirNewestBackups(t *testing.T) {
	now := time.Now()
	r := &run{Manager: New(Config{Cloud: describedCloud{}}), backups: api.DataBackups{Items: []api.DataBackup{
		{ID: "web", Kind: "vm", Item: "web", Time: now, Files: []string{imagesFile}},
		{ID: "stale", Kind: "volume", Item: "a", Time: now.Add(-time.Hour), Files: []string{imagesFile}},
		{ID: "detached", Kind: "volume", Item: "b", Time: now, Files: []string{imagesFile}},
	}}}
	r.site = &spec.SiteConfig{}
	r.worker = fakeWorker(func(in worker.Request, out *worker.Response) (err error) {
		if in.Describe == "kept" {
			out.Image = &rbd.Image{}
		} else if in.File != nil {
			out.Data, err = json.Marshal(map[string]map[string]savedImage{
				"web":   {"sda": {Image: "a"}, "eph0": {Image: "cinder/web_disk.eph0"}},
				"stale": {"disk": {Image: "a"}}, "detached": {"disk": {Image: "b"}},
			}[in.File.Backup])
		}
		return err
	})
	s := &vm.Source{ID: "web", Scratch: true, Disks: []vm.SourceDisk{
		{Name: "sda", Image: "a"}, {Name: "sdb", Image: "b"},
		{Name: "sdc", Image: "later"}, {Name: "sdd", Image: "kept"},
	}}
	found, err := r.findLostDisks(t.Context(), s, r.savedDisks)
	got := map[string]string{}
	for b, disks := range found.lost {
		for _, d := range disks {
			got[d.Image] = b.ID + "/" + d.Name
		}
	}
	if want := "map[a:web/sda b:detached/disk cinder/web_disk.eph0:web/eph0]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v and %v, want %s", got, err, want)
	}
	if fmt.Sprint(found.unsaved, found.kept) != "[sdc] [sdd]" {
		t.Errorf("unsaved: %q; kept: %q", found.unsaved, found.kept)
	}
}
