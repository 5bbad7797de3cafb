package ceph

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

func TestCephStopping(t *testing.T) {
	a := &api.Host{Name: "a"}
	b := &api.Host{Name: "b"}
	witness := &api.Host{Name: "witness"}
	p := &api.Placement{}
	f := &site.Facts{Config: &spec.Config{}, Hosts: []*api.Host{a, b, witness}}
	f.Config.Ceph = &spec.Ceph{SingleCopyWrites: true}
	a.Data = &api.DataStatus{OSDs: 1}
	b.Data = &api.DataStatus{OSDs: 1}
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"the witness restarts", func() { witness.Restart = &api.Restart{} }, ""},
		{"a is locked", func() { a.Lock = &api.Lock{} }, "a"},
		{"b is locked later", func() { b.Lock = &api.Lock{Time: time.Now()} }, "b"},
		{"a is updated", func() { a.Software.Phase = api.UpdateArmed }, "a"},
		{"b restarts too", func() { b.Restart = &api.Restart{} }, "a"},
		{"a commits", func() {
			a.Software.Phase = ""
			a.Lock = nil
		}, "b"},
		{"the site shuts down", func() { b.Restart.Site = true }, ""},
		{"the setting is removed", func() {
			b.Restart.Site = false
			f.Config.Ceph.SingleCopyWrites = false
		}, ""},
	} {
		step.change()
		stepStopping(p, f)
		if p.CephStopping != step.want || stepStopping(p, f) != "" {
			t.Errorf("%s: got %q, want %q", step.name, p.CephStopping, step.want)
		}
	}
}
