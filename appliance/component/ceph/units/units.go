// Package units has what the systemd units of Ceph's daemons and tasks have in common: their paths, their confinement,
// and the steps that start them.
//
// Work that needs the ceph user or access to a disk is a unit, so that roostd needs no further privileges.
package units

import "roost/appliance/component"

// Paths on the machine, relative to its root.
const (
	RunDir  = "run/roost/ceph" // service credentials; volatile
	Dir     = component.UnitDir
	ConfDir = "etc/ceph" // volatile, like all of /etc

	ConfFile = ConfDir + "/ceph.conf"
	// SettingsFile has the part of confFile whose change restarts the daemons. No program reads it.
	SettingsFile = RunDir + "/settings"
	// MetricsFile has the address of the metrics, whose change restarts the manager. No program reads it.
	MetricsFile = RunDir + "/metrics"

	KeyDir  = "var/lib/roost/ceph" // keys and records of this host
	DataDir = "/var/lib/ceph"      // Ceph's data directory
)

// MonitorDir returns the data directory of a host's monitor.
func MonitorDir(node string) string { return DataDir + "/mon/ceph-" + node }

// MonitorName returns the name of the unit of a host's monitor.
func MonitorName(node string) string { return "ceph-mon@" + node + ".service" }

// OomProtection makes the OOM killer choose pods and VMs first. Pods of the Guaranteed QoS class have -997.
const OomProtection = "OOMScoreAdjust=-999"

// confined restricts a service to Ceph's own directories.
func confined() []string {
	return component.Confinement("User=ceph", "Group=ceph", "ReadWritePaths=/var/lib/ceph /run/ceph",
		"ProtectHostname=yes", "RestrictNamespaces=yes")
}

// OneshotLines returns the [Service] lines that all tasks have.
func OneshotLines() []string {
	return append([]string{"Type=oneshot", "TimeoutStartSec=5min"}, confined()...)
}

// DaemonLines returns the [Service] lines that all daemons have.
func DaemonLines() []string {
	return append([]string{"Type=exec", "Restart=always", "RestartSec=2", "LimitNOFILE=1048576", "TasksMax=infinity"},
		confined()...)
}

// AfterMonitor returns the [Unit] lines of a daemon that signs off when it stops, for which the monitor of its host
// must still be running.
func AfterMonitor(node string) []string {
	return []string{"After=network.target " + MonitorName(node), "StartLimitIntervalSec=0"}
}

// Task returns a unit that runs commands once. It does not remain as a failed unit, because its step reports that.
func Task(name, description string, credentials [][2]string, commands ...string) component.Unit {
	u := component.Unit{Name: name + ".service", Description: description, Credentials: credentials,
		Head:  []string{"CollectMode=inactive-or-failed"},
		Lines: append(OneshotLines(), "Environment=CEPH_ARGS=--debug-rocksdb=0")} // hundreds of lines otherwise
	for _, command := range commands {
		u.Lines = append(u.Lines, "ExecStart=/usr/bin/"+command)
	}
	return u
}
