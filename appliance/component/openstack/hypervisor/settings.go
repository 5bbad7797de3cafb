package hypervisor

import (
	"cmp"
	_ "embed"
	"net"
	"strconv"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/oslo"
	"roost/appliance/component/openstack/tlsproxy"
	"roost/appliance/spec"
)

//go:embed metadata_agent.py
var metadataScript string

const metadataScriptPath = deployment.RunDir + "/metadata_agent.py"

// Files returns the configuration and units of a compute host, except the CA certificate.
func (l layout) Files() []component.File {
	list := append([]component.File{l.compute(), l.metadata(), hookFile(l.Plan), {
		Path: graceFile, Mode: 0o644, Text: lines(l.Spec.Grace().String()),
	}, {
		Path: metadataScriptPath, Mode: 0o644, Text: metadataScript,
	}}, append(l.libvirtFiles(), l.cephFiles()...)...)
	if owner := cmp.Or(l.Owner, l.Address); l.Cloud != nil {
		list = append(list, tlsproxy.RelayFile(tlsproxy.UnitRelayClient, tlsproxy.Relay{Routes: map[string]string{
			deployment.RelayedQueue:      net.JoinHostPort(owner, tlsproxy.PortQueue),
			"/" + tlsproxy.RelayedSocket: net.JoinHostPort(owner, tlsproxy.PortSouth),
		}}))
	}
	if l.devices.HasPorts() {
		list = append(list, l.sriovAgent())
	}
	if l.dpdk != nil {
		list = append(list, l.dpdk.file())
	}
	for _, u := range l.Units() {
		list = append(list, u.Unit().File())
	}
	return list
}

func lines(list ...string) string { return strings.Join(list, "\n") + "\n" }

// libvirtFiles returns the settings of libvirt and QEMU. VMs are confined by their user, seccomp and a private /dev.
func (l layout) libvirtFiles() (list []component.File) {
	daemon := lines(`unix_sock_group = "libvirt"`, `unix_sock_ro_perms = "0770"`, `unix_sock_rw_perms = "0770"`,
		`auth_unix_ro = "none"`, `auth_unix_rw = "none"`)
	qemu := lines(`user = "libvirt-qemu"`, `group = "kvm"`, `security_driver = "none"`, `vnc_listen = "127.0.0.1"`,
		`max_core = 0`)
	if l.Cloud != nil {
		names := [3]string{libvirtPKI + "/clientcert.pem", libvirtPKI + "/clientkey.pem", libvirtPKI + "/cacert.pem"}
		for i, name := range names {
			list = append(list, component.File{Path: name, Mode: 0o600, Text: l.libvirtKeys[i]})
		}
		daemon += lines(`listen_tls = 1`, `listen_addr = "`+l.Address+`"`, `cert_file = "/`+names[0]+`"`,
			`key_file = "/`+names[1]+`"`, `ca_file = "/`+names[2]+`"`,
			`host_uuid_source = "machine-id"`) // some boards share their SMBIOS UUID
		daemon += allowedNames(l.Plan)
		qemu += lines(`default_tls_x509_cert_dir = "`+qemuPKI+`"`, `default_tls_x509_verify = 1`, `vnc_tls = 1`,
			`vnc_tls_x509_verify = 1`, `migrate_tls_force = 1`)
	}
	return append(list, component.File{Path: libvirtConf, Mode: 0o644, Text: daemon},
		component.File{Path: qemuConf, Mode: 0o644, Text: qemu})
}

// driver returns the settings of nova's libvirt driver.
func (l layout) driver() oslo.Section {
	// Each disk or NIC of a q35 VM needs a PCIe port. libvirt would leave only one free for hot-plugging.
	s := oslo.NewSection("libvirt", "virt_type", "qemu", "num_pcie_ports", "14")
	if l.kvm {
		s.Values[1] = "kvm"
	}
	s.Values = append(s.Values, "hw_disk_discard", "unmap") // guests return unused space
	if l.Spec.CPUModel != "" {
		s.Values = append(s.Values, "cpu_mode", "custom", "cpu_models", l.Spec.CPUModel)
	}
	if l.Cloud != nil {
		// A VM that changes its memory faster than that is copied gets throttled, and at last paused for the rest.
		s.Values = append(s.Values, "live_migration_uri", "qemu+tls://%s/system?pkipath=/"+libvirtPKI,
			"live_migration_inbound_addr", l.Address, "live_migration_with_native_tls", "true",
			"live_migration_permit_auto_converge", "true", "live_migration_timeout_action", "force_complete",
			"live_migration_downtime_delay", "3", // its ten steps from 50 to 500 ms take as long as the timeout
			"live_migration_completion_timeout", "30") // seconds for each GiB, and at least 2 GiB
	}
	if l.sharedDisks {
		s.Values = append(s.Values, "images_type", "rbd", "images_rbd_pool", "cinder", "images_rbd_ceph_conf",
			"/"+deployment.HypervisorConf, "rbd_user", l.CephUser("cinder"), "rbd_secret_uuid", l.Ceph.FSID)
	}
	return s
}

