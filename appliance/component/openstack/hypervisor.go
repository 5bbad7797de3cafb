package openstack

import (
	"fmt"
	"strconv"
	"strings"

	"roost/appliance/component"
)

// hypervisor has all inputs for rendering the files of a compute host.
type hypervisor struct {
	*plan
	reserved       int    // MiB of memory that are not available to VMs
	space          int    // MiB of the state partition that are not available for VM disks
	cpus           string // CPUs of VMs; empty: all
	kvm            bool   // KVM is available
	kernelDatapath bool   // Open vSwitch uses the kernel datapath, not the userspace one
}

// Units of a compute host.
const (
	unitSwitchDatabase = "openstack-ovs-database.service"
	unitSwitch         = "openstack-ovs-switch.service"
	unitChassis        = "openstack-ovn-controller.service"
	unitMetadata       = "openstack-ovn-metadata.service"
	unitGuestLog       = "openstack-virtlogd.service"
	unitLibvirt        = "openstack-libvirt.service"
	unitGuests         = "openstack-guests.service"
	unitCompute        = "openstack-nova-compute.service"
	unitConsole        = "openstack-nova-novncproxy.service"
)

const (
	switchDir    = "run/openvswitch" // default run directory of Open vSwitch
	switchSocket = switchDir + "/db.sock"
	libvirtConf  = runDir + "/libvirtd.conf"
	qemuConf     = "etc/libvirt/qemu.conf"
	guestsConf   = "etc/default/libvirt-guests"
	instancesDir = "/var/lib/nova/instances"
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
		// QEMU's user must traverse the directories that nova creates. The privsep helpers inherit the capabilities,
		// instead of using sudo.
		lines: append([]string{"Type=exec", "UMask=0022", "WorkingDirectory=/var/lib/nova", "LimitNOFILE=65536",
			lowMemoryEnv},
			capabilities(true, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_NET_ADMIN",
				"CAP_SYS_ADMIN")...),
	}
	// The console proxy belongs to the control plane, but only sites with VMs need it.
	compute = orderAfter(compute, unitDatabase, unitQueue)
	return append(append(p.network(), p.libvirtUnits()...), compute,
		worker(unitConsole, "nova", "/usr/bin/nova-novncproxy"))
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
	agent := []string{"Type=exec", "WorkingDirectory=/var/lib/neutron", "Group=neutron", "UMask=0007", lowMemoryEnv}
	return []service{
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
				"PrivateDevices=no", "DeviceAllow=/dev/net/tun rw", "RestrictAddressFamilies=AF_PACKET")},
		{name: unitChassis, description: "OVN, flows of this host", user: switchUser, groups: []string{"neutron"},
			wants: []string{unitSwitch},
			exec: []string{"/usr/bin/ovn-controller", "unix:/" + switchSocket,
				"--unixctl=/run/openstack-ovn-controller/ctl", "-vsyslog:off"},
			lines: []string{"Type=exec", "RuntimeDirectory=openstack-ovn-controller", "Environment=OVS_RUNDIR=/" +
				switchDir, "MemoryDenyWriteExecute=yes"}},
		// The per-network proxies that it starts, to which VMs connect, drop all privileges.
		{name: unitMetadata, description: "OVN, metadata of machines", user: "root", unconfined: true,
			wants: []string{unitSwitchDatabase}, keys: []string{runDir + "/neutron-metadata.conf"},
			uses: []string{caFile},
			exec: []string{"/usr/bin/neutron-ovn-metadata-agent", "--config-file=%d/neutron-metadata.conf"},
			lines: append(agent, capabilities(false, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH",
				"CAP_FOWNER", "CAP_KILL", "CAP_NET_ADMIN", "CAP_NET_BIND_SERVICE",
				"CAP_NET_RAW", "CAP_SETGID", "CAP_SETUID", "CAP_SYS_ADMIN", "CAP_SYS_PTRACE")...)},
	}
}

// datapath returns the Open vSwitch datapath type.
func datapath(kernel bool) string {
	if kernel {
		return "system"
	}
	return "netdev"
}

