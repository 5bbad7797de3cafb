package ceph

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images"
)

// Paths on the machine, relative to its root.
const (
	runDir  = "run/roost/ceph" // service credentials; volatile
	unitDir = component.UnitDir
	confDir = "etc/ceph" // volatile, like all of /etc

	confFile = confDir + "/ceph.conf"
	// settingsFile has the part of confFile whose change restarts the daemons. No program reads it.
	settingsFile = runDir + "/settings"
	// metricsFile has the address of the metrics, whose change restarts the manager. No program reads it.
	metricsFile = runDir + "/metrics"

	keyDir  = "var/lib/roost/ceph" // keys and records of this host
	dataDir = "/var/lib/ceph"      // Ceph's data directory
)

// plan has all inputs for rendering this host's files.
type plan struct {
	spec        spec.Ceph // with defaults
	hostID      string
	node        string // name of this host
	series      images.Version
	own         netip.Addr // this host in the placement: its metrics and gateway
	storage     netip.Addr // this host in the storage subnet; invalid on a site without subnets
	monitor     netip.Addr // its monitor there, which differs only after the host has lost that address
	address     netip.Addr // this host on the public network
	clusterAddr netip.Addr // this host on the cluster network
	memory      int64      // total of this host, in bytes

	placement *api.Placement
	monHost   string // all monitors; empty if they are lost
	roles
	hasMonitor  bool // runs a monitor, which may be leaving
	coordinates bool // is the manager that runs the cluster-wide steps and health checks
}

// roles are the tasks of a host that need keys.
type roles struct {
	keepsMonitor bool // has a monitor that is not leaving
	manages      bool // runs a manager and the configured services, and has the key of client.admin
	bootstraps   bool // may create the cluster
	rebuilds     bool // restores the monitor's database in a rebuild

	monitorKey string // name of the secret that the monitors share
}

func rolesOf(p *api.Placement, host string) (r roles) {
	monitor := p.Monitors.On(host)
	r.keepsMonitor, r.manages = monitor != nil && monitor.State != api.Leaving, p.Managers.Has(host)
	r.bootstraps = r.keepsMonitor && p.Founder == host
	r.rebuilds = r.keepsMonitor && p.Rebuild != nil && p.Rebuild.State == api.Restoring
	if r.monitorKey = userMonitor; p.Generation != 0 {
		r.monitorKey += strconv.FormatInt(p.Generation, 10)
	}
	return r
}

// administers reports whether the host creates the users of the cluster.
func (r roles) administers() bool { return r.manages || r.bootstraps || r.rebuilds }

// userNames returns the Ceph users whose keys the roles need.
func (r roles) userNames(node string) (list []string) {
	if r.keepsMonitor {
		list = append(list, r.monitorKey)
	}
	if r.administers() {
		list = append(append(list, poolUsers()...), userAdmin, userReader)
	}
	if r.manages {
		list = append(list, manager(node), metadata(node), gateway(node))
	}
	return list
}

// plannedFiles returns the configuration and units of this host, except those of its OSDs. keys maps users to their
// keys.
func plannedFiles(p plan, keys map[string]string) []component.File {
	settings := restartingSettings(p, keys[secretFSID])
	files := []component.File{
		{Path: confFile, Mode: 0o644, Text: monitorSettings(p) + settings + plannedBudget(p).settings()},
		{Path: settingsFile, Mode: 0o644, Text: settings},
		keyFile(confDir, userBootstrap, keys),
	}
	if p.administers() {
		files = append(files, keyFile(confDir, userAdmin, keys))
	}
	if p.hasMonitor {
		files = append(files, monitorFiles(p, keys)...)
	}
	if !p.manages {
		return files
	}
	own := func(name, user string) {
		files = append(files,
			component.File{Path: runDir + "/" + name + ".keyring", Mode: 0o600, Text: keyring(user, keys[user], nil)})
	}
	files = append(files, component.File{Path: metricsFile, Mode: 0o644, Text: p.own.String() + "\n"})
	own("manager", manager(p.node))
	if p.spec.Files {
		own("metadata", metadata(p.node))
	}
	if p.spec.Objects {
		own("gateway", gateway(p.node))
	}
	for _, u := range managerUnits(p) {
		files = append(files, u.File())
	}
	return files
}

