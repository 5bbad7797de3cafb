package redundancy

import (
	"cmp"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const editSite = "roost site config --edit"

// replicas is the distribution of the data in Ceph. The weight of a host is the most replicas of one object that it may
// hold, and the spare is the pool's size minus its min_size.
type replicas struct {
	*group
	fewest int // replicas that each object has at least, on the hosts that work
}

func (m *Model) replicas() *replicas {
	var config spec.Ceph
	if m.site.Config.Ceph != nil {
		config = *m.site.Config.Ceph
	}
	config = config.Defaults()
	data := m.dataStatus(config)
	if data == nil {
		return &replicas{group: &group{unknown: true, report: advice{reason: "Ceph has not reported its data yet"}}}
	}
	g := &group{
		providers: m.holders(config, data), spare: data.Replicas - data.MinReplicas,
		stopped: data.Inactive, weak: data.Degraded, growth: m.moreReplicas(config, data),
	}
	r := &replicas{g, data.Replicas - g.weight(isMissing)}
	switch {
	case data.Inactive:
		r.fewest = 1
		g.report = advice{"some data has too few replicas to be accessed", "Start the OSDs that are down",
			"ceph osd tree"}
	case data.Degraded:
		r.fewest = min(r.fewest, data.MinReplicas, data.Replicas-1)
		g.report = advice{"some data has fewer replicas than configured",
			"Wait until Ceph has recovered, and replace any failed disk", "ceph status"}
	}
	if data.Degraded && g.weight(func(provider) bool { return true }) < data.Replicas {
		g.report.remedy = "Replace the failed disks, or add a host's disks to ceph.disks"
		g.report.next = editSite
	}
	return r
}

// holders returns the hosts that have data.
func (m *Model) holders(config spec.Ceph, data *api.DataStatus) (list []provider) {
	holder := func(h *api.Host) provider {
		share := cmp.Or(data.ReplicasPerHost, data.Replicas)
		osds := len(config.On(h.Name))
		if h.Data != nil {
			osds = h.Data.OSDs
		}
		return provider{Host: h, weight: min(share, cmp.Or(osds, share))}
	}
	for _, name := range data.Hosts {
		list = append(list, holder(m.named(name)))
	}
	for _, h := range m.site.Hosts {
		switch {
		case data.Clean || h.Data == nil || h.Data.OSDs == 0 || slices.Contains(data.Hosts, h.Name):
		case !offline(h): // it is being drained
			list = append(list, holder(h))
		case data.Degraded: // its OSDs are out, and their replicas are not replaced yet
			list = append(list, provider{Host: h})
		}
	}
	return list
}

// dataStatus returns the coordinator's report, or nil if it is pending. Until then, a site that is not clustered counts
// as having its replicas on the configured disks.
func (m *Model) dataStatus(config spec.Ceph) *api.DataStatus {
	if h := m.reporter(api.Ceph, func(h *api.Host) bool { return h.Data != nil && h.Data.Replicas > 0 }); h != nil {
		return h.Data
	}
	data := &api.DataStatus{
		Replicas: config.Copies, MinReplicas: max(config.Copies-config.Copies/2, min(config.Copies, 2)),
		Hosts: names(m.where(func(h *api.Host) bool { return len(config.On(h.Name)) > 0 && h.Runs(api.Ceph) })),
	}
	if m.site.Placement.Clustered || len(data.Hosts) == 0 {
		return nil
	}
	return data
}

// cephEncryption returns the coordinator's report, which is empty if there is none.
func (m *Model) cephEncryption() api.CephEncryption {
	reports := func(h *api.Host) bool { return h.Data != nil && h.Data.Encryption != api.CephEncryption{} }
	if h := m.reporter(api.Ceph, reports); h != nil {
		return h.Data.Encryption
	}
	return api.CephEncryption{}
}

// last returns the working hosts that may hold all available replicas of an object.
func (r *replicas) last() []*api.Host {
	return r.hosts(func(p provider) bool { return p.works() && p.weight > 0 && p.weight >= r.fewest })
}

// moreReplicas returns the next step towards data that stays available without any one host.
func (m *Model) moreReplicas(config spec.Ceph, data *api.DataStatus) advice {
	a := advice{reason: "a host may hold several replicas of an object"}
	switch {
	case len(data.Hosts) < 2:
		a.reason = "all data is on one host"
	case data.Replicas == 1:
		a.reason = "the data has one replica"
	case data.Replicas == 2:
		a.reason = "the data has two replicas, and I/O needs both"
	}
	listed := len(m.where(func(h *api.Host) bool { return len(config.On(h.Name)) > 0 }))
	switch {
	case listed == 2 && config.Copies == 2 && !config.SingleCopyWrites:
		a.remedy = "Set ceph.singleCopyWrites, or add disks of a third host and raise ceph.copies to 3"
		a.next = editSite
	case listed < redundant && !(listed == 2 && config.SingleCopyWrites):
		a.remedy = "Add disks of " + count(redundant-listed, "more host") + " to ceph.disks"
		a.next = editSite
		if config.Copies < redundant {
			a.remedy += fmt.Sprintf(", then raise ceph.copies to %d", redundant)
		}
	case config.Copies < redundant && listed > 2:
		a.remedy = fmt.Sprintf("Raise ceph.copies to %d", redundant)
		a.next = editSite
	case data.Waiting != "":
		a.remedy = "Ceph waits: " + data.Waiting
	default:
		a.remedy = "Wait until Ceph has spread the replicas over the hosts"
		a.next = "ceph status"
	}
	return a
}
