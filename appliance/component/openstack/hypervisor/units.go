package hypervisor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/tlsproxy"
	"roost/appliance/spec"
)

// layout has all inputs for rendering the files of a compute host.
type layout struct {
	*deployment.Plan
	*deviceSet
	reserved       int    // MiB of memory that are not available to VMs
	space          int    // MiB of the state partition that are not available for VM disks
	cpus           string // CPUs that VMs share; empty: all, unless some are dedicated
	kvm            bool   // KVM is available
	kernelDatapath bool   // Open vSwitch uses the kernel datapath, not the userspace one
	sharedDisks    bool   // disks from images are in Ceph
	cephClient     bool   // the host has no daemon of Ceph, whose component would write /etc/ceph

	libvirtKeys [3]string // contents of its [openstack.PeerFiles]
}

// fullLayout returns a hypervisor with all optional parts.
func fullLayout() layout {
	return layout{Plan: deployment.FullPlan(), sharedDisks: true, deviceSet: &deviceSet{
		devices:   spec.Devices{{For: spec.ForVMs, Physical: "any"}},
		functions: []deployment.Function{{Device: spec.Device{For: spec.ForSwitch}}},
	}}
}

// Units of a compute host.
const (
	UnitSwitchDatabase = "openstack-ovs-database.service"
	UnitSwitch         = "openstack-ovs-switch.service"
	unitSwitchDevices  = "openstack-ovs-devices.service"
	UnitChassis        = "openstack-ovn-controller.service"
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
	libvirtConf   = deployment.RunDir + "/libvirtd.conf"
	qemuConf      = "etc/libvirt/qemu.conf"
	instancesDir  = "/var/lib/nova/instances"
	libvirtPKI    = deployment.RunDir + "/libvirt"
	qemuPKI       = "/run/libvirt/pki-qemu"
	stubSSHDir    = "/usr/lib/roost/nova"
)

// switchUser runs Open vSwitch. Members of its group may use the switch.
const switchUser = "openvswitch"

// Units returns the services of a compute host.
func (l layout) Units() []deployment.Service {
	compute := deployment.Service{
		Name: unitCompute, Description: "OpenStack nova-compute", User: "nova",
		Groups: []string{"libvirt", switchUser}, Wants: []string{unitGuests},
		Exec: []string{"/usr/bin/nova-compute", "--config-file=%d/nova-compute.conf"},
		Keys: []string{deployment.RunDir + "/nova-compute.conf"}, Uses: []string{deployment.CAFile},
		Writes: []string{"/var/lib/nova"},
		Before: [][]string{{"/bin/sh", "-c", fmt.Sprintf("'cmp -s /%[1]s %[2]s || ! [ -e /%[1]s ] || cp /%[1]s %[2]s'",
			identityFile, "/var/lib/nova/compute_id")}},
		// QEMU's user must traverse the directories that nova creates. The privsep helpers inherit the capabilities,
		// instead of using sudo.
		Lines: append([]string{"Type=exec", "UMask=0022", "WorkingDirectory=/var/lib/nova", "LimitNOFILE=65536",
			deployment.LowMemoryEnv},
			deployment.Capabilities(true, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH", "CAP_FOWNER",
				"CAP_NET_ADMIN",
				"CAP_SYS_ADMIN")...),
	}
	list := append(l.network(), l.libvirtUnits()...)
	if l.Cloud != nil {
		compute.Lines = append(compute.Lines, "Environment=PATH="+stubSSHDir+":/usr/sbin:/usr/bin",
			"Restart=no") // each start needs an admission
		list = append(list, tlsproxy.RelayUnit(tlsproxy.UnitRelayClient, computeKeys))
	}
	if l.sharedDisks {
		compute.Keys = append(compute.Keys, deployment.HypervisorKeyring)
		list = append(list, convertUnit())
	}
	if l.devices.HasPorts() {
		list = append(list, deployment.OrderAfter(sriovUnit(), deployment.UnitQueue, tlsproxy.UnitRelayClient))
	}
	return append(list, deployment.OrderAfter(compute, deployment.UnitDatabase, deployment.UnitQueue,
		tlsproxy.UnitRelayClient))
}

// south returns the address of OVN's southbound database.
func (l layout) south() string {
	if l.Cloud != nil {
		return "unix:/" + tlsproxy.RelayedSocket
	}
	return "unix:/" + deployment.OVNSocket("sb")
}

