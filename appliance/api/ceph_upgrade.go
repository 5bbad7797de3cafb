package api

import (
	"cmp"
	"slices"
	"time"

	"roost/images"
)

// FirstCephSeries is the series of a cluster whose placement records none, unless a host reports a later one.
const FirstCephSeries images.Version = "18"

// CephVersion is the major version of the site's Ceph cluster, and the progress of the upgrade to it.
type CephVersion struct {
	// Major version that may open the data. A host whose release has a later one starts no daemon of Ceph.
	Series images.Version `json:"series"`
	// Stage of the upgrade; absent once it is complete. The daemons of later stages stay stopped.
	Stage State     `json:"stage,omitempty" enum:"monitors,managers,osds,mds,gateways,completing"`
	Since time.Time `json:"since,omitzero"` // time at which that stage began
}

// Stages of an upgrade of Ceph.
const (
	CephMonitors   State = "monitors"
	CephManagers   State = "managers"
	CephOSDs       State = "osds"
	CephMDS        State = "mds"
	CephGateways   State = "gateways"
	CephCompleting State = "completing" // the cluster excludes earlier OSDs, and clears noout
)

// CephStages returns the stages in the order of Ceph's release notes, "Upgrading Non-cephadm Clusters".
func CephStages() []State {
	return []State{CephMonitors, CephManagers, CephOSDs, CephMDS, CephGateways, CephCompleting}
}

// Kinds of the operations of an upgrade of Ceph.
const (
	PendingUpgrade = "pending-upgrade" // an operator has not confirmed it yet
	Upgrade        = "upgrade"
)

// CephUpgradeRequest confirms the upgrade of Ceph to the major version that the hosts with monitors and managers have
// committed. It cannot be undone.
type CephUpgradeRequest struct {
	Schema int  `json:"schema"`           // format version, always 1
	DryRun bool `json:"dryRun,omitempty"` // change nothing, and only check whether the upgrade can start
}

// Reached reports whether the daemons of a stage may run.
func (v CephVersion) Reached(stage State) bool {
	return v.Stage == "" || slices.Index(CephStages(), stage) <= slices.Index(CephStages(), v.Stage)
}

// Warning returns what an operator must know before confirming the upgrade to this version.
func (v CephVersion) Warning() string {
	return "Ceph " + string(v.Series) + " converts the data of the monitors and OSDs, and the site then refuses " +
		"every rollback and release with an earlier Ceph; the site's backup does not contain that data"
}

// CephSeries returns the latest series of Ceph that may open the site's data.
func (p *Placement) CephSeries() images.Version { return cmp.Or(p.Ceph.Series, FirstCephSeries) }

// ControlsCeph reports whether a host has a monitor or a manager.
func (p *Placement) ControlsCeph(host string) bool {
	return p.Monitors.Has(host) || p.Managers.Has(host)
}

// CephSeries returns the series of Ceph in the host's running release, or "". Unlike [Host.Series], it is also known
// right after a boot.
func (h *Host) CephSeries() images.Version { return h.Software.Running.SeriesOf(images.Ceph) }

// HoldsCeph reports whether a host keeps its daemons stopped, because no operator has confirmed its series of Ceph.
func (p *Placement) HoldsCeph(h *Host) bool {
	return h.CephSeries() != "" && h.CephSeries().Compare(p.CephSeries()) > 0 && h.StoresData()
}

// DataSeries returns the series of the data on a host, by component. Unlike [Host.AllSeries], it has no series of Ceph
// that has not been confirmed.
func (p *Placement) DataSeries(h *Host) map[string]images.Version {
	all := h.AllSeries()
	if series := all[images.Ceph]; series != "" && series.Compare(p.CephSeries()) > 0 {
		all[images.Ceph] = p.CephSeries()
	}
	return all
}