// transportURL returns the URL at which this host reaches the message queue.
func (l layout) transportURL() string {
	if l.Cloud != nil {
		return l.QueueURL(deployment.RelayedQueue)
	}
	return l.QueueURL(deployment.LocalQueue)
}

// compute returns nova-compute's configuration.
func (l layout) compute() component.File {
	listen := consoleAddress(l.Plan)
	console := consoleAddress(l.Plan)
	reserved := l.space
	if l.sharedDisks {
		reserved = 0
	}
	var cpus []string
	if l.cpus != "" {
		cpus = []string{"cpu_shared_set", l.cpus}
	}
	if l.Spec.DedicatedCPUs != "" {
		cpus = append(cpus, "cpu_dedicated_set", string(l.Spec.DedicatedCPUs))
	}
	helper := []string{"helper_command", "/usr/bin/privsep-helper"}
	return deployment.SettingsFile("nova-compute.conf",
		oslo.NewSection("DEFAULT", append([]string{"transport_url", l.transportURL(), "my_ip", l.Address, "host",
			l.NodeName,
			"state_path", "/var/lib/nova", "instances_path", instancesDir, "compute_driver",
			"libvirt.LibvirtDriver",
			"resume_guests_state_on_host_boot", "true", "periodic_fuzzy_delay", "0",
			"reserved_host_memory_mb", strconv.Itoa(l.reserved), "reserved_host_disk_mb", strconv.Itoa(reserved),
			"allow_resize_to_same_host", "true"}, l.dpdk.reservedPages()...)...),
		oslo.NewSection("compute", cpus...), l.driver(), l.PCI(l.functionsFor(spec.ForVMs)),
		// Debian's QEMU has no SPICE, and consoles are reachable only through the site's console proxy.
		oslo.NewSection("vnc", "enabled", "true", "server_listen", listen, "server_proxyclient_address", console,
			"novncproxy_base_url", l.URL(deployment.PortConsole, "/vnc_lite.html")),
		oslo.NewSection("spice", "enabled", "false"),
		// Nova's comparison can refuse a migration between equal hosts (bug 2039803). libvirt makes its own.
		oslo.NewSection("workarounds", "skip_cpu_compare_on_dest", "true"),
		deployment.Reconnects(),
		// Wait an hour instead of 3 minutes for a boot volume, because cinder copies an image that is not raw.
		oslo.NewSection("DEFAULT", "block_device_allocate_retries", "1200"),
		oslo.NewSection("os_vif_ovs", "ovsdb_connection", "unix:/"+switchSocket),
		oslo.NewSection("vif_plug_ovs_privileged", helper...),
		oslo.NewSection("vif_plug_linux_bridge_privileged", helper...),
		oslo.NewSection("nova_sys_admin", helper...),
		oslo.NewSection("privsep_osbrick", helper...),
		oslo.NewSection("glance", "region_name", l.Spec.Region, "cafile", "/"+deployment.CAFile),
		l.Access("service_user", "nova", "send_service_user_token", "true"), l.Access("placement", "nova"),
		l.Access("neutron", "nova"),
		l.Access("cinder", "nova", "catalog_info", "volumev3::internalURL", "os_region_name", l.Spec.Region),
		oslo.NewSection("oslo_concurrency", "lock_path", "/var/lib/nova/tmp"),
		oslo.NewSection("oslo_messaging_notifications", "driver", "noop"))
}

// metadata returns the configuration of the agent that proxies the metadata requests of VMs to nova.
func (l layout) metadata() component.File {
	return deployment.SettingsFile("neutron-metadata.conf",
		oslo.NewSection("DEFAULT", "state_path", "/var/lib/neutron", "host", l.NodeName, "nova_metadata_protocol",
			"https", "nova_metadata_host", l.Endpoint(), "nova_metadata_port", "8775", "auth_ca_cert",
			"/"+deployment.CAFile,
			"metadata_proxy_shared_secret", l.Secrets[openstack.SecretMetadata],
			"metadata_proxy_user", "neutron", "metadata_proxy_group", "neutron"),
		// it already runs as root with the capabilities that it needs
		oslo.NewSection("agent", "root_helper", "/usr/bin/env"),
		// neutron's own, and that to stop the proxy of a network whose last VM has left
		oslo.NewSection("privsep", "capabilities",
			"CAP_SYS_ADMIN,CAP_NET_ADMIN,CAP_DAC_OVERRIDE,CAP_DAC_READ_SEARCH,CAP_SYS_PTRACE,CAP_KILL"),
		oslo.NewSection("ovn", "ovn_sb_connection", l.south()),
		oslo.NewSection("ovs", "ovsdb_connection", "unix:/"+switchSocket),
		oslo.NewSection("oslo_concurrency", "lock_path", "/var/lib/neutron/tmp"))
}

// allowedNames returns the line of libvirtd.conf with the peers, or "".
func allowedNames(p *deployment.Plan) string {
	names := p.PeerNames()
	if names == nil {
		return ""
	}
	for i, name := range names {
		names[i] = `"CN=` + name + `"` // a DNS label has no wildcard or quote
	}
	return lines("tls_allowed_dn_list = [" + strings.Join(names, ", ") + "]")
}
