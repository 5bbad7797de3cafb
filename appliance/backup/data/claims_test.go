package data

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/kubernetes"
)

func TestOnlySettledSnapshotIsBaseOfNextBackup(t *testing.T) {
	s := newSite(t)
	s.configure(settings())
	s.await(ended) // the host is connected, and no job has an order for it
	for _, c := range []struct {
		settled bool
		thaw    error
		want    bool
	}{{false, nil, false}, {true, errors.New("too late"), false}, {false, errors.New("too late"), true}} {
		s.with(func() { s.thaw = c.thaw })
		item := &worker.Item{}
		r := &run{Manager: s.Manager, worker: fakeWorker(func(_ worker.Request, out *worker.Response) error {
			out.Image = &rbd.Image{}
			out.Settled = c.settled
			return nil
		})}
		err := r.saveImage(t.Context(), item, "kubernetes/pv", "c1")
		if err != nil || item.Disks[0].Unsettled != c.want {
			t.Errorf("%+v: got %+v, %v", c, item.Disks, err)
		}
	}
}

func TestReplaceClaim(t *testing.T) {
	for _, c := range []struct {
		claim kubernetes.Claim
		all   bool
		want  string
	}{
		{kubernetes.Claim{Size: 2}, false, "restored with map[]"},
		{kubernetes.Claim{Size: 3}, false, "restored with map[roost.clone:new]"},
		{kubernetes.Claim{Size: 1}, false, "enlarge the claim"},
		{kubernetes.Claim{Size: 1}, true, "restored"},
		{kubernetes.Claim{Size: 2, ReadOnly: true, Host: "c1"}, false, "is in use on c1"},
		{kubernetes.Claim{Size: 2, ReadOnly: true, Host: "c1"}, true, "restored"},
	} {
		r := &run{worker: fakeWorker(func(in worker.Request, _ *worker.Response) error {
			return fmt.Errorf("restored with %v", in.Restore.Images[0].Metadata)
		})}
		r.job.Restore = &api.DataRestoreRequest{All: c.all}
		err := r.rbdStorage().restore(t.Context(), &c.claim, &api.DataBackup{Size: 2})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
