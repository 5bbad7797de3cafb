package openstack

import (
	"cmp"
	_ "embed"
	"net"
	"strconv"
	"strings"

	"roost/appliance/component"
	"roost/appliance/spec"
)

//go:embed metadata_agent.py
var metadataScript string

const metadataScriptPath = runDir + "/metadata_agent.py"

// files returns the configuration and units of a compute host, except the CA certificate.
func (p hypervisor) files() []component.File {
	list := append([]component.File{p.compute(), p.metadata(), hookFile(p.plan), {
		Path: graceFile, Mode: 0o644, Text: lines(p.spec.Grace().String()),
	}, {
		Path: metadataScriptPath, Mode: 0o644, Text: metadataScript,
	}}, append(p.libvirtFiles(), p.cephFiles()...)...)
	if owner := cmp.Or(p.owner, p.address); p.cloud != nil {
		list = append(list, relayFile(unitRelayClient, Relay{Routes: map[string]string{
			relayedQueue: net.JoinHostPort(owner, portQueue), "/" + relayedSocket: net.JoinHostPort(owner, portSouth),
		}}))
	}
	if p.devices.HasPorts() {
		list = append(list, p.sriovAgent())
	}
	if p.dpdk != nil {
		list = append(list, p.dpdk.file())
	}
	for _, u := range p.units() {
		list = append(list, u.unit().File())
	}
	return list
}

func lines(list ...string) string { return strings.Join(list, "\n") + "\n" }

// libvirtFiles returns the settings of libvirt and QEMU. VMs are confined by their user, seccomp and a private /dev.
func (p hypervisor) libvirtFiles() (list []component.File) {
	daemon := lines(`unix_sock_group = "libvirt"`, `unix_sock_ro_perms = "0770"`, `unix_sock_rw_perms = "0770"`,
		`auth_unix_ro = "none"`, `auth_unix_rw = "none"`)
	qemu := lines(`user = "libvirt-qemu"`, `group = "kvm"`, `security_driver = "none"`, `vnc_listen = "127.0.0.1"`,
		`max_core = 0`)
	if p.cloud != nil {
		names := [3]string{libvirtPKI + "/clientcert.pem", libvirtPKI + "/clientkey.pem", libvirtPKI + "/cacert.pem"}
		for i, name := range names {
			list = append(list, component.File{Path: name, Mode: 0o600, Text: p.libvirtKeys[i]})
		}
		daemon += lines(`listen_tls = 1`, `listen_addr = "`+p.address+`"`, `cert_file = "/`+names[0]+`"`,
			`key_file = "/`+names[1]+`"`, `ca_file = "/`+names[2]+`"`,
			`host_uuid_source = "machine-id"`) // some boards share their SMBIOS UUID
		daemon += allowedNames(p.plan)
		qemu += lines(`default_tls_x509_cert_dir = "`+qemuPKI+`"`, `default_tls_x509_verify = 1`, `vnc_tls = 1`,
			`vnc_tls_x509_verify = 1`, `migrate_tls_force = 1`)
	}
	return append(list, component.File{Path: libvirtConf, Mode: 0o644, Text: daemon},
		component.File{Path: qemuConf, Mode: 0o644, Text: qemu})
}

// driver returns the settings of nova's libvirt driver.
func (p hypervisor) driver() section {
	// Each disk or NIC of a q35 VM needs a PCIe port. libvirt would leave only one free for hot-plugging.
	s := section{"libvirt", []string{"virt_type", "qemu", "num_pcie_ports", "14"}}
	if p.kvm {
		s.values[1] = "kvm"
	}
	s.values = append(s.values, "hw_disk_discard", "unmap") // guests return unused space
	if p.spec.CPUModel != "" {
		s.values = append(s.values, "cpu_mode", "custom", "cpu_models", p.spec.CPUModel)
	}
	if p.cloud != nil {
		// A VM that changes its memory faster than that is copied gets throttled, and at last paused for the rest.
		s.values = append(s.values, "live_migration_uri", "qemu+tls://%s/system?pkipath=/"+libvirtPKI,
			"live_migration_inbound_addr", p.address, "live_migration_with_native_tls", "true",
			"live_migration_permit_auto_converge", "true", "live_migration_timeout_action", "force_complete",
			"live_migration_downtime_delay", "3", // its ten steps from 50 to 500 ms take as long as the timeout
			"live_migration_completion_timeout", "30") // seconds for each GiB, and at least 2 GiB
	}
	if p.sharedDisks {
		s.values = append(s.values, "images_type", "rbd", "images_rbd_pool", "cinder", "images_rbd_ceph_conf",
			"/"+hypervisorConf, "rbd_user", p.cephUser("cinder"), "rbd_secret_uuid", p.ceph.FSID)
	}
	return s
}