// network returns the units of Open vSwitch and OVN on this host. The switch's database is repopulated at each boot,
// so it is volatile.
func (l layout) network() []deployment.Service {
	const file = "/" + switchDir + "/conf.db"
	home := []string{"Type=exec", "UMask=0007", "RuntimeDirectory=openvswitch", "RuntimeDirectoryPreserve=yes",
		"Environment=OVS_RUNDIR=/" + switchDir}
	agent := []string{"Type=exec", "WorkingDirectory=/var/lib/neutron", "Group=neutron", "UMask=0007",
		deployment.LowMemoryEnv,
		"SyslogIdentifier=neutron-ovn-metadata-agent"}
	list := []deployment.Service{
		{Name: UnitSwitchDatabase, Description: "Open vSwitch, database", User: switchUser,
			Before: [][]string{{"-/usr/bin/ovsdb-tool", "create", file, "/usr/share/openvswitch/vswitch.ovsschema"}},
			Exec: []string{"/usr/sbin/ovsdb-server", "--remote=punix:/" + switchSocket, "--pidfile", "--unixctl=/" +
				switchDir + "/ovsdb-server.ctl", "-vsyslog:off", file},
			Lines: append(home, "MemoryDenyWriteExecute=yes",
				"ExecStartPost=/usr/bin/ovs-vsctl --no-wait --timeout=20 init -- set Open_vSwitch . "+
					strings.Join(l.switchSettings(), " "))},
		{Name: UnitSwitch, Description: "Open vSwitch", User: switchUser, Wants: []string{UnitSwitchDatabase},
			Exec: []string{"/usr/sbin/ovs-vswitchd", "unix:/" + switchSocket, "--pidfile", "-vsyslog:off"},
			Lines: append(append(home,
				deployment.Capabilities(true, "CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_NET_BROADCAST",
					"CAP_SYS_NICE", "CAP_IPC_LOCK")...), "MemoryDenyWriteExecute=yes",
				"LimitNOFILE=65536", // it needs descriptors for each CPU, port and huge page
				"PrivateDevices=no", "DeviceAllow=/dev/net/tun rw", "RestrictAddressFamilies=AF_PACKET")},
		{Name: UnitChassis, Description: "OVN, flows of this host", User: switchUser, Groups: []string{"neutron"},
			Wants: []string{UnitSwitch},
			Exec: []string{"/usr/bin/ovn-controller", "unix:/" + switchSocket,
				"--unixctl=/" + chassisSocket, "-vsyslog:off"},
			Lines: []string{"Type=exec", "RuntimeDirectory=openstack-ovn-controller", "Environment=OVS_RUNDIR=/" +
				switchDir, "MemoryDenyWriteExecute=yes"}},
		// The per-network proxies that it starts, to which VMs connect, drop all privileges.
		{Name: unitMetadata, Description: "OVN, metadata of machines", User: "root", Unconfined: true,
			Wants: []string{UnitSwitchDatabase}, Keys: []string{deployment.RunDir + "/neutron-metadata.conf"},
			Uses: []string{deployment.CAFile, metadataScriptPath},
			Exec: []string{"/usr/bin/python3", "-P", "/" + metadataScriptPath,
				"--config-file=%d/neutron-metadata.conf"},
			Lines: append(agent, deployment.Capabilities(false, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH",
				"CAP_FOWNER", "CAP_KILL", "CAP_NET_ADMIN", "CAP_NET_BIND_SERVICE",
				"CAP_NET_RAW", "CAP_SETGID", "CAP_SETUID", "CAP_SYS_ADMIN", "CAP_SYS_PTRACE")...)},
	}
	if l.dpdk != nil {
		list[1] = l.dpdk.apply(list[1])
	}
	if l.Cloud != nil {
		list = append(list, deregisterUnit())
	}
	if functions := l.functionsFor(spec.ForSwitch); len(functions) > 0 {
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
func (l layout) switchSettings() (list []string) {
	endpoint := l.Address
	if l.Spec.Tunnel != nil {
		endpoint, _, _ = strings.Cut(l.Spec.Tunnel.Address, "/")
	}
	for _, pair := range [][2]string{
		{"system-id", l.NodeName}, {"hostname", l.NodeName}, {"ovn-remote", l.south()},
		{"ovn-encap-type", "geneve"}, {"ovn-encap-ip", endpoint},
		{"ovn-bridge", "br-int"}, {"ovn-bridge-datapath-type", datapath(l.kernelDatapath)},
	} {
		list = append(list, `external_ids:`+pair[0]+`=\"`+pair[1]+`\"`)
	}
	if l.Cloud == nil { // otherwise see [Agent.PublishGateway]
		list = append(list, `external_ids:ovn-cms-options=\"`+deployment.OptionGateway+`\"`)
	}
	if !l.kernelDatapath && l.dpdk == nil { // guests leave checksums and segmentation to the switch behind their tap
		list = append(list, "other_config:userspace-tso-enable=true")
	}
	return append(list, l.dpdk.switchSettings()...)
}

// libvirtUnits returns libvirtd, virtlogd, which rotates VM logs, and the unit that shuts VMs down with the
// host. That happens after nova-compute has stopped, which would otherwise record that their owners stopped them. That
// unit must not depend on the plan, because its restart would do the same.
func (l layout) libvirtUnits() []deployment.Service {
	home := []string{"RuntimeDirectory=libvirt", "RuntimeDirectoryPreserve=yes"}
	list := []deployment.Service{
		{Name: unitGuestLog, Description: "Logs of virtual machines", User: "root",
			Exec: []string{"/usr/sbin/virtlogd"}, Writes: []string{instancesDir},
			Lines: append(home, "Type=notify", "UMask=0077", "LimitNOFILE=65536", "LogsDirectory=libvirt",
				"PrivateNetwork=yes", "MemoryDenyWriteExecute=yes", "CapabilityBoundingSet=CAP_DAC_OVERRIDE")},
		{Name: unitLibvirt, Description: "Virtual machines", User: "root", Unconfined: true,
			Wants:      []string{unitGuestLog, UnitSwitch},
			Conditions: []string{"After=dbus.service"}, // it exits with D-Bus, and could then not shut VMs down
			Exec:       []string{"/usr/sbin/libvirtd", "--config", "/" + libvirtConf},
			Uses:       []string{libvirtConf, qemuConf, hookScript},
			// VMs outlive libvirtd. For one with a PCI device, it raises QEMU's limit of locked memory, which needs
			// CAP_SYS_RESOURCE, and adds the device to its cgroup and its /dev.
			Lines: append(append(home, "Type=notify", "UMask=0022", "KillMode=process", "Delegate=yes",
				"TasksMax=32768", "LimitNOFILE=65536", "LimitMEMLOCK=64M"),
				deployment.Capabilities(false, "CAP_AUDIT_WRITE", "CAP_BPF", "CAP_CHOWN", "CAP_DAC_OVERRIDE",
					"CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_FSETID", "CAP_IPC_LOCK", "CAP_KILL", "CAP_MKNOD",
					"CAP_NET_ADMIN", "CAP_NET_BIND_SERVICE", "CAP_NET_RAW", "CAP_PERFMON", "CAP_SETGID", "CAP_SETPCAP",
					"CAP_SETUID", "CAP_SYS_ADMIN", "CAP_SYS_CHROOT", "CAP_SYS_NICE",
					"CAP_SYS_PTRACE", "CAP_SYS_RESOURCE")...)},
		{Name: unitGuests, Description: "Virtual machines stop before the host does", User: "root", Unconfined: true,
			Oneshot: true, Wants: []string{unitLibvirt, "virt-guest-shutdown.target"},
			Conditions: []string{"After=" +
				strings.Join(append(deployment.VMDependencies(), UnitChassis, unitDeregister), " ")},
			Exec: []string{"/usr/bin/true"},
			Lines: []string{"RemainAfterExit=yes", "ExecStop=/usr/bin/roostd stop-vms",
				fmt.Sprintf("TimeoutStopSec=%.0fs", (spec.MaxVMGrace + time.Minute).Seconds()),
				"CapabilityBoundingSet=CAP_DAC_OVERRIDE"}},
	}
	if l.Spec.HasHugePages() { // libvirtd looks for the mounts when it starts
		list[1].Wants = append(list[1].Wants, "dev-hugepages.mount", "dev-hugepages1G.mount")
	}
	if l.Cloud != nil {
		list[1] = withTLS(list[1])
	}
	return list
}

// withTLS makes libvirtd accept migrations, and gives QEMU its certificate under the names that it expects.
func withTLS(u deployment.Service) deployment.Service {
	files := openstack.PeerPaths(computeKeys, openstack.CertQEMU)
	u.Exec = append(u.Exec, "--listen")
	u.Wants = append(u.Wants, guestSlice)
	u.Uses = slices.Concat(u.Uses, files, openstack.PeerPaths(computeKeys, openstack.CertLibvirt))
	for _, pair := range [][2]string{{files[0], "server-cert"}, {files[0], "client-cert"}, {files[1], "server-key"},
		{files[1], "client-key"}, {files[2], "ca-cert"}} {
		u.Before = append(u.Before, []string{"/usr/bin/install", "-D", "-m", "0400", "-o", "libvirt-qemu",
			"/" + pair[0], qemuPKI + "/" + pair[1] + ".pem"})
	}
	return u
}

const computeKeys = "var/lib/roost/openstack-compute"

// Predict returns the units and files of a hypervisor, of whose memory Ceph needs storage bytes. They have
// placeholders for the values that only the host can derive, which change whenever those values would.
func Predict(p *deployment.Plan, c *spec.Config, memory, storage int64) deployment.Layout {
	set := &deviceSet{devices: c.Devices}
	for _, d := range c.Devices.For(spec.ForVMs) {
		address := d.PCI + " " + strconv.Itoa(d.Functions)
		set.functions = append(set.functions, deployment.Function{Device: d, Address: address, Netdev: d.PCI})
	}
	return layout{
		Plan: p, deviceSet: set, reserved: openstack.ReservedMemory(c, memory, storage),
		cpus: string(c.CPU.Machines) + " " + string(c.CPU.Platform) + " " + c.OpenStack.MemoryOverhead + " " +
			strconv.FormatBool(c.Kubernetes != nil),
	}
}