// managerUnits returns the services of a manager's host, other than its monitor and OSDs.
func managerUnits(p plan) []component.Unit {
	if !p.manages {
		return nil
	}
	units := []component.Unit{managerUnit(p)}
	if p.spec.Files {
		units = append(units, mdsUnit(p))
	}
	if p.spec.Objects {
		units = append(units, gatewayUnitOf(p))
	}
	return units
}

func keyFile(dir, user string, keys map[string]string) component.File {
	return component.File{Path: dir + "/ceph." + user + ".keyring", Mode: 0o600, Text: keyring(user, keys[user], nil)}
}

func monitorUser(p plan, keys map[string]string) string {
	return keyring(userMonitor, keys[p.monitorKey], capsOf(userMonitor, nil))
}

// initialUsers returns the keyring with which the cluster is created.
func initialUsers(p plan, keys map[string]string) (text string) {
	if r := p.placement.Rebuild; r == nil || r.Source != api.FromOSDs { // a rebuild would store it among the users
		text = monitorUser(p, keys)
	}
	for _, user := range []string{userAdmin, userBootstrap, userReader} {
		text += keyring(user, keys[user], capsOf(user, nil))
	}
	return text + p.clients(keys)
}

// clients returns the keyring of the users of pools.
func (p plan) clients(keys map[string]string) (text string) {
	for _, user := range poolUsers() {
		text += clientEntry(user, keys, p.spec.Pools)
	}
	if keys[userServices] != "" {
		text += clientEntry(userServices, keys, nil)
	}
	return text
}