// transportURL returns the URL at which this host reaches the message queue.
func (p hypervisor) transportURL() string {
	if p.cloud != nil {
		return p.queueURL(relayedQueue)
	}
	return p.queueURL(localQueue)
}

// compute returns nova-compute's configuration.
func (p hypervisor) compute() component.File {
	listen, console, reserved := consoleAddress(p.plan), consoleAddress(p.plan), p.space
	if p.sharedDisks {
		reserved = 0
	}
	var cpus []string
	if p.cpus != "" {
		cpus = []string{"cpu_shared_set", p.cpus}
	}
	if p.spec.DedicatedCPUs != "" {
		cpus = append(cpus, "cpu_dedicated_set", string(p.spec.DedicatedCPUs))
	}
	helper := []string{"helper_command", "/usr/bin/privsep-helper"}
	return settings("nova-compute.conf",
		section{"DEFAULT", append([]string{"transport_url", p.transportURL(), "my_ip", p.address, "host", p.node,
			"state_path", "/var/lib/nova", "instances_path", instancesDir, "compute_driver", "libvirt.LibvirtDriver",
			"resume_guests_state_on_host_boot", "true", "periodic_fuzzy_delay", "0",
			"reserved_host_memory_mb", strconv.Itoa(p.reserved), "reserved_host_disk_mb", strconv.Itoa(reserved),
			"allow_resize_to_same_host", "true"}, p.dpdk.reservedPages()...)},
		section{"compute", cpus}, p.driver(), p.pci(p.functionsFor(spec.ForVMs)),
		// Debian's QEMU has no SPICE, and consoles are reachable only through the site's console proxy.
		section{"vnc", []string{"enabled", "true", "server_listen", listen, "server_proxyclient_address", console,
			"novncproxy_base_url", p.url(portConsole, "/vnc_lite.html")}},
		section{"spice", []string{"enabled", "false"}},
		// Nova's comparison can refuse a migration between equal hosts (bug 2039803). libvirt makes its own.
		section{"workarounds", []string{"skip_cpu_compare_on_dest", "true"}}, reconnects(),
		// Wait an hour instead of 3 minutes for a boot volume, because cinder copies an image that is not raw.
		section{"DEFAULT", []string{"block_device_allocate_retries", "1200"}},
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
			"https", "nova_metadata_host", p.endpoint(), "nova_metadata_port", "8775", "auth_ca_cert", "/" + caFile,
			"metadata_proxy_shared_secret", p.secrets[secretMetadata],
			"metadata_proxy_user", "neutron", "metadata_proxy_group", "neutron"}},
		// it already runs as root with the capabilities that it needs
		section{"agent", []string{"root_helper", "/usr/bin/env"}},
		// neutron's own, and that to stop the proxy of a network whose last VM has left
		section{"privsep", []string{"capabilities",
			"CAP_SYS_ADMIN,CAP_NET_ADMIN,CAP_DAC_OVERRIDE,CAP_DAC_READ_SEARCH,CAP_SYS_PTRACE,CAP_KILL"}},
		section{"ovn", []string{"ovn_sb_connection", p.south()}},
		section{"ovs", []string{"ovsdb_connection", "unix:/" + switchSocket}},
		section{"oslo_concurrency", []string{"lock_path", "/var/lib/neutron/tmp"}})
}
