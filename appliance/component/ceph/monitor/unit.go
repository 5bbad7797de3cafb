package monitor

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
)

// Files of the monitor, relative to the root.
const (
	monitorKeyring = units.RunDir + "/monitor.keyring" // the key that monitors share
	usersKeyring   = units.RunDir + "/users.keyring"   // the users with which a cluster is created or rebuilt
	monitorEnv     = units.RunDir + "/monitor.env"
	monmapFile     = units.RunDir + "/monmap"

	scratchDir = units.DataDir + "/mon/new" // a database until it is complete
	// rebuildMark is a file in the monitor's directory whose name continues with the ID of the rebuild that made it.
	rebuildMark = "rebuild-"
)

// The tasks that create a database.
const (
	taskFound   = "ceph-mon-make"
	taskJoin    = "ceph-mon-join"
	taskRebuild = "ceph-mon-rebuild"
)

// Files returns the files of a host with a monitor.
func Files(p plan.Plan, keys map[string]string) []component.File {
	// When one of several monitors stops, the others commit nothing until its lease has expired and they have held an
	// election. So it outlasts the daemons of its host by the time that their peers need to take over.
	linger := 0
	if len(p.Placement.Monitors) > 1 && p.Placement.Rebuild == nil {
		linger = 5
	}
	files := []component.File{
		{Path: monitorKeyring, Mode: 0o600, Text: monitorUser(p, keys)},
		{Path: monitorEnv, Mode: 0o644, Text: fmt.Sprintf("LINGER=%d\n", linger)},
		Unit(p).File(),
	}
	if p.Bootstraps || p.Rebuilds {
		files = append(files, component.File{Path: usersKeyring, Mode: 0o600, Text: initialUsers(p, keys)})
	}
	return files
}

// Unit returns the service of the monitor.
func Unit(p plan.Plan) component.Unit {
	command := "ExecStart=/usr/bin/ceph-mon --foreground --id " + p.Node + " --public-addr " +
		p.MonitorAddress().String()
	if r := p.Placement.Rebuild; p.Rebuilds && r.Source == api.FromOSDs {
		// Clients get IDs above all that the lost monitors issued: an OSD ignores a write whose client ID and number it
		// has logged.
		command += fmt.Sprintf(" --mon-globalid-prealloc=%d", r.ID)
	}
	return component.Unit{
		Reads: []string{units.SettingsFile},
		Name:  units.MonitorName(p.Node), Description: "Ceph monitor " + p.Node,
		Head: []string{"After=network.target", "StartLimitIntervalSec=0"},
		Lines: append(units.DaemonLines(), "PrivateDevices=yes", units.OomProtection, "EnvironmentFile=/"+monitorEnv,
			command,
			"ExecStop=/usr/bin/sleep ${LINGER}"),
	}
}

// inScratchDir surrounds commands that fill scratchDir with those that make it the monitor's database atomically.
func inScratchDir(p plan.Plan, commands ...string) []string {
	list := append([]string{"rm -rf " + scratchDir, "mkdir -m 0700 " + scratchDir}, commands...)
	return append(list, "sync --file-system "+scratchDir,
		"mv --no-target-directory "+scratchDir+" "+units.MonitorDir(p.Node), "sync --file-system "+units.DataDir)
}

// soleMap returns the command that writes /tmp/monmap with only this host's monitor.
func soleMap(p plan.Plan, fsid string) string {
	ciphers := ""
	if p.Series != "" && p.Series.Compare("20") >= 0 { // as in an upgraded cluster; a new map would refuse all our keys
		ciphers = " --auth-allowed-ciphers aes,aes256k --auth-preferred-cipher aes --auth-service-cipher aes"
	}
	return "monmaptool --create --clobber" + ciphers + " --fsid " + fsid + " --addv " + p.Node + " " +
		api.MonitorAddress(p.MonitorAddress()) + " /tmp/monmap"
}

func mkfs(p plan.Plan, monmap, keyring string) string {
	return "ceph-mon --mkfs --id " + p.Node + " --mon-data " + scratchDir + " --monmap " + monmap +
		" --keyring " + keyring
}

