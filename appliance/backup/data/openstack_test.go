package data

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/openstack/vm"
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