// switchSettings returns the external IDs that OVN reads from the switch's database.
func (p hypervisor) switchSettings() (list []string) {
	for _, pair := range [][2]string{
		{"system-id", p.node}, {"hostname", p.node}, {"ovn-remote", "unix:/" + ovnSocket("sb")},
		{"ovn-encap-type", "geneve"}, {"ovn-encap-ip", p.address},
		{"ovn-bridge", "br-int"}, {"ovn-bridge-datapath-type", datapath(p.kernelDatapath)},
		{"ovn-cms-options", "enable-chassis-as-gw"},
	} {
		list = append(list, `external_ids:`+pair[0]+`=\"`+pair[1]+`\"`)
	}
	return list
}

// libvirtUnits returns libvirtd, virtlogd, which rotates VM logs, and libvirt-guests, which shuts VMs down with the
// host. That happens after nova-compute has stopped, which would otherwise record that their owners stopped them.
func (p hypervisor) libvirtUnits() []service {
	home := []string{"RuntimeDirectory=libvirt", "RuntimeDirectoryPreserve=yes"}
	return []service{
		{name: unitGuestLog, description: "Logs of virtual machines", user: "root",
			exec: []string{"/usr/sbin/virtlogd"}, writes: []string{instancesDir},
			lines: append(home, "Type=notify", "UMask=0077", "LimitNOFILE=65536", "LogsDirectory=libvirt",
				"PrivateNetwork=yes", "MemoryDenyWriteExecute=yes", "CapabilityBoundingSet=CAP_DAC_OVERRIDE")},
		{name: unitLibvirt, description: "Virtual machines", user: "root", unconfined: true,
			wants:      []string{unitGuestLog, unitSwitch},
			conditions: []string{"After=dbus.service"}, // it exits with D-Bus, and could then not shut VMs down
			exec:       []string{"/usr/sbin/libvirtd", "--config", "/" + libvirtConf},
			uses:       []string{libvirtConf, qemuConf},
			// VMs outlive libvirtd.
			lines: append(append(home, "Type=notify", "UMask=0022", "KillMode=process", "Delegate=yes",
				"TasksMax=32768", "LimitNOFILE=65536", "LimitMEMLOCK=64M"),
				capabilities(false, "CAP_AUDIT_WRITE", "CAP_BPF", "CAP_CHOWN", "CAP_DAC_OVERRIDE",
					"CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_FSETID", "CAP_IPC_LOCK", "CAP_KILL", "CAP_MKNOD",
					"CAP_NET_ADMIN", "CAP_NET_BIND_SERVICE", "CAP_NET_RAW", "CAP_PERFMON", "CAP_SETGID", "CAP_SETPCAP",
					"CAP_SETUID", "CAP_SYS_ADMIN", "CAP_SYS_CHROOT", "CAP_SYS_NICE",
					"CAP_SYS_PTRACE", "CAP_SYS_RESOURCE")...)},
		{name: unitGuests, description: "Virtual machines stop before the host does", user: "root", unconfined: true,
			oneshot: true, wants: []string{unitLibvirt, "virt-guest-shutdown.target"},
			conditions: []string{"After=" + strings.Join(append(vmDependencies(), unitChassis), " ")},
			exec:       []string{"/usr/lib/libvirt/libvirt-guests.sh", "start"},
			lines: []string{"RemainAfterExit=yes", "ExecStop=/usr/lib/libvirt/libvirt-guests.sh stop",
				"TimeoutStopSec=100s", "CapabilityBoundingSet=CAP_DAC_OVERRIDE"}},
	}
}

