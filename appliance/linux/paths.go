package linux

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Roost's directories and files, relative to the machine's root.
const (
	StateDir    = "var/lib/roost"
	IdentityDir = StateDir + "/identity"
	ControlDir  = StateDir + "/control"

	ReleaseKeysFile = "usr/lib/roost/trust/release.pub"
	sitePinsFile    = "usr/lib/roost/trust/sites"
)

// Files that the installer writes for the daemon.
const (
	ConfigFile = "config.json" // in StateDir: the last committed configuration
	GatesFile  = "gates.json"  // in StateDir: the health gates of the first release
	// BootstrapFile is created in ControlDir when a controller is installed, and removed once its site is stored.
	// Without it, a missing store is treated as lost.
	BootstrapFile = "found"
)

// Exists reports whether path exists.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ReadOnly gives read-only access to a state directory that the daemon may be writing to.
type ReadOnly string

// Read returns the content of a file.
func (dir ReadOnly) Read(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(string(dir), name))
}

// Write returns [errors.ErrUnsupported].
func (dir ReadOnly) Write(string, []byte) error { return errors.ErrUnsupported }

// ChronyDir exists while chrony keeps the time. Like systemd-timesyncd's directory, it has a file named synchronized,
// which is touched while a time server responds.
const ChronyDir = "run/roost/timesync"

// PTPFile is the configuration of ptp4l. While it exists, PTP keeps the time and no NTP client may adjust the clock.
const PTPFile = "run/roost/settings/ptp4l.conf"

// ZoneDir holds the time zones of a release with tzdata.
const ZoneDir = "usr/share/zoneinfo"

// ZoneFile returns the name below [ZoneDir] of a time zone's file. Debian has no files for former names, such as
// US/Eastern, but its tzdata.zi links them to the current ones.
func ZoneFile(root, zone string) string {
	if Exists(filepath.Join(root, ZoneDir, zone)) {
		return zone
	}
	text, _ := os.ReadFile(filepath.Join(root, ZoneDir, "tzdata.zi"))
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "L" && words[2] == zone {
			return words[1]
		}
	}
	return zone
}

// HasTimeZone reports whether the release below root has a time zone.
func HasTimeZone(root, zone string) bool {
	info, err := os.Stat(filepath.Join(root, ZoneDir, ZoneFile(root, zone)))
	return err == nil && info.Mode().IsRegular()
}
