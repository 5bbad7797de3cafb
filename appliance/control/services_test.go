package control

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

// placement reconciles the placement, and returns it.
func (r *restoreRig) placement() (p *api.Placement) {
	r.t.Helper()
	for last := int64(-1); p == nil || p.Revision != last; {
		if p != nil {
			last = p.Revision
		}
		r.check(r.services.Ensure(r.t.Context()))
		r.update(func(tx *store.Tx) { p = store.Placement(tx) })
	}
	return p
}

func (r *restoreRig) report(id string, addresses []string, status api.ServiceStatus) {
	r.t.Helper()
	report := &api.Report{Schema: 1, Phase: api.InService, ServiceStatus: status}
	report.Healthy = true
	report.Addresses = addresses
	r.update(func(tx *store.Tx) {
		if lock := store.Hosts().Get(tx, id).Lock; lock != nil {
			report.Locked = lock.ID
		}
	})
	_, err := r.host.Report(r.t.Context(), id, report)
	r.check(err)
}

// reportData lets the first controller report the state of Ceph.
func (r *restoreRig) reportData(data api.DataStatus) {
	data.OSDs = 1
	data.Replicas = 1
	r.report("first", []string{"10.0.0.2", "10.9.0.1"},
		api.ServiceStatus{Monitor: &api.MonitorStatus{Exists: true}, Data: &data})
}

// newCephRig returns a site with Ceph on its controller and on the host w.
func newCephRig(t *testing.T) (r *restoreRig, beforeCeph []byte) {
	r = newRestoreRig(t)
	r.addWorkers("w")
	if p := r.placement(); p.Founder != "first" {
		t.Fatalf("a new site has the placement %+v", p)
	}
	beforeCeph = r.backUp()
	r.update(func(tx *store.Tx) {
		c := store.Configs().Get(tx, "first")
		c.Ceph = &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{{Path: "/dev/b"}}}
		store.FirstConfig(tx, "first", c)
	})
	_, err := r.components.Secrets(t.Context(), "ceph")
	r.check(err)
	return r, beforeCeph
}

func (r *restoreRig) drain(name string) {
	r.t.Helper()
	blockers := func(tx *store.Tx, h *api.Host) []api.Blocker {
		return r.enroll.Blockers(tx, h, &api.ForgetRequest{Drain: true})
	}
	_, err := r.host.Drain(r.t.Context(), r.ann, name, &api.AdminRequest{}, blockers)
	r.check(err)
}

// TestDrain cancels a drain, and then completes one with a restart of the controller at each stage.
func TestDrain(t *testing.T) {
	r, _ := newCephRig(t)
	reportWorker := func() {
		r.report("w", []string{"10.0.0.3", "10.9.0.1", "fe80::1"}, api.ServiceStatus{Data: &api.DataStatus{OSDs: 1}})
	}
	r.reportData(api.DataStatus{})
	reportWorker()
	r.placement()
	r.drain("w")
	if r.placement().Departure("w") == nil {
		t.Fatal("the drain does not start")
	}
	_, err := r.host.Unlock(t.Context(), r.ann, "w", &api.AdminRequest{})
	r.check(err)
	if r.placement().Departure("w") != nil {
		t.Fatal("an unlock does not cancel the drain")
	}
	r.drain("w")
	reportWorker()
	w := []string{"w"}
	for _, stage := range []struct {
		data api.DataStatus
		want api.State
	}{
		{api.DataStatus{}, api.Draining}, {api.DataStatus{Drained: w}, api.Blocklisting},
		{api.DataStatus{Blocklisted: w}, api.Removing}, {api.DataStatus{Removed: w}, api.Removed},
	} {
		r.open(r.config)
		r.reportData(stage.data)
		d := r.placement().Departure("w")
		r.update(func(tx *store.Tx) {
			present := store.Hosts().Get(tx, "w") != nil
			if d.State != stage.want || present != (d.State == api.Draining) ||
				!present && !slices.Equal(d.Addresses, []string{"10.0.0.3"}) {
				t.Fatalf("want %s, got %+v; the host is present: %t", stage.want, d, present)
			}
		})
	}
}