// foundUnit returns the task that creates the cluster.
func foundUnit(p plan.Plan, fsid string, more ...string) component.Unit {
	return units.Task(taskFound, "Create the Ceph cluster", [][2]string{{"users", usersKeyring}},
		inScratchDir(p, append([]string{soleMap(p, fsid), mkfs(p, "/tmp/monmap", "%d/users")}, more...)...)...)
}

// joinUnit returns the task that creates an empty database, which the monitor fills from the others in monmapFile.
func joinUnit(p plan.Plan) component.Unit {
	return units.Task(taskJoin, "Create a further Ceph monitor",
		[][2]string{{"keyring", monitorKeyring}, {"monmap", monmapFile}},
		inScratchDir(p, mkfs(p, "%d/monmap", "%d/keyring"))...)
}

// isolateUnit returns the task that removes all other monitors from the map of a stopped one. In a rebuild, for
// which mark is not empty, it then replaces the monitor's key and creates that file.
func isolateUnit(p plan.Plan, fsid, mark string) component.Unit {
	commands := []string{soleMap(p, fsid), "ceph-mon --id " + p.Node + " --inject-monmap /tmp/monmap"}
	if mark != "" {
		commands = append(commands, "install -m 0600 %d/monitor "+units.MonitorDir(p.Node)+"/keyring",
			"sync --file-system "+units.DataDir, "touch "+units.MonitorDir(p.Node)+"/"+mark)
	}
	return units.Task("ceph-mon-isolate", "Remove the other Ceph monitors from the map",
		[][2]string{{"monitor", monitorKeyring}},
		append(commands, "sync --file-system "+units.DataDir)...)
}

// setAsideUnit returns the task that renames the monitor's directory. It replaces an older one with that suffix.
func setAsideUnit(p plan.Plan, suffix string) component.Unit {
	dir := units.MonitorDir(p.Node)
	u := units.Task("ceph-mon-set-aside", "Set the database of the Ceph monitor aside", nil,
		"rm -rf "+dir+"."+suffix, "mv --no-target-directory "+dir+" "+dir+"."+suffix,
		"sync --file-system "+units.DataDir)
	u.Head = append(u.Head, "ConditionPathExists="+dir)
	return u
}

// rebuildUnit returns the task that creates the monitor's database from the maps of an OSD (Ceph's documentation,
// "Recovery using OSDs").
func rebuildUnit(p plan.Plan, fsid, mark string, o *osd.Record) component.Unit {
	collect := o.ObjectstoreTool("--op update-mon-db --mon-store-path " + scratchDir)
	u := o.Offline(taskRebuild, "Rebuild the Ceph monitor", inScratchDir(p,
		collect, collect, // only the second run records the first epoch of an OSD that has trimmed its maps
		soleMap(p, fsid),
		"ceph-monstore-tool "+scratchDir+" rebuild -- --keyring %d/users --monmap /tmp/monmap",
		"install -m 0600 %d/monitor "+scratchDir+"/keyring",
		"touch "+scratchDir+"/"+mark)...)
	u.Credentials = append(u.Credentials, [2]string{"users", usersKeyring}, [2]string{"monitor", monitorKeyring})
	u.Lines = append(u.Lines, "TimeoutStartSec=1h",
		"StandardOutput=null", "StandardError=journal") // ceph-monstore-tool prints the keys
	return u
}

func monitorUser(p plan.Plan, keys map[string]string) string {
	return cephx.Keyring(cephx.UserMonitor, keys[p.MonitorKey], cephx.CapsOf(cephx.UserMonitor, nil))
}

// initialUsers returns the keyring with which the cluster is created.
func initialUsers(p plan.Plan, keys map[string]string) (text string) {
	if r := p.Placement.Rebuild; r == nil || r.Source != api.FromOSDs { // a rebuild would store it among the users
		text = monitorUser(p, keys)
	}
	for _, user := range []string{cephx.UserAdmin, cephx.UserBootstrap, cephx.UserReader} {
		text += cephx.Keyring(user, keys[user], cephx.CapsOf(user, nil))
	}
	return text + p.ClientsKeyring(keys)
}
