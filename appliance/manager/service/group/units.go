package group

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images"
)

const (
	volumed        = "/usr/bin/volumed"
	cephUser       = "services"
	mountTimeout   = 10 * time.Minute // includes the wait for Ceph after a cold start, and fsck
	unmountTimeout = time.Minute
	addressTimeout = 30 * time.Second
)

// definition is a group in the running release.
type definition struct{ images.Service }

// slice returns the slice of an instance. A hyphen would nest it in that of another group.
func (d *definition) slice() string {
	return "system-roost_" + strings.ReplaceAll(d.Name, "-", "_") + ".slice"
}

func (d *definition) cgroup() string { return "/system.slice/" + d.slice() }

// helper returns the name of a unit that the agent adds to the group.
func (d *definition) helper(job string) string { return "roost-" + job + "-" + d.Name + ".service" }

func (d *definition) checkUnit(i int) string { return d.helper("check" + strconv.Itoa(i)) }

// environment returns the variables of an instance.
func (d *definition) environment(a assignment) string {
	address, _, _ := strings.Cut(a.Address, "/")
	return fmt.Sprintf("ROOST_INSTANCE=%d\nROOST_EPOCH=%d\nROOST_ADDRESS=%s\nROOST_PREFIX=%s\nROOST_PROBE=%t\n"+
		"ROOST_VOLUME=%s/%s-%[1]d\nROOST_VOLUME_SIZE=%[8]d\n",
		a.Index, a.Epoch, address, a.Address, a.Probe, spec.ServicePool, d.Name, a.Volume)
}

// unitFiles are unit files and drop-ins by their paths.
type unitFiles map[string]string

// manage adds the drop-in with which the agent, and not systemd, decides on restarts.
func (f unitFiles) manage(unit string, start, stop time.Duration, more string) {
	f[linux.GroupDropIn(unit)] = fmt.Sprintf("[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=no\n"+
		"SendSIGKILL=yes\nTimeoutStartSec=%dms\nTimeoutStopSec=%dms\n%s",
		start.Milliseconds(), stop.Milliseconds(), more)
}

func (f unitFiles) define(unit, description string, timeout time.Duration, lines ...string) {
	f["run/systemd/system/"+unit] = "[Unit]\nDescription=" + description + "\n[Service]\nNoNewPrivileges=yes\n" +
		strings.Join(lines, "\n") + "\n"
	f.manage(unit, timeout, 5*time.Second, "")
}

// files returns the group's units. They do not depend on an assignment, so a move needs no reload of systemd.
func (d *definition) files() unitFiles {
	f := unitFiles{}
	member := "Slice=" + d.slice() + "\nEnvironmentFile=" + d.EnvironmentFile() + "\n[Unit]\nAfter=network.target\n"
	order := ""
	if d.Data.Path != "" { // at shutdown, volumes.service releases the volume after the units have stopped
		order = "After=volumes.service\nRequiresMountsFor=" + quote(d.Data.Path) + "\n"
		d.addVolumeUnits(f, member)
	}
	for _, u := range d.Units {
		f.manage(u.Unit, d.StartTimeout, d.StopTimeout, member+order)
	}
	for _, unit := range d.StandbyUnits {
		f.manage(unit, d.StartTimeout, d.StopTimeout, "")
	}
	const capabilities = "CAP_NET_ADMIN CAP_NET_RAW"
	f.define(d.helper("address"), "Address of service group "+d.Name, addressTimeout, "Type=notify",
		"ExecStart=/usr/bin/roostd address", "DynamicUser=yes", "OOMScoreAdjust=-900",
		"AmbientCapabilities="+capabilities, "CapabilityBoundingSet="+capabilities, member)
	for i, c := range d.Checks {
		user := "DynamicUser=yes"
		if c.User != "" {
			user = "User=" + c.User
		}
		if len(c.Exec) > 0 { // outside the slice: systemd hangs if it starts a process in a frozen cgroup
			f.define(d.checkUnit(i), "Check of "+c.Unit, c.Timeout, "Type=oneshot",
				"ExecStart="+quote(":"+c.Exec[0])+" "+quote(c.Exec[1:]...), // the colon disables variables
				user, "EnvironmentFile=-"+d.EnvironmentFile(), "LogLevelMax=notice", "KillSignal=SIGKILL")
		}
	}
	return f
}

// addVolumeUnits adds the units that mount for the entire host, which the daemon's sandbox cannot.
func (d *definition) addVolumeUnits(f unitFiles, member string) {
	flags := " -volume=${ROOST_VOLUME} -size=${ROOST_VOLUME_SIZE} " + quote("-path="+d.Data.Path,
		"-owner="+d.Data.Owner, "-id="+cephUser, "-conf="+d.cephConfig(), "-keyring="+d.cephKeyring())
	f.define(d.helper("mount"), "Volume of service group "+d.Name, mountTimeout, "Type=oneshot",
		"RemainAfterExit=yes", "ExecStart="+volumed+" mount"+flags, member+"Requires=volumes.service",
		"After=volumes.service", "PropagatesStopTo="+strings.Join(d.AllUnits()[:len(d.Units)], " "))
	f.define(d.helper("unmount"), "Release of the volume of service group "+d.Name, unmountTimeout, "Type=oneshot",
		"ExecStart="+volumed+" unmount"+flags, "EnvironmentFile="+d.EnvironmentFile())
}

func (d *definition) cephConfig() string  { return d.RuntimeDir() + "/ceph.conf" }
func (d *definition) cephKeyring() string { return d.RuntimeDir() + "/ceph.keyring" }

// quote returns words as systemd reads them (systemd.syntax(7)).
func quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = strings.ReplaceAll(strconv.Quote(word), "%", "%%")
	}
	return strings.Join(quoted, " ")
}
