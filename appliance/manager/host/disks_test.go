package host

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestMoveDisks(t *testing.T) {
	w := newWatchtower(t, 1)
	ann := store.Actor{Name: "ann"}
	report := func(disks api.LocalDisks, trial bool) *api.Orders {
		return w.modern("h000", func(r *api.Report) {
			r.Software.Trial = trial
			r.OpenStack = &api.OpenStackStatus{Hypervisor: true, LocalDisks: disks}
			r.Data = &api.DataStatus{Capacity: 100 << 30, Stored: 10 << 30, Replicas: 2, ReplicasPerHost: 2}
			if lock := w.host("h000").Lock; lock != nil {
				r.Locked = lock.ID
			}
		})
	}
	move := func(want api.AdminRequest, result string) {
		t.Helper()
		out, err := w.MoveDisks(t.Context(), ann, "h000", &want)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%+v", out.Forecast)
		}
		if !strings.Contains(got, result) {
			t.Fatalf("got %s, want %s", got, result)
		}
	}
	small := api.LocalDisks{Count: 2, Bytes: 20 << 30}
	report(api.LocalDisks{}, false)
	move(api.AdminRequest{}, "no local disks")
	report(small, true)
	move(api.AdminRequest{Force: true}, "its update is in progress")
	report(api.LocalDisks{Count: 1, Bytes: 31 << 30}, false)
	move(api.AdminRequest{}, "need up to 31 GiB, and Ceph has room for 30 GiB")
	report(small, false)
	move(api.AdminRequest{DryRun: true}, "Seconds:214")
	for _, lockedToo := range []bool{false, true} {
		if orders := report(small, false); orders.Lock != nil {
			t.Fatalf("it is locked without a request: %+v", orders.Lock)
		}
		move(api.AdminRequest{}, "Disks:2")
		if lockedToo {
			if _, err := w.Lock(t.Context(), ann, "h000", &api.AdminRequest{}); err != nil {
				t.Fatal(err)
			}
		}
		if lock := report(small, false).Lock; lock == nil || !lock.MoveDisks {
			t.Fatalf("during the copy, the host gets %+v", lock)
		}
		report(api.LocalDisks{}, false)
		if h := w.host("h000"); (h.Lock != nil) != lockedToo || (h.Administrative == api.Locked) != lockedToo ||
			lockedToo && h.Lock.MoveDisks {
			t.Fatalf("after the copy, it is %s by %+v", h.Administrative, h.Lock)
		}
	}
}

// TestFreeInCeph has one replica on each of three hosts, so the smallest one is the limit.
func TestFreeInCeph(t *testing.T) {
	hosts := []*api.Host{{}, {}, {}}
	for i, capacity := range []int64{1000, 100, 500} {
		hosts[i].Data = &api.DataStatus{Capacity: capacity}
	}
	if _, known := freeInCeph(hosts); known {
		t.Error("the space is known without a coordinator")
	}
	hosts[0].Data.Replicas = 3
	hosts[0].Data.ReplicasPerHost = 1
	hosts[0].Data.Stored = 30
	hosts[1].Lock = &api.Lock{MoveDisks: true}
	hosts[1].OpenStack = &api.OpenStackStatus{LocalDisks: api.LocalDisks{Bytes: 20}}
	if free, _ := freeInCeph(hosts); free != 80-30-20 {
		t.Errorf("got %d", free)
	}
}
