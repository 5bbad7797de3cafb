package controlplane

import (
	"reflect"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func TestWorkloads(t *testing.T) {
	db := records{
		"FROM nova.instances": {`{"id": "1", "name": "db", "project": "shop", "host": "a", "state": "active",
			"task": "migrating", "cpus": 2, "memory": 4294967296, "type": "live-migration", "source": "a",
			"target": "b", "status": "running", "started": "2026-12-20T11:00:00Z", "memoryTotal": 400,
			"memoryProcessed": 500, "memoryRemaining": 100}`},
		"FROM nova_cell0.instances": {`{"id": "2", "name": null, "project": "shop", "host": null, "state": "error",
			"task": null, "cpus": 1, "memory": 0, "type": null, "source": null, "target": null, "status": null,
			"started": null, "memoryTotal": null, "memoryProcessed": null, "memoryRemaining": null}`},
	}
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Machine: &openstacktest.Machine{}, Node: "a", Now: time.Now},
		Placed: openstacktest.Placed}
	h.Open = func(string) (Database, error) { return db, nil }
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	want := []api.Workload{{
		Kind: "vm", Name: "db", Entity: "openstack/machine/1", Project: "shop", Host: "a", State: "active",
		Task: "migrating", CPUs: 2, Memory: 4 << 30, Migration: &api.Migration{
			Type: "live-migration", Source: "a", Target: "b", Status: "running",
			Started:     time.Date(2026, 12, 20, 11, 0, 0, 0, time.UTC),
			MemoryTotal: 400, MemoryProcessed: 500, MemoryRemaining: 100,
		},
	}, {Kind: "vm", Entity: "openstack/machine/2", Project: "shop", State: "error", CPUs: 1}}
	if got, err := h.Workloads(t.Context(), config); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the workloads are %+v: %v", got, err)
	}
	if _, err := h.Workloads(t.Context(), &spec.Config{}); err == nil {
		t.Error("a host without OpenStack lists workloads")
	}
	db = nil
	if _, err := h.Workloads(t.Context(), config); err == nil {
		t.Error("a database that is down lists workloads")
	}
}
