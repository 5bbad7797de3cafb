package deployment

// VMDependencies lists the control plane services that stop after the last VM. The image orders Ceph's services.
func VMDependencies() []string {
	return []string{UnitDatabase, UnitQueue, UnitNorth, UnitSouth, UnitNorthd}
}

// Units of the control plane before which the units of a hypervisor on the same host stop.
const (
	UnitDatabase = "openstack-database.service"
	UnitQueue    = "openstack-queue.service"
	UnitNorth    = "openstack-ovn-nb.service"
	UnitSouth    = "openstack-ovn-sb.service"
	UnitNorthd   = "openstack-ovn-northd.service"
)

// OVNSocket returns the socket of OVN's database nb or sb.
func OVNSocket(which string) string { return "run/openstack-ovn-" + which + "/db.sock" }