// files returns the configuration and units of a compute host, except the CA certificate.
func (p hypervisor) files() []component.File {
	list := []component.File{
		p.compute(), p.metadata(),
		{Path: libvirtConf, Mode: 0o644, Text: lines(`unix_sock_group = "libvirt"`, `unix_sock_ro_perms = "0770"`,
			`unix_sock_rw_perms = "0770"`, `auth_unix_ro = "none"`,
			`auth_unix_rw = "none"`)},
		// VMs are confined by their user, seccomp and a private /dev.
		{
			Path: qemuConf, Mode: 0o644,
			Text: lines(`user = "libvirt-qemu"`, `group = "kvm"`, `security_driver = "none"`,
				`vnc_listen = "127.0.0.1"`, `max_core = 0`),
		},
		{
			Path: guestsConf, Mode: 0o644,
			Text: lines("ON_BOOT=ignore", "ON_SHUTDOWN=shutdown", "PARALLEL_SHUTDOWN=8", "SHUTDOWN_TIMEOUT=60"),
		},
	}
	for _, u := range p.units() {
		list = append(list, u.unit().File())
	}
	return list
}

func lines(list ...string) string { return strings.Join(list, "\n") + "\n" }

// compute returns nova-compute's configuration.
func (p hypervisor) compute() component.File {
	kind, shared := "qemu", []string{}
	if p.kvm {
		kind = "kvm"
	}
	if p.cpus != "" {
		shared = []string{"cpu_shared_set", p.cpus}
	}
	helper := []string{"helper_command", "/usr/bin/privsep-helper"}
	return settings(
		"nova-compute.conf",
		section{
			"DEFAULT",
			[]string{
				"transport_url",
				p.queue(),
				"my_ip",
				p.address,
				"host",
				p.node,
				"state_path",
				"/var/lib/nova",
				"instances_path",
				instancesDir,
				"compute_driver",
				"libvirt.LibvirtDriver",
				"resume_guests_state_on_host_boot",
				"true",
				"periodic_fuzzy_delay",
				"0",
				"reserved_host_memory_mb",
				strconv.Itoa(p.reserved),
				"reserved_host_disk_mb",
				strconv.Itoa(p.space),
				"allow_resize_to_same_host",
				"true",
			},
		},
		section{"compute", shared},
		section{"libvirt", []string{"virt_type", kind}},
		// Debian's QEMU has no SPICE, and consoles are reachable only through the site's console proxy.
		section{"vnc", []string{"enabled", "true", "server_listen", "127.0.0.1", "server_proxyclient_address",
			"127.0.0.1", "novncproxy_base_url", p.url(portConsole, "/vnc_lite.html")}},
		section{"spice", []string{"enabled", "false"}},
		section{"os_vif_ovs", []string{"ovsdb_connection", "unix:/" + switchSocket}},
		section{"vif_plug_ovs_privileged", helper}, section{"vif_plug_linux_bridge_privileged", helper},
		section{"nova_sys_admin", helper}, section{"privsep_osbrick", helper},
		section{"glance", []string{"region_name", p.spec.Region, "cafile", "/" + caFile}},
		p.access("service_user", "nova", "send_service_user_token", "true"), p.access("placement", "nova"),
		p.access("neutron", "nova"),
		p.access("cinder", "nova", "catalog_info", "volumev3::internalURL", "os_region_name", p.spec.Region),
		section{"oslo_concurrency", []string{"lock_path", "/var/lib/nova/tmp"}},
		section{"oslo_messaging_notifications", []string{"driver", "noop"}})
}

// metadata returns the configuration of the agent that proxies the metadata requests of VMs to nova.
func (p hypervisor) metadata() component.File {
	return settings("neutron-metadata.conf",
		section{"DEFAULT", []string{"state_path", "/var/lib/neutron", "host", p.node, "nova_metadata_protocol",
			"https", "nova_metadata_host", p.address,
			"nova_metadata_port", fmt.Sprint(8775), "auth_ca_cert", "/" + caFile, "metadata_proxy_shared_secret",
			p.secrets[secretMetadata],
			"metadata_proxy_user", "neutron", "metadata_proxy_group", "neutron"}},
		// it already runs as root with the capabilities that it needs
		section{"agent", []string{"root_helper", "/usr/bin/env"}},
		section{"ovn", []string{"ovn_sb_connection", "unix:/" + ovnSocket("sb")}},
		section{"ovs", []string{"ovsdb_connection", "unix:/" + switchSocket}},
		section{"oslo_concurrency", []string{"lock_path", "/var/lib/neutron/tmp"}})
}
