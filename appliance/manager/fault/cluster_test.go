package fault

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// cluster stores three controllers with all roles of Kubernetes and Ceph. The first is the coordinator.
func (r *rig) cluster() (hosts []*api.Host) {
	var all api.Instances
	data := &api.DataStatus{OSDs: 1, Replicas: 3, MinReplicas: 2, ReplicasPerHost: 1}
	for _, id := range []string{"a", "b", "c"} {
		h := worker(id)
		h.Personality = "controller"
		h.LastSeen = r.clock
		h.Stop = &api.RestartImpact{}
		h.Components = []api.Component{{Name: "kubernetes", State: api.Ready}, {Name: "ceph", State: api.Ready}}
		h.Kubernetes = &api.KubernetesStatus{APIServer: true}
		h.Monitor = &api.MonitorStatus{Exists: true, Running: true, InQuorum: true}
		h.Data = data
		data.Hosts = append(data.Hosts, h.Name)
		hosts = append(hosts, h)
		all = append(all, api.Instance{Host: id, Name: h.Name, State: api.Joined})
	}
	r.update(func(tx *store.Tx) {
		p := &api.Placement{Clustered: true, Active: "a", Servers: all, Monitors: all, Managers: all}
		store.Placements().Put(tx, p)
		for _, h := range hosts {
			store.Hosts().Put(tx, h)
			store.Votes().PutAs(tx, h.ID, &api.Member{Host: h.ID, Name: h.Name, State: api.Voter})
		}
	})
	return hosts
}

// failOver marks a host as offline, and makes b the coordinator.
func (r *rig) failOver(h *api.Host) {
	h.Availability = api.Offline
	r.put(h)
	r.update(func(tx *store.Tx) {
		p := store.Placement(tx).Clone()
		p.Active = "b"
		store.Placements().Put(tx, p)
	})
}

// reportCluster replaces the cluster-wide conditions that a host reports.
func (r *rig) reportCluster(host string, kinds ...string) {
	r.update(func(tx *store.Tx) {
		byRoot := map[string][]api.Condition{"ceph": nil}
		for _, kind := range kinds {
			c := NewCondition(kind, sample(kindOf(kind).Entity), nil, kind)
			byRoot[c.Root()] = append(byRoot[c.Root()], c)
		}
		for root, conditions := range byRoot {
			tx.Reconcile(sourceOn(host, "cluster"), root, conditions)
		}
	})
}

func (r *rig) shown() (kinds []string) {
	for _, a := range r.list(false) {
		kinds = append(kinds, a.Kind)
	}
	slices.Sort(kinds)
	return kinds
}

func TestLossOfOneOfThreeHostsIsOneAlarm(t *testing.T) {
	r := newRig(t)
	lost := r.cluster()[0]
	r.failOver(lost)
	consequences := []string{"ceph-copies-missing", "kubernetes-pod-failing", "quorum-at-risk"}
	r.reportCluster("b", consequences...)
	r.after(time.Second)
	r.after(time.Hour)
	got := r.list(false)
	const text = "also down: its Ceph OSDs; continuing on other hosts: the Kubernetes API, the Ceph monitors, the data"
	if len(got) != 1 || got[0].Severity != api.Major || got[0].Service || !strings.Contains(got[0].Text, text) ||
		!slices.Equal(got[0].Consequences, consequences) {
		t.Fatalf("%d alarms, the first is %+v", len(got), got[0])
	}

	lost.Stop.Workloads = []string{"3 pods"}
	r.put(lost)
	r.after(time.Second)
	if a := r.list(false)[0]; a.Severity != api.Major || !a.Service || !strings.Contains(a.Text, "down: its pods") {
		t.Errorf("with pods on the host, the alarm is %+v", a)
	}

	r.reportCluster("b", "ceph-objects-down")
	r.after(time.Second)
	r.after(time.Hour)
	if !slices.Contains(r.shown(), "ceph-objects-down") {
		t.Error("a redundant host hides that the gateway of another one is down")
	}
}

func TestHostWithNeededReplicasIsCritical(t *testing.T) {
	r := newRig(t)
	hosts := r.cluster()
	hosts[1].Data.Replicas = 2
	r.put(hosts[1])
	r.failOver(hosts[0])
	r.reportCluster("b", "ceph-stopped")
	r.after(time.Second)
	r.after(time.Hour)
	got := r.list(false)
	if len(got) != 1 || got[0].Severity != api.Critical || !got[0].Service ||
		!strings.Contains(got[0].Text, "also down: the data in Ceph") {
		t.Errorf("%d alarms, the first is %+v", len(got), got[0])
	}
}

// TestClusterAlarmsMoveWithTheCoordinator: of two alarms that a lost coordinator reported, the next one confirms one.
func TestClusterAlarmsMoveWithTheCoordinator(t *testing.T) {
	for _, monitors := range []bool{true, false} {
		r := newRig(t)
		hosts := r.cluster()
		r.reportCluster("a", "ceph-full", "ceph-damaged")
		r.after(time.Second)
		r.failOver(hosts[0])
		if !monitors {
			hosts[2].Monitor = &api.MonitorStatus{Exists: true}
			r.put(hosts[2])
		}
		r.after(time.Minute)
		r.reportCluster("b", "ceph-full")
		for range 10 {
			r.after(time.Minute)
		}
		want := []string{"ceph-full", "host-offline"}
		if !monitors { // no host can check
			want = slices.Insert(want, 0, "ceph-damaged")
		}
		if got := r.shown(); !slices.Equal(got, want) {
			t.Errorf("with a quorum of monitors %t, the alarms are %q", monitors, got)
		}
		if events := strings.Join(r.events(), "\n"); strings.Count(events, "ceph-full") != 1 {
			t.Errorf("the confirmed alarm flaps:\n%s", events)
		}
	}
}
