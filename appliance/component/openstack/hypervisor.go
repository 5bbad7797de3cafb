package openstack

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
)

// hypervisor has all inputs for rendering the files of a compute host.
type hypervisor struct {
	*plan
	*deviceSet
	reserved       int    // MiB of memory that are not available to VMs
	space          int    // MiB of the state partition that are not available for VM disks
	cpus           string // CPUs that VMs share; empty: all, unless some are dedicated
	kvm            bool   // KVM is available
	kernelDatapath bool   // Open vSwitch uses the kernel datapath, not the userspace one
	sharedDisks    bool   // disks from images are in Ceph
	cephClient     bool   // the host has no daemon of Ceph, whose component would write /etc/ceph

	libvirtKeys [3]string // contents of its [peerFiles]
}

// fullHypervisor returns a hypervisor with all optional parts.
func fullHypervisor() hypervisor {
	return hypervisor{plan: fullPlan(), sharedDisks: true, deviceSet: &deviceSet{
		devices:   spec.Devices{{For: spec.ForVMs, Physical: "any"}},
		functions: []Function{{Device: spec.Device{For: spec.ForSwitch}}},
	}}
}

// Units of a compute host.
const (
	unitSwitchDatabase = "openstack-ovs-database.service"
	unitSwitch         = "openstack-ovs-switch.service"
	unitSwitchDevices  = "openstack-ovs-devices.service"
	unitChassis        = "openstack-ovn-controller.service"
	unitMetadata       = "openstack-ovn-metadata.service"
	unitSRIOV          = "openstack-neutron-sriov.service"
	unitGuestLog       = "openstack-virtlogd.service"
	unitLibvirt        = "openstack-libvirt.service"
	unitGuests         = "openstack-guests.service"
	guestSlice         = "machine.slice"
	unitCompute        = "openstack-nova-compute.service"
)

const (
	switchDir     = "run/openvswitch" // default run directory of Open vSwitch
	switchSocket  = switchDir + "/db.sock"
	chassisSocket = "run/openstack-ovn-controller/ctl"
	libvirtConf   = runDir + "/libvirtd.conf"
	qemuConf      = "etc/libvirt/qemu.conf"
	instancesDir  = "/var/lib/nova/instances"
	libvirtPKI    = runDir + "/libvirt"
	qemuPKI       = "/run/libvirt/pki-qemu"
	stubSSHDir    = "/usr/lib/roost/nova"
)

// switchUser runs Open vSwitch. Members of its group may use the switch.
const switchUser = "openvswitch"

// units returns the services of a compute host.
func (p hypervisor) units() []service {
	compute := service{
		name: unitCompute, description: "OpenStack nova-compute", user: "nova",
		groups: []string{"libvirt", switchUser}, wants: []string{unitGuests},
		exec: []string{"/usr/bin/nova-compute", "--config-file=%d/nova-compute.conf"},
		keys: []string{runDir + "/nova-compute.conf"}, uses: []string{caFile},
		writes: []string{"/var/lib/nova"},
		before: [][]string{{"/bin/sh", "-c", fmt.Sprintf("'cmp -s /%[1]s %[2]s || ! [ -e /%[1]s ] || cp /%[1]s %[2]s'",
			identityFile, "/var/lib/nova/compute_id")}},
		// QEMU's user must traverse the directories that nova creates. The privsep helpers inherit the capabilities,
		// instead of using sudo.
		lines: append([]string{"Type=exec", "UMask=0022", "WorkingDirectory=/var/lib/nova", "LimitNOFILE=65536",
			lowMemoryEnv},
			capabilities(true, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_NET_ADMIN",
				"CAP_SYS_ADMIN")...),
	}
	list := append(p.network(), p.libvirtUnits()...)
	if p.cloud != nil {
		compute.lines = append(compute.lines, "Environment=PATH="+stubSSHDir+":/usr/sbin:/usr/bin",
			"Restart=no") // each start needs an admission
		list = append(list, relayUnit(unitRelayClient, computeKeys))
	}
	if p.sharedDisks {
		compute.keys = append(compute.keys, hypervisorKeyring)
		list = append(list, convertUnit())
	}
	if p.devices.HasPorts() {
		list = append(list, orderAfter(sriovUnit(), unitQueue, unitRelayClient))
	}
	return append(list, orderAfter(compute, unitDatabase, unitQueue, unitRelayClient))
}

// south returns the address of OVN's southbound database.
func (p hypervisor) south() string {
	if p.cloud != nil {
		return "unix:/" + relayedSocket
	}
	return "unix:/" + ovnSocket("sb")
}

