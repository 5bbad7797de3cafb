package ceph

import (
	"fmt"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/monitor"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
)

// plannedFiles returns the configuration and units of this host, except those of its OSDs. keys maps users to their
// keys.
func plannedFiles(p plan.Plan, keys map[string]string) []component.File {
	settings := restartingSettings(p, keys[cephx.SecretFSID])
	files := []component.File{
		{Path: units.ConfFile, Mode: 0o644, Text: monitorSettings(p) + settings + plannedBudget(p).settings()},
		{Path: units.SettingsFile, Mode: 0o644, Text: settings},
		keyFile(units.ConfDir, cephx.UserBootstrap, keys),
	}
	if p.Administers() {
		files = append(files, keyFile(units.ConfDir, cephx.UserAdmin, keys))
	}
	if p.HasMonitor {
		files = append(files, monitor.Files(p, keys)...)
	}
	if !p.Manages {
		return files
	}
	own := func(name, user string) {
		files = append(files,
			component.File{Path: units.RunDir + "/" + name + ".keyring", Mode: 0o600,
				Text: cephx.Keyring(user, keys[user], nil)})
	}
	files = append(files, component.File{Path: units.MetricsFile, Mode: 0o644, Text: p.Own.String() + "\n"})
	own("manager", cephx.ManagerUser(p.Node))
	if p.Spec.Files {
		own("metadata", cephx.MetadataUser(p.Node))
	}
	if p.Spec.Objects {
		own("gateway", cephx.GatewayUser(p.Node))
	}
	for _, u := range managerUnits(p) {
		files = append(files, u.File())
	}
	return files
}

// managerUnits returns the services of a manager's host, other than its monitor and OSDs.
func managerUnits(p plan.Plan) []component.Unit {
	if !p.Manages {
		return nil
	}
	units := []component.Unit{managerUnit(p)}
	if p.Spec.Files {
		units = append(units, mdsUnit(p))
	}
	if p.Spec.Objects {
		units = append(units, gatewayUnitOf(p))
	}
	return units
}

func keyFile(dir, user string, keys map[string]string) component.File {
	return component.File{Path: dir + "/ceph." + user + ".keyring", Mode: 0o600,
		Text: cephx.Keyring(user, keys[user], nil)}
}

// monitorSettings returns the part of ceph.conf that names the monitors. Programs need it only to start; then they
// follow the monitor map. Cinder stores the monitors in each attachment, which the override replaces for QEMU.
func monitorSettings(p plan.Plan) string {
	user := component.CephUser(cephx.UserCinder, component.CephGeneration(p.Placement.Secrets))
	return "[" + user + "]\nmon_host_override = " + p.MonHost + "\n[global]\nmon_host = " + p.MonHost + "\n"
}

// failureTimers returns the settings that limit the pause after the loss of a host. With Ceph's defaults, which are in
// parentheses, it is up to a minute if the host also led the monitors.
func failureTimers() []string {
	return []string{
		// The others notice a lost monitor after two leases (5 s), and wait this long for its vote (5 s).
		"mon_lease = 3", "mon_election_timeout = 3",
		// Meanwhile daemons and clients turn to another monitor (10 s, 30 s). The messenger answers these pings, so a
		// busy monitor does not miss them.
		"mon_client_ping_interval = 2", "mon_client_ping_timeout = 8",
		// An OSD is down when it has missed at least three heartbeats (6 s, 20 s), and its peers have reported
		// that (5 s).
		"osd_heartbeat_interval = 3", "osd_heartbeat_grace = 12", "osd_mon_report_interval = 2",
		// Otherwise each pulled cable adds minutes to the grace of that host's OSDs.
		"mon_osd_adjust_heartbeat_grace = false",
		// Peering needs two new OSD maps, each of which waits this long for further changes (1 s).
		"paxos_propose_interval = 0.25",
		// A silent metadata server is replaced after 15 s, also if a monitor was lost with it (60 s).
		"mds_beacon_mon_down_grace = 15",
		// Its successor waits for the clients on the lost host (45 s). Together that still covers kernel clients, which
		// need up to 40 s to find another monitor.
		"mds_reconnect_timeout = 30",
		// Both are checked only at these intervals (5 s).
		"mon_tick_interval = 2", "mds_tick_interval = 2",
	}
}