// monitorSettings returns the part of ceph.conf that names the monitors. Programs need it only to start; then they
// follow the monitor map. Cinder stores the monitors in each attachment, which the override replaces for QEMU.
func monitorSettings(p plan) string {
	user := component.CephUser(userCinder, component.CephGeneration(p.placement.Secrets))
	return "[" + user + "]\nmon_host_override = " + p.monHost + "\n[global]\nmon_host = " + p.monHost + "\n"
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

// restartingSettings returns the rest of ceph.conf. A change restarts all daemons, so runtime options are in
// [desiredOptions].
func restartingSettings(p plan, fsid string) string {
	return strings.Join([]string{
		"fsid = " + fsid,
		"public_addr = " + p.address.String(),
		"cluster_addr = " + p.clusterAddr.String(),
		fmt.Sprintf("ms_bind_ipv4 = %v", p.address.Is4()),
		fmt.Sprintf("ms_bind_ipv6 = %v", p.address.Is6()),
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
		fmt.Sprintf("mon_data_avail_warn = %d", monitorSpaceLow),
		fmt.Sprintf("mon_data_avail_crit = %d", monitorSpaceStop),
		"# A host that restarts comes back with its disks, so recovery waits for the slowest firmware.",
		"mon_osd_down_out_interval = 1800",
		fmt.Sprintf("mon_memory_target = %d", 512<<20),
		fmt.Sprintf("rocksdb_cache_size = %d", 64<<20),
		"[mgr]",
		"# Each module that could be used costs memory; these cannot be, or report to others than Prometheus.",
		"mgr_disabled_modules = alerts,influx,insights,localpool,osd_support,restful,selftest,telegraf,test_orchestrator,zabbix",
		"[osd]",
		"crush_location = root=default host=" + p.node,
		"osd_numa_auto_affinity = false",
		"bluestore_slow_ops_warn_lifetime = 120", // by default, one slow operation is a warning for a day
	}, "\n") + "\n"
}

// pools returns the desired pools.
func (p plan) pools() (list []poolSpec) {
	for _, name := range p.spec.Pools {
		list = append(list, poolSpec{name: name, application: "rbd"})
	}
	if p.spec.Files {
		list = append(list, filePools()...)
	}
	if p.spec.Objects {
		list = append(list, objectPools()...)
	}
	return list
}

// minSize returns how many replicas a write needs before it is acknowledged: half of them, rounded up, but at least
// two if the pool has more than one. With one, data written while the other disk was down is lost if the remaining
// disk fails, so writes block instead (Ceph's documentation, "Set the Number of Object Replicas").
func minSize(copies int) int { return max(copies-copies/2, min(copies, 2)) }

// oomProtection makes the OOM killer choose pods and VMs first. Pods of the Guaranteed QoS class have -997.
const oomProtection = "OOMScoreAdjust=-999"

// threadCache is the setting of Ceph's own units. With tcmalloc's 32 MiB, the threads of an OSD contend for the heap.
const threadCache = "Environment=TCMALLOC_MAX_TOTAL_THREAD_CACHE_BYTES=134217728"

// confined restricts a service to Ceph's own directories.
func confined() []string {
	return component.Confinement("User=ceph", "Group=ceph", "ReadWritePaths=/var/lib/ceph /run/ceph",
		"ProtectHostname=yes", "RestrictNamespaces=yes")
}

func oneshotLines() []string {
	return append([]string{"Type=oneshot", "TimeoutStartSec=5min"}, confined()...)
}

func daemonLines() []string {
	return append([]string{"Type=exec", "Restart=always", "RestartSec=2", "LimitNOFILE=1048576", "TasksMax=infinity"},
		confined()...)
}

// afterMonitor returns the [Unit] lines of a daemon that signs off when it stops, for which the monitor of its host
// must still be running.
func afterMonitor(node string) []string {
	return []string{"After=network.target " + monitorUnitName(node), "StartLimitIntervalSec=0"}
}

// managerUnit returns the manager's service. A manager does not sign off by itself, and a standby would wait 30 s.
func managerUnit(p plan) component.Unit {
	return component.Unit{
		Reads: []string{settingsFile, metricsFile},
		Name:  "ceph-mgr@" + p.node + ".service", Description: "Ceph manager " + p.node,
		Head:        afterMonitor(p.node),
		Credentials: [][2]string{{"keyring", runDir + "/manager.keyring"}},
		Lines: append(daemonLines(), "PrivateDevices=yes",
			"ExecStartPre=/usr/bin/mkdir -p "+dataDir+"/mgr/ceph-"+p.node,
			"ExecStart=/usr/bin/ceph-mgr --foreground --id "+p.node+" --keyring %d/keyring",
			// As root, because systemd gives no credentials to commands that stop a service.
			"ExecStopPost=-!/usr/bin/timeout 5 /usr/bin/ceph --name "+manager(p.node)+" --keyring /"+runDir+
				"/manager.keyring mgr fail "+p.node),
	}
}

// dir returns an OSD's directory, which holds only data derived from the disk's label.
func (o *osd) dir() string { return fmt.Sprintf("%s/osd/ceph-%d", dataDir, o.ID) }

// block returns the OSD's block device: the disk, or its dm-crypt mapping.
func (o *osd) block() string {
	if o.Encrypted {
		return "/dev/mapper/" + o.mapping()
	}
	return o.Path
}

func (o *osd) mapping() string { return "ceph-" + o.UUID }

func (o *osd) keyringFile() string { return fmt.Sprintf("%s/osd.%d.keyring", runDir, o.ID) }

func (o *osd) diskKeyFile() string { return fmt.Sprintf("%s/%s.key", runDir, o.UUID) }

func (o *osd) keys() [][2]string {
	keys := [][2]string{{"keyring", o.keyringFile()}}
	if o.Encrypted {
		keys = append(keys, [2]string{"disk", o.diskKeyFile()})
	}
	return keys
}

// open returns the commands that give the ceph user access to the device. root remains the owner, so that the daemon
// can still inspect it.
func (o *osd) open(run string) (lines []string) {
	if o.Encrypted {
		lines = append(lines, run+"=+-/usr/sbin/cryptsetup open --type luks2 --key-file %d/disk "+
			o.Path+" "+o.mapping())
	}
	return append(lines,
		run+"=+/usr/bin/chgrp ceph "+o.block(),
		run+"=+/usr/bin/chmod 0660 "+o.block())
}

// mkfsUnit returns the unit that creates the OSD. The disk must hold no data, or only this unfinished OSD.
func (o *osd) mkfsUnit(fsid string) component.Unit {
	lines := append(oneshotLines(), "RemainAfterExit=yes")
	if o.Encrypted {
		lines = append(lines,
			"ExecStart=+-/usr/sbin/cryptsetup close "+o.mapping(),
			"# The key is random: no work is needed to keep it from being guessed.",
			"ExecStart=+/usr/sbin/cryptsetup luksFormat --batch-mode --type luks2 --uuid "+o.UUID+" --label "+
				luksLabel+" --subsystem "+fsid+" --pbkdf pbkdf2 --pbkdf-force-iterations 1000"+
				" --key-file %d/disk "+o.Path)
	}
	lines = append(append(lines, o.open("ExecStart")...),
		"ExecStart=/usr/bin/rm -rf "+o.dir(),
		"ExecStart=/usr/bin/mkdir -m 0700 "+o.dir(),
		"ExecStart=/usr/bin/ln -s "+o.block()+" "+o.dir()+"/block",
		fmt.Sprintf(
			"ExecStart=/usr/bin/ceph-osd --mkfs --id %d --osd-uuid %s --osd-objectstore bluestore --keyring %%d/keyring", o.ID, o.UUID))
	if o.Encrypted {
		lines = append(lines, fmt.Sprintf("ExecStart=+/usr/sbin/cryptsetup config --label %s.%d --subsystem %s %s",
			luksLabel, o.ID, fsid, o.Path))
	}
	return component.Unit{Reads: []string{settingsFile}, Name: fmt.Sprintf("ceph-osd-make@%d.service", o.ID),
		Description: fmt.Sprintf("Make Ceph OSD %d", o.ID), Credentials: o.keys(), Lines: lines}
}

// prepare returns the commands that open the device and fill the OSD's directory.
func (o *osd) prepare() (lines []string) {
	if o.Encrypted {
		lines = []string{"ExecStartPre=+/bin/sh /" + rekeyFile + " " + o.Path + " /" + o.diskKeyFile()}
	}
	return append(append(lines, o.open("ExecStartPre")...),
		"ExecStartPre=/usr/bin/mkdir -p -m 0700 "+o.dir(),
		"ExecStartPre=/usr/bin/ceph-bluestore-tool prime-osd-dir --no-mon-config --dev "+o.block()+" --path "+o.dir(),
		"ExecStartPre=/usr/bin/ln -sfn "+o.block()+" "+o.dir()+"/block")
}

// close returns the commands that undo [osd.open].
func (o *osd) close() []string {
	if !o.Encrypted {
		return nil
	}
	return []string{"ExecStopPost=+-/usr/sbin/cryptsetup close " + o.mapping()}
}

func (o *osd) unit() component.Unit {
	lines := slices.Concat(daemonLines(), backoffLines(), []string{oomProtection, threadCache}, o.prepare(),
		[]string{fmt.Sprintf("ExecStart=/usr/bin/ceph-osd --foreground --id %d --keyring %%d/keyring", o.ID)},
		o.close())
	return component.Unit{Reads: []string{settingsFile}, Name: fmt.Sprintf("ceph-osd@%d.service", o.ID),
		Description: fmt.Sprintf("Ceph OSD %d", o.ID),
		Head:        []string{"After=network.target", "StartLimitIntervalSec=0"}, Credentials: o.keys(), Lines: lines}
}
