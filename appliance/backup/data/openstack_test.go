package data

import (
	"context"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
)

func TestVMThatHasJustMigrated(t *testing.T) {
	r := &run{worker: fakeWorker(func(_ worker.Request, out *worker.Response) error {
		out.Image = &rbd.Image{Users: []string{"its new host"}}
		return nil
	})}
	for _, disks := range []int{1, 2} {
		item := &worker.Item{Consistency: api.ConsistencyStopped}
		err := r.confirmStopped(item, &vm.Source{Disks: make([]vm.SourceDisk, disks)})
		if (err != nil) != (disks > 1) || item.Consistency != api.ConsistencyCrash {
			t.Errorf("%d disks: got %s, %v", disks, item.Consistency, err)
		}
	}
}

// failedVolumes is a cloud with two volumes in an error status.
type failedVolumes struct{ Cloud }

func (failedVolumes) Sources(context.Context) ([]vm.Source, error) {
	return []vm.Source{
		{Kind: vm.KindVolume, ID: "full", Failed: true}, {Kind: vm.KindVolume, ID: "never", Failed: true},
	}, nil
}

func TestFailedVolumeIsSavedOrReported(t *testing.T) {
	r := &run{Manager: New(Config{Cloud: failedVolumes{}}), action: ActionRun, placement: &api.Placement{}}
	r.site = &spec.SiteConfig{}
	r.site.OpenStack = &spec.OpenStack{}
	r.worker = fakeWorker(func(in worker.Request, out *worker.Response) error {
		if in.Describe == vm.VolumeImage("full") {
			out.Image = &rbd.Image{}
		}
		return nil
	})
	items, err := r.listCloud(t.Context())
	if err != nil || len(items) != 2 {
		t.Fatalf("got %v, %v", items, err)
	}
	full := items[0]
	never := items[1]
	if full.save == nil || full.unsaved != "" || never.save != nil || never.unsaved == "" {
		t.Errorf("got %+v and %+v", full, never)
	}
}