// capabilities returns the unit lines that limit a service to the named capabilities. A user other than root has them
// only if they are ambient.
func capabilities(ambient bool, names ...string) []string {
	list := []string{"CapabilityBoundingSet=" + strings.Join(names, " ")}
	if ambient {
		list = append(list, "AmbientCapabilities="+strings.Join(names, " "))
	}
	return list
}

// network returns the units of Open vSwitch and OVN on this host. The switch's database is repopulated at each boot,
// so it is volatile.
func (p hypervisor) network() []service {
	const file = "/" + switchDir + "/conf.db"
	home := []string{"Type=exec", "UMask=0007", "RuntimeDirectory=openvswitch", "RuntimeDirectoryPreserve=yes",
		"Environment=OVS_RUNDIR=/" + switchDir}
	agent := []string{"Type=exec", "WorkingDirectory=/var/lib/neutron", "Group=neutron", "UMask=0007", lowMemoryEnv,
		"SyslogIdentifier=neutron-ovn-metadata-agent"}
	list := []service{
		{name: unitSwitchDatabase, description: "Open vSwitch, database", user: switchUser,
			before: [][]string{{"-/usr/bin/ovsdb-tool", "create", file, "/usr/share/openvswitch/vswitch.ovsschema"}},
			exec: []string{"/usr/sbin/ovsdb-server", "--remote=punix:/" + switchSocket, "--pidfile", "--unixctl=/" +
				switchDir + "/ovsdb-server.ctl", "-vsyslog:off", file},
			lines: append(home, "MemoryDenyWriteExecute=yes",
				"ExecStartPost=/usr/bin/ovs-vsctl --no-wait --timeout=20 init -- set Open_vSwitch . "+
					strings.Join(p.switchSettings(), " "))},
		{name: unitSwitch, description: "Open vSwitch", user: switchUser, wants: []string{unitSwitchDatabase},
			exec: []string{"/usr/sbin/ovs-vswitchd", "unix:/" + switchSocket, "--pidfile", "-vsyslog:off"},
			lines: append(append(home, capabilities(true, "CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_NET_BROADCAST",
				"CAP_SYS_NICE", "CAP_IPC_LOCK")...), "MemoryDenyWriteExecute=yes",
				"LimitNOFILE=65536", // it needs descriptors for each CPU, port and huge page
				"PrivateDevices=no", "DeviceAllow=/dev/net/tun rw", "RestrictAddressFamilies=AF_PACKET")},
		{name: unitChassis, description: "OVN, flows of this host", user: switchUser, groups: []string{"neutron"},
			wants: []string{unitSwitch},
			exec: []string{"/usr/bin/ovn-controller", "unix:/" + switchSocket,
				"--unixctl=/" + chassisSocket, "-vsyslog:off"},
			lines: []string{"Type=exec", "RuntimeDirectory=openstack-ovn-controller", "Environment=OVS_RUNDIR=/" +
				switchDir, "MemoryDenyWriteExecute=yes"}},
		// The per-network proxies that it starts, to which VMs connect, drop all privileges.
		{name: unitMetadata, description: "OVN, metadata of machines", user: "root", unconfined: true,
			wants: []string{unitSwitchDatabase}, keys: []string{runDir + "/neutron-metadata.conf"},
			uses: []string{caFile, metadataScriptPath},
			exec: []string{"/usr/bin/python3", "-P", "/" + metadataScriptPath,
				"--config-file=%d/neutron-metadata.conf"},
			lines: append(agent, capabilities(false, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH",
				"CAP_FOWNER", "CAP_KILL", "CAP_NET_ADMIN", "CAP_NET_BIND_SERVICE",
				"CAP_NET_RAW", "CAP_SETGID", "CAP_SETUID", "CAP_SYS_ADMIN", "CAP_SYS_PTRACE")...)},
	}
	if p.dpdk != nil {
		list[1] = p.dpdk.apply(list[1])
	}
	if p.cloud != nil {
		list = append(list, deregisterUnit())
	}
	if functions := p.functionsFor(spec.ForSwitch); len(functions) > 0 {
		list = append(list, switchDevicesUnit(functions))
	}
	return list
}

// datapath returns the Open vSwitch datapath type.
func datapath(kernel bool) string {
	if kernel {
		return "system"
	}
	return "netdev"
}

// switchSettings returns what OVN and the switch read from the switch's database.
func (p hypervisor) switchSettings() (list []string) {
	endpoint := p.address
	if p.spec.Tunnel != nil {
		endpoint, _, _ = strings.Cut(p.spec.Tunnel.Address, "/")
	}
	for _, pair := range [][2]string{
		{"system-id", p.node}, {"hostname", p.node}, {"ovn-remote", p.south()},
		{"ovn-encap-type", "geneve"}, {"ovn-encap-ip", endpoint},
		{"ovn-bridge", "br-int"}, {"ovn-bridge-datapath-type", datapath(p.kernelDatapath)},
		{"ovn-cms-options", optionGateway},
	} {
		list = append(list, `external_ids:`+pair[0]+`=\"`+pair[1]+`\"`)
	}
	if !p.kernelDatapath && p.dpdk == nil { // guests leave checksums and segmentation to the switch behind their tap
		list = append(list, "other_config:userspace-tso-enable=true")
	}
	return append(list, p.dpdk.switchSettings()...)
}

