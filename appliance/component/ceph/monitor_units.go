package ceph

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/component"
)

// Files of the monitor, relative to the root.
const (
	monitorKeyring = runDir + "/monitor.keyring" // the key that monitors share
	usersKeyring   = runDir + "/users.keyring"   // the users with which a cluster is created or rebuilt
	monitorEnv     = runDir + "/monitor.env"
	monmapFile     = runDir + "/monmap"

	scratchDir = dataDir + "/mon/new" // a database until it is complete
	// rebuildMark is a file in the monitor's directory whose name continues with the ID of the rebuild that made it.
	rebuildMark = "rebuild-"
)

// The tasks that create a database.
const (
	taskFound   = "ceph-mon-make"
	taskJoin    = "ceph-mon-join"
	taskRebuild = "ceph-mon-rebuild"
)

func monitorDir(node string) string { return dataDir + "/mon/ceph-" + node }

func monitorUnitName(node string) string { return "ceph-mon@" + node + ".service" }

// monitorFiles returns the files of a host with a monitor.
func monitorFiles(p plan, keys map[string]string) []component.File {
	// When one of several monitors stops, the others commit nothing until its lease has expired and they have held an
	// election. So it outlasts the daemons of its host by the time that their peers need to take over.
	linger := 0
	if len(p.placement.Monitors) > 1 && p.placement.Rebuild == nil {
		linger = 5
	}
	files := []component.File{
		{Path: monitorKeyring, Mode: 0o600, Text: monitorUser(p, keys)},
		{Path: monitorEnv, Mode: 0o644, Text: fmt.Sprintf("LINGER=%d\n", linger)},
		monitorUnit(p).File(),
	}
	if p.bootstraps || p.rebuilds {
		files = append(files, component.File{Path: usersKeyring, Mode: 0o600, Text: initialUsers(p, keys)})
	}
	return files
}

func monitorUnit(p plan) component.Unit {
	command := "ExecStart=/usr/bin/ceph-mon --foreground --id " + p.node + " --public-addr " +
		p.monitorAddress().String()
	if r := p.placement.Rebuild; p.rebuilds && r.Source == api.FromOSDs {
		// Clients get IDs above all that the lost monitors issued: an OSD ignores a write whose client ID and number it
		// has logged.
		command += fmt.Sprintf(" --mon-globalid-prealloc=%d", r.ID)
	}
	return component.Unit{
		Reads: []string{settingsFile},
		Name:  monitorUnitName(p.node), Description: "Ceph monitor " + p.node,
		Head: []string{"After=network.target", "StartLimitIntervalSec=0"},
		Lines: append(daemonLines(), "PrivateDevices=yes", oomProtection, "EnvironmentFile=/"+monitorEnv, command,
			"ExecStop=/usr/bin/sleep ${LINGER}"),
	}
}

// task returns a unit that runs commands once. It does not remain as a failed unit, because its step reports that.
func task(name, description string, credentials [][2]string, commands ...string) component.Unit {
	u := component.Unit{Name: name + ".service", Description: description, Credentials: credentials,
		Head:  []string{"CollectMode=inactive-or-failed"},
		Lines: append(oneshotLines(), "Environment=CEPH_ARGS=--debug-rocksdb=0")} // hundreds of lines otherwise
	for _, command := range commands {
		u.Lines = append(u.Lines, "ExecStart=/usr/bin/"+command)
	}
	return u
}

// inScratchDir surrounds commands that fill scratchDir with those that make it the monitor's database atomically.
func inScratchDir(p plan, commands ...string) []string {
	list := append([]string{"rm -rf " + scratchDir, "mkdir -m 0700 " + scratchDir}, commands...)
	return append(list, "sync --file-system "+scratchDir,
		"mv --no-target-directory "+scratchDir+" "+monitorDir(p.node), "sync --file-system "+dataDir)
}

// soleMap returns the command that writes /tmp/monmap with only this host's monitor.
func soleMap(p plan, fsid string) string {
	ciphers := ""
	if p.series != "" && p.series.Compare("20") >= 0 { // as in an upgraded cluster; a new map would refuse all our keys
		ciphers = " --auth-allowed-ciphers aes,aes256k --auth-preferred-cipher aes --auth-service-cipher aes"
	}
	return "monmaptool --create --clobber" + ciphers + " --fsid " + fsid + " --addv " + p.node + " " +
		api.MonitorAddress(p.monitorAddress()) + " /tmp/monmap"
}

func mkfs(p plan, monmap, keyring string) string {
	return "ceph-mon --mkfs --id " + p.node + " --mon-data " + scratchDir + " --monmap " + monmap +
		" --keyring " + keyring
}

// foundUnit returns the task that creates the cluster.
func foundUnit(p plan, fsid string, more ...string) component.Unit {
	return task(taskFound, "Create the Ceph cluster", [][2]string{{"users", usersKeyring}},
		inScratchDir(p, append([]string{soleMap(p, fsid), mkfs(p, "/tmp/monmap", "%d/users")}, more...)...)...)
}

// joinUnit returns the task that creates an empty database, which the monitor fills from the others in monmapFile.
func joinUnit(p plan) component.Unit {
	return task(taskJoin, "Create a further Ceph monitor",
		[][2]string{{"keyring", monitorKeyring}, {"monmap", monmapFile}},
		inScratchDir(p, mkfs(p, "%d/monmap", "%d/keyring"))...)
}

// isolateUnit returns the task that removes all other monitors from the map of a stopped one. In a rebuild, for
// which mark is not empty, it then replaces the monitor's key and creates that file.
func isolateUnit(p plan, fsid, mark string) component.Unit {
	commands := []string{soleMap(p, fsid), "ceph-mon --id " + p.node + " --inject-monmap /tmp/monmap"}
	if mark != "" {
		commands = append(commands, "install -m 0600 %d/monitor "+monitorDir(p.node)+"/keyring",
			"sync --file-system "+dataDir, "touch "+monitorDir(p.node)+"/"+mark)
	}
	return task("ceph-mon-isolate", "Remove the other Ceph monitors from the map",
		[][2]string{{"monitor", monitorKeyring}},
		append(commands, "sync --file-system "+dataDir)...)
}

// setAsideUnit returns the task that renames the monitor's directory. It replaces an older one with that suffix.
func setAsideUnit(p plan, suffix string) component.Unit {
	dir := monitorDir(p.node)
	u := task("ceph-mon-set-aside", "Set the database of the Ceph monitor aside", nil,
		"rm -rf "+dir+"."+suffix, "mv --no-target-directory "+dir+" "+dir+"."+suffix, "sync --file-system "+dataDir)
	u.Head = append(u.Head, "ConditionPathExists="+dir)
	return u
}

// offline returns a task whose commands read a stopped OSD.
func (o *osd) offline(name, description string, commands ...string) component.Unit {
	u := task(name, description, o.keys(), commands...)
	u.Lines = append(append(u.Lines, o.prepare()...), o.close()...)
	return u
}

// objectstoreTool returns a command for the stopped OSD.
func (o *osd) objectstoreTool(args string) string {
	return "ceph-objectstore-tool --no-mon-config --data-path " + o.dir() + " " + args
}

// rebuildUnit returns the task that creates the monitor's database from the maps of an OSD (Ceph's documentation,
// "Recovery using OSDs").
func rebuildUnit(p plan, fsid, mark string, o *osd) component.Unit {
	collect := o.objectstoreTool("--op update-mon-db --mon-store-path " + scratchDir)
	u := o.offline(taskRebuild, "Rebuild the Ceph monitor", inScratchDir(p,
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
