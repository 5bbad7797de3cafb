package usage

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// The subject of a VM is its entity. The store does not list VMs, so the history of a deleted one remains until those
// of maxVMs others are newer.
const maxVMs = 200

func isVM(subject string) bool { return strings.HasPrefix(subject, api.VMEntity) }

// ObserveVMs accepts the usage of VMs by UUID, from the report of their hypervisor.
func (m *Manager) ObserveVMs(vms map[string]api.Usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, u := range vms {
		if subject := api.VMEntity + id; api.ValidateEntity(subject) == nil {
			m.samples[subject] = sample{values: valuesOf(api.VMGauges(), u), received: time.Now()}
		}
	}
}

// VMGraphs is like [Manager.HostGraphs] for the VM with a UUID.
func (m *Manager) VMGraphs(id, period string) (*api.Graphs, error) {
	return m.graphs(api.VMEntity+id, api.VMGauges(), period)
}

// addVMs adds the samples of at most maxVMs VMs, always the same ones.
func (h *history) addVMs(samples map[string]sample, now time.Time) {
	vms := slices.DeleteFunc(slices.Sorted(maps.Keys(samples)), func(subject string) bool { return !isVM(subject) })
	for _, subject := range vms[:min(len(vms), maxVMs)] {
		h.add(subject, now, new(samples[subject].values), marks{})
	}
}

// newestVMs returns the subjects of the maxVMs VMs that were measured last.
func (h *history) newestVMs() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := map[string]int32{}
	for subject, r := range h.subjects {
		if isVM(subject) {
			last[subject] = 0
			for row := range r[hour].rows {
				last[subject] = max(last[subject], row.step)
			}
		}
	}
	vms := slices.SortedFunc(maps.Keys(last), func(a, b string) int {
		return cmp.Or(cmp.Compare(last[b], last[a]), strings.Compare(a, b))
	})
	return vms[:min(len(vms), maxVMs)]
}
