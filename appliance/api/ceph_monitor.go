package api

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// MonitorStatus is the state of the Ceph monitor on a host. Only hosts whose release and configuration have Ceph report
// it.
type MonitorStatus struct {
	Eligible bool `json:"eligible,omitempty"` // the host is a controller, or has the setting ceph.monitor
	HasOSDs  bool `json:"hasOSDs,omitempty"`  // the host has a disk with an OSD of the site's cluster
	// Paths in ceph.disks that the host cannot read. Only a host that has no OSD yet, such as a spare, reports them.
	UnreadableDisks []string `json:"unreadableDisks,omitempty"`

	Exists   bool `json:"exists,omitempty"`   // the host has a monitor's database
	Running  bool `json:"running,omitempty"`  // its monitor responds
	InQuorum bool `json:"inQuorum,omitempty"` // its monitor is in the quorum
	Stalled  bool `json:"stalled,omitempty"`  // its monitor has been running without a quorum for a minute

	Map   []string `json:"map,omitempty"`   // host names in the monitor map by rank, if its monitor responds
	Epoch int      `json:"epoch,omitempty"` // epoch of that map

	Rebuild *RebuildStatus `json:"rebuild,omitempty"` // result of the host's part of a rebuild
}

// MonHost returns the monitors as a value for mon_host in ceph.conf; empty if there is none. A client needs only one of
// them to start, and then follows the cluster's monitor map. The tiebreaker is omitted, because the kernel's client
// chooses at random.
func (p *Placement) MonHost() string {
	var list []string
	tiebreaker := p.Tiebreaker()
	for _, in := range p.Monitors {
		omitted := in.State == Leaving || tiebreaker != "" && in.Name == tiebreaker
		if address, err := netip.ParseAddr(in.Address); err == nil && !omitted {
			list = append(list, MonitorAddress(address))
		}
	}
	return strings.Join(list, ",")
}

// Tiebreaker returns the name of a witness's monitor beside those of two controllers, or "". It may be far away, and
// every quorum includes one of the other two.
func (p *Placement) Tiebreaker() (name string) {
	controllers := 0
	for _, in := range p.Monitors {
		switch {
		case in.State == Leaving:
			return ""
		case p.Managers.Has(in.Host):
			controllers++
		default:
			name = in.Name
		}
	}
	if controllers != 2 || len(p.Monitors) != 3 {
		return ""
	}
	return name
}

// MonitorAddress returns the address vector of a monitor, with both versions of Ceph's messenger protocol.
func MonitorAddress(address netip.Addr) string {
	return fmt.Sprintf("[v2:%s/0,v1:%s/0]", netip.AddrPortFrom(address, 3300), netip.AddrPortFrom(address, 6789))
}

// RebuildRequest asks to restore Ceph's monitors after the permanent loss of their quorum.
type RebuildRequest struct {
	Schema int `json:"schema"` // format version, always 1
	// Give up the databases of monitors that do not start, and start an empty cluster if no host has an OSD.
	Force bool `json:"force,omitempty"`
}

// Rebuild is the restoration of Ceph's monitors. All daemons of Ceph are stopped while it is in progress.
type Rebuild struct {
	ID int64 `json:"id"` // time of the request in Unix milliseconds; it increases if the rebuild starts over
	// Stage of the rebuild.
	State State     `json:"state" enum:"collecting,restoring"`
	Since time.Time `json:"since,omitzero"`  // time of the last state change
	Force bool      `json:"force,omitempty"` // force option, as in the request

	Survivors []string `json:"survivors,omitempty"` // IDs of the hosts whose monitors were running at the request
	// Source of the new monitor's database; absent while collecting.
	Source string `json:"source,omitempty" enum:"monitor,osds,nothing"`
}

// Stages of a rebuild, in order.
const (
	Collecting State = "collecting" // hosts stop their daemons and report the epochs of their OSD maps
	Restoring  State = "restoring"  // the host with the newest map becomes the only monitor
)

// Sources of a rebuild.
const (
	FromMonitor = "monitor" // the database of a surviving monitor
	FromOSDs    = "osds"    // the maps of an OSD, and the keys that the site derives
	FromNothing = "nothing" // the cluster starts empty
)

// RebuildStatus is what a host has found and done for a [Rebuild].
type RebuildStatus struct {
	ID           int64  `json:"id"`                     // ID of the rebuild
	OSDEpoch     int    `json:"osdEpoch,omitempty"`     // newest OSD map on the host's disks
	MonitorEpoch int    `json:"monitorEpoch,omitempty"` // newest OSD map in the database of its monitor
	Address      string `json:"address,omitempty"`      // IP address for a monitor on this host
	Restored     bool   `json:"restored,omitempty"`     // its monitor serves the restored database
}