// TestKeptDisks forgets a host for a reinstallation while Ceph is down, and later gives up its disks.
func TestKeptDisks(t *testing.T) {
	r, _ := newCephRig(t)
	r.reportData(api.DataStatus{})
	r.forget("w", api.ForgetRequest{KeepDisks: true})
	r.placement()
	r.check(r.faults.Ensure(t.Context()))
	a := r.alarm("operation-stuck")
	if a == nil {
		t.Fatal("a removal without monitors raises no alarm")
	}
	scenario.SawAlarm(t, a.Kind)
	r.reportData(api.DataStatus{Blocklisted: []string{"w"}})
	if d := r.placement().Departure("w"); d.State != api.Removed || !d.KeepDisks {
		t.Fatalf("departure %+v", d)
	}
	if _, err := r.enroll.Forget(t.Context(), r.ann, "w", &api.ForgetRequest{}); !api.Conflict.In(err) {
		t.Errorf("a repeated command purges the disks: %v", err)
	}
	r.forget("w", api.ForgetRequest{Force: true})
	if d := r.placement().Departure("w"); d.State != api.Removing || d.KeepDisks {
		t.Errorf("departure %+v", d)
	}
}

// TestKeepDisksOfPredecessor follows the advice of a blocked removal after a successor has taken the name.
func TestKeepDisksOfPredecessor(t *testing.T) {
	r, _ := newCephRig(t)
	r.reportData(api.DataStatus{})
	r.forget("w", api.ForgetRequest{})
	r.addWorkers("next")
	r.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "next")
		h.Name = "w"
		store.Hosts().Put(tx, h)
	})
	r.forget("w", api.ForgetRequest{KeepDisks: true})
	if p := r.placement(); !p.Departure("w").KeepDisks || p.Departure("next") != nil {
		t.Errorf("departures %+v", p.Departures)
	}
}

func TestRestoreKeepsPlacement(t *testing.T) {
	r, beforeCeph := newCephRig(t)
	r.reportData(api.DataStatus{})
	r.forget("w", api.ForgetRequest{})
	before := r.placement()
	r.restore(beforeCeph)
	if p := r.placement(); p.Founder != "" || p.Departure("w") == nil || p.Revision <= before.Revision {
		t.Errorf("the placement is %+v, and was %+v", p, before)
	}
}

// TestRepairUsesStoredPlacement loses the store after a host was forgotten. The backup has that host, and a founder.
func TestRepairUsesStoredPlacement(t *testing.T) {
	r, _ := newCephRig(t)
	r.check(r.backups.Create(t.Context(), "hourly"))
	r.reportData(api.DataStatus{})
	r.forget("w", api.ForgetRequest{})
	config := r.config
	config.existing = true
	config.placement = r.placement()
	r.Close()
	r.check(os.RemoveAll(filepath.Join(config.Dir, "etcd")))
	r.open(config)
	if p := r.placement(); p.Founder != "" || p.Departure("w") == nil {
		t.Errorf("the placement is %+v", p)
	}
	r.update(func(tx *store.Tx) { r.wantLines(store.Hosts().IDs(tx), "first") })
}

// TestPlacementOnBlankMachine restores a site of two controllers, whose backup has a founder, to a new machine.
func TestPlacementOnBlankMachine(t *testing.T) {
	r, _ := newCephRig(t)
	r.addController(r.controller("second", true))
	content := r.backUp()
	b, file, err := r.backups.Upload(bytes.NewReader(content))
	r.check(err)
	defer file.Close()
	key, err := b.Unlock(r.rootKey)
	r.check(err)
	next := r.controller("next", false)
	next.Self.Name = "first"
	next.Registry = "https://10.0.0.9:7443"
	_, err = next.backups(nil, nil, nil).Restore(t.Context(), b, key, r.ann, "")
	r.check(err)
	r.open(next)
	p := r.placement()
	for _, role := range p.Roles() {
		if len(*role) != 1 || !role.Has("next") || (*role)[0].Address != "10.0.0.9" {
			t.Errorf("a role has the instances %+v", *role)
		}
	}
	if p.Founder != "" || len(p.Departures) != 1 || p.Departures[0].Host != "second" || !p.Departures[0].KeepDisks {
		t.Errorf("the placement is %+v", p)
	}
	r.update(func(tx *store.Tx) { r.wantLines(store.Sites().Get(tx, "site").Controllers, next.Registry) })
}
