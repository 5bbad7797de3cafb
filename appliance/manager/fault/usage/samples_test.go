package usage

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

func TestSamplesFollowAVMAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Config{})
		on := func(host string) bool {
			s, _ := m.VMSample(host, "vm")
			return s != nil
		}
		m.ObserveVMSamples("a", map[string]api.VMSample{"vm": {}})
		time.Sleep(time.Second)
		m.ObserveVMSamples("b", map[string]api.VMSample{"vm": {}})
		m.ObserveCeph(&api.CephSample{})
		m.ObserveKubernetes(make([]api.PodsSample, 2*api.MaxSampledObjects), nil)
		if all := m.VMSamples(); len(all) != 1 || all["vm"].Host != "b" || on("c") {
			t.Errorf("after a migration: %+v", all)
		}
		m.ObserveVMSamples("a", map[string]api.VMSample{})
		if c := m.Clusters(); on("a") || !on("b") || c.Ceph == nil || len(c.Pods) != api.MaxSampledObjects {
			t.Errorf("the VM is on a: %t, on b: %t; there are %d workloads", on("a"), on("b"), len(c.Pods))
		}
		time.Sleep(maxSampleAge + time.Second)
		if c := m.Clusters(); on("b") || len(m.VMSamples()) > 0 || c.Ceph != nil || c.Pods != nil {
			t.Error("old samples are current")
		}
	})
}

type fixedCluster api.ClusterSample

func (c fixedCluster) Sample(out *api.ClusterSample) { *out = api.ClusterSample(c) }

// reportOf returns the agent's next report as the site decodes it, and its size.
func reportOf(t *testing.T, a *Agent) (received api.Report, size int) {
	t.Helper()
	var sent api.Report
	if err := a.Report(t.Context(), &sent); err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(sent)
	if err := json.Unmarshal(text, &received); err != nil {
		t.Fatal(err)
	}
	return received, len(text)
}

func TestEachSampleIsSentOnce(t *testing.T) {
	a := &Agent{Clusters: map[string]Cluster{api.Ceph: fixedCluster{Ceph: &api.CephSample{}}}}
	a.AddVMs(map[string]api.Usage{}, map[string]api.VMSample{}) // the last VM has stopped
	a.sampleClusters()
	for _, want := range []bool{true, false} {
		if r, _ := reportOf(t, a); (r.VMSamples != nil) != want || (r.Clusters != nil) != want {
			t.Errorf("got %v and %v, want samples: %t", r.VMSamples, r.Clusters, want)
		}
	}
}

// TestSamplesFitIntoAHeartbeat: the site refuses a report of more than 1 MiB, and would take the host for offline.
func TestSamplesFitIntoAHeartbeat(t *testing.T) {
	for name, wantSent := range map[string]bool{"an-ordinary-name-of-an-app": true, strings.Repeat("<", 250): false} {
		usage := map[string]api.Usage{}
		samples := map[string]api.VMSample{}
		var cluster fixedCluster
		for i := range api.MaxSampledObjects {
			id := fmt.Sprintf("%036d", i)
			usage[id] = api.Usage{api.GaugeCPU: 0.5}
			samples[id] = api.VMSample{
				Name: name, Project: name, Disks: make([]api.DiskSample, 3), NICs: make([]api.NICSample, 2),
			}
			cluster.Pods = append(cluster.Pods, api.PodsSample{Namespace: name, Workload: name})
			cluster.Claims = append(cluster.Claims, api.ClaimSample{Namespace: name, Name: name})
		}
		a := &Agent{Clusters: map[string]Cluster{api.Kubernetes: cluster}}
		a.AddVMs(usage, samples)
		a.sampleClusters()
		r, size := reportOf(t, a)
		if size > 900<<10 || len(r.VMUsage) != maxVMs || (len(r.VMSamples) == maxVMs && r.Clusters != nil) != wantSent {
			t.Errorf("%.9s: %d bytes with %d of %d VMs", name, size, len(r.VMSamples), len(r.VMUsage))
		}
	}
}