// libvirtUnits returns libvirtd, virtlogd, which rotates VM logs, and the unit that shuts VMs down with the
// host. That happens after nova-compute has stopped, which would otherwise record that their owners stopped them. That
// unit must not depend on the plan, because its restart would do the same.
func (p hypervisor) libvirtUnits() []service {
	home := []string{"RuntimeDirectory=libvirt", "RuntimeDirectoryPreserve=yes"}
	list := []service{
		{name: unitGuestLog, description: "Logs of virtual machines", user: "root",
			exec: []string{"/usr/sbin/virtlogd"}, writes: []string{instancesDir},
			lines: append(home, "Type=notify", "UMask=0077", "LimitNOFILE=65536", "LogsDirectory=libvirt",
				"PrivateNetwork=yes", "MemoryDenyWriteExecute=yes", "CapabilityBoundingSet=CAP_DAC_OVERRIDE")},
		{name: unitLibvirt, description: "Virtual machines", user: "root", unconfined: true,
			wants:      []string{unitGuestLog, unitSwitch},
			conditions: []string{"After=dbus.service"}, // it exits with D-Bus, and could then not shut VMs down
			exec:       []string{"/usr/sbin/libvirtd", "--config", "/" + libvirtConf},
			uses:       []string{libvirtConf, qemuConf, hookScript},
			// VMs outlive libvirtd. For one with a PCI device, it raises QEMU's limit of locked memory, which needs
			// CAP_SYS_RESOURCE, and adds the device to its cgroup and its /dev.
			lines: append(append(home, "Type=notify", "UMask=0022", "KillMode=process", "Delegate=yes",
				"TasksMax=32768", "LimitNOFILE=65536", "LimitMEMLOCK=64M"),
				capabilities(false, "CAP_AUDIT_WRITE", "CAP_BPF", "CAP_CHOWN", "CAP_DAC_OVERRIDE",
					"CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_FSETID", "CAP_IPC_LOCK", "CAP_KILL", "CAP_MKNOD",
					"CAP_NET_ADMIN", "CAP_NET_BIND_SERVICE", "CAP_NET_RAW", "CAP_PERFMON", "CAP_SETGID", "CAP_SETPCAP",
					"CAP_SETUID", "CAP_SYS_ADMIN", "CAP_SYS_CHROOT", "CAP_SYS_NICE",
					"CAP_SYS_PTRACE", "CAP_SYS_RESOURCE")...)},
		{name: unitGuests, description: "Virtual machines stop before the host does", user: "root", unconfined: true,
			oneshot: true, wants: []string{unitLibvirt, "virt-guest-shutdown.target"},
			conditions: []string{"After=" + strings.Join(append(vmDependencies(), unitChassis, unitDeregister), " ")},
			exec:       []string{"/usr/bin/true"},
			lines: []string{"RemainAfterExit=yes", "ExecStop=/usr/bin/roostd stop-vms",
				fmt.Sprintf("TimeoutStopSec=%.0fs", (spec.MaxVMGrace + time.Minute).Seconds()),
				"CapabilityBoundingSet=CAP_DAC_OVERRIDE"}},
	}
	if p.spec.HasHugePages() { // libvirtd looks for the mounts when it starts
		list[1].wants = append(list[1].wants, "dev-hugepages.mount", "dev-hugepages1G.mount")
	}
	if p.cloud != nil {
		list[1] = withTLS(list[1])
	}
	return list
}

// withTLS makes libvirtd accept migrations, and gives QEMU its certificate under the names that it expects.
func withTLS(u service) service {
	files := peerPaths(computeKeys, certQEMU)
	u.exec, u.wants = append(u.exec, "--listen"), append(u.wants, guestSlice)
	u.uses = slices.Concat(u.uses, files, peerPaths(computeKeys, certLibvirt))
	for _, pair := range [][2]string{{files[0], "server-cert"}, {files[0], "client-cert"}, {files[1], "server-key"},
		{files[1], "client-key"}, {files[2], "ca-cert"}} {
		u.before = append(u.before, []string{"/usr/bin/install", "-D", "-m", "0400", "-o", "libvirt-qemu",
			"/" + pair[0], qemuPKI + "/" + pair[1] + ".pem"})
	}
	return u
}