// restartingSettings returns the rest of ceph.conf. A change restarts all daemons, so the coordinator sets the
// runtime options.
func restartingSettings(p plan.Plan, fsid string) string {
	return strings.Join([]string{
		"fsid = " + fsid,
		"public_addr = " + p.Address.String(),
		"cluster_addr = " + p.ClusterAddr.String(),
		fmt.Sprintf("ms_bind_ipv4 = %v", p.Address.Is4()),
		fmt.Sprintf("ms_bind_ipv6 = %v", p.Address.Is6()),
		"auth_allow_insecure_global_id_reclaim = false",
		// A small site has 15 pools on each OSD. The autoscaler adds placement groups as a pool needs them.
		"osd_pool_default_pg_num = 8",
		"# Copies are on different disks; a site of one host has no more to offer.",
		"osd_crush_chooseleaf_type = 0",
		"# The journal has the errors; files would be kept, and grow, beside it.",
		"log_to_file = false", "mon_cluster_log_to_file = false",
		strings.Join(failureTimers(), "\n"),
		strings.Join(encryptionSettings(), "\n"),
		"[mon]",
		"mgr_initial_modules = prometheus",
		fmt.Sprintf("mon_data_avail_warn = %d", monitor.SpaceLow),
		fmt.Sprintf("mon_data_avail_crit = %d", monitor.SpaceStop),
		"# A host that restarts comes back with its disks, so recovery waits for the slowest firmware.",
		"mon_osd_down_out_interval = 1800",
		fmt.Sprintf("mon_memory_target = %d", 512<<20),
		fmt.Sprintf("rocksdb_cache_size = %d", 64<<20),
		"[mgr]",
		"# Each module that could be used costs memory; these cannot be, or report to others than Prometheus.",
		"mgr_disabled_modules = alerts,influx,insights,localpool,osd_support,restful,selftest,telegraf,test_orchestrator,zabbix",
		"[osd]",
		"crush_location = root=default host=" + p.Node,
		"osd_numa_auto_affinity = false",
		"bluestore_slow_ops_warn_lifetime = 120", // by default, one slow operation is a warning for a day
	}, "\n") + "\n"
}

// managerUnit returns the manager's service. A manager does not sign off by itself, and a standby would wait 30 s.
func managerUnit(p plan.Plan) component.Unit {
	return component.Unit{
		Reads: []string{units.SettingsFile, units.MetricsFile},
		Name:  "ceph-mgr@" + p.Node + ".service", Description: "Ceph manager " + p.Node,
		Head:        units.AfterMonitor(p.Node),
		Credentials: [][2]string{{"keyring", units.RunDir + "/manager.keyring"}},
		Lines: append(units.DaemonLines(), "PrivateDevices=yes",
			"ExecStartPre=/usr/bin/mkdir -p "+units.DataDir+"/mgr/ceph-"+p.Node,
			"ExecStart=/usr/bin/ceph-mgr --foreground --id "+p.Node+" --keyring %d/keyring",
			// As root, because systemd gives no credentials to commands that stop a service.
			"ExecStopPost=-!/usr/bin/timeout 5 /usr/bin/ceph --name "+cephx.ManagerUser(p.Node)+
				" --keyring /"+units.RunDir+"/manager.keyring mgr fail "+p.Node),
	}
}

// encryptionSettings returns the lines of ceph.conf for the connections that precede the reading of the database.
func encryptionSettings() []string {
	return []string{"ms_cluster_mode = secure", "ms_mon_cluster_mode = secure", "ms_mon_client_mode = secure",
		"ms_client_mode = secure"}
}
