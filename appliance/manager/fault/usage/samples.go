package usage

import (
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
)

// received is a part of a host's report. It has no history.
type received[T any] struct {
	value T
	at    time.Time // with the monotonic clock
}

func receive[T any](value T) received[T] { return received[T]{value, time.Now()} }

func (r received[T]) isCurrent() bool { return time.Since(r.at) <= maxSampleAge }

// ObserveVMSamples replaces the counters of a host's VMs, which are by UUID.
func (m *Manager) ObserveVMSamples(host string, vms map[string]api.VMSample) {
	kept := map[string]api.VMSample{}
	for _, id := range slices.Sorted(maps.Keys(vms))[:min(len(vms), maxVMs)] {
		s := vms[id]
		s.Disks = s.Disks[:min(len(s.Disks), api.MaxSampledDevices)]
		s.NICs = s.NICs[:min(len(s.NICs), api.MaxSampledDevices)]
		kept[id] = s
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.vms, func(_ string, r received[map[string]api.VMSample]) bool { return !r.isCurrent() })
	m.vms[host] = receive(kept)
}

// VMSample returns the counters of a VM on the host with an ID, and the time of their arrival. It returns nil unless
// they are current.
func (m *Manager) VMSample(host, vm string) (*api.VMSample, time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.vms[host]
	if s, ok := r.value[vm]; ok && r.isCurrent() {
		return &s, r.at
	}
	return nil, time.Time{}
}

// PlacedSample is the sample of a VM with the ID of its host.
type PlacedSample struct {
	api.VMSample
	Host string
}

// VMSamples returns the current counters of all VMs by UUID. After a migration, it has those that arrived last.
func (m *Manager) VMSamples() map[string]PlacedSample {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]PlacedSample{}
	for host, r := range m.vms {
		for id, s := range r.value {
			if other, twice := out[id]; r.isCurrent() && (!twice || r.at.After(m.vms[other.Host].at)) {
				out[id] = PlacedSample{s, host}
			}
		}
	}
	return out
}

// ObserveCeph accepts the status of Ceph from its coordinator.
func (m *Manager) ObserveCeph(s *api.CephSample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ceph = receive(s)
}

// ObserveKubernetes accepts the pods and claims from the coordinator of Kubernetes.
func (m *Manager) ObserveKubernetes(pods []api.PodsSample, claims []api.ClaimSample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kubernetes = receive(api.ClusterSample{
		Pods: pods[:min(len(pods), api.MaxSampledObjects)], Claims: claims[:min(len(claims), api.MaxSampledObjects)],
	})
}

// Clusters returns the observations of Ceph and Kubernetes that are current. They must not be modified.
func (m *Manager) Clusters() (out api.ClusterSample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.kubernetes.isCurrent() {
		out = m.kubernetes.value
	}
	if m.ceph.isCurrent() {
		out.Ceph = m.ceph.value
	}
	return out
}
