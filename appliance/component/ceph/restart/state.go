package restart

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
)

// State has the inputs that determine whether a Ceph host may restart.
type State struct {
	Monitor     bool // this host has a monitor
	Monitors    api.Instances
	OnlyManager bool           // no other host has a manager, a metadata server or a gateway
	Own         []int          // IDs of this host's OSDs
	Creating    []string       // IDs of OSDs that are being created
	Cluster     *client.Status // nil if it does not respond
	silent      bool           // the cluster has several monitors, and responded within silenceGrace
	Imminent    bool           // the restart begins unless it is blocked
	paired      bool           // one of two servers may continue alone
	survivor    bool           // this host continues alone
	verdict
}

func (d State) hasAllOSDs() bool {
	return d.Cluster != nil && d.Cluster.Members.Count <= len(d.Own)
}

// Effects returns the effects of a restart. It waits only for what time or a repair cures. An outage that follows from
// the placement of monitors and replicas is reported instead.
func (d State) Effects() (out api.RestartImpact) {
	for _, id := range d.Creating {
		out.Wait = append(out.Wait, fmt.Sprintf("Ceph OSD %s is being created on a disk", id))
	}
	if d.silent {
		out.Blockers = append(out.Blockers, "Ceph has stopped responding in the last 10 minutes")
	}
	if d.Monitor && len(d.Monitors) > 1 && len(d.Monitors.Members()) < len(d.Monitors) {
		out.Wait = append(out.Wait, "a Ceph monitor is joining or leaving")
	}
	if d.Incomplete {
		out.Blockers = append(out.Blockers, "Ceph has not confirmed that this host's daemons may stop")
	}
	if d.monitorNeeded {
		out.Blockers = append(out.Blockers, "Ceph's monitors would lose their quorum")
	}
	recovering := d.Cluster != nil && d.Cluster.RestoresCopies()
	const recovery = "Ceph is restoring missing copies, and this host may have the only copy of some data"
	switch {
	case len(d.Own) == 0 || d.hasAllOSDs():
	case d.survivor && !d.Cluster.Recovered():
		out.Blockers = append(out.Blockers, "this host has the only complete copy of the data in Ceph")
	case d.paired && d.Cluster.Recovered() && !d.Inherent:
		if d.Imminent && (d.OSDsNeeded || d.survivor) {
			out.Blockers = append(out.Blockers, "Ceph is preparing to continue on the other server")
		}
	case recovering && d.OSDsNeeded:
		out.Blockers = append(out.Blockers, recovery)
	case recovering:
		out.Wait = append(out.Wait, recovery)
	case d.OSDsNeeded && !d.Inherent:
		out.Blockers = append(out.Blockers, "some data in Ceph has too few active copies on other hosts")
	}
	switch {
	case d.Monitor && len(d.Monitors) < 3 || d.Inherent && d.hasAllOSDs():
		out.Stops = append(out.Stops, "Ceph, with all its volumes, files and objects")
		out.Unreachable = append(out.Unreachable, "all data in Ceph")
	case d.Inherent:
		const data = "data in Ceph that has too few copies on other hosts"
		out.Stops = append(out.Stops, data)
		out.Unreachable = append(out.Unreachable, data)
	case d.OnlyManager:
		out.Stops = append(out.Stops, "Ceph's metrics, files and objects; its volumes keep working")
	}
	if len(d.Own) > 0 {
		out.Stays = append(out.Stays, "all data in Ceph")
	}
	return out
}
