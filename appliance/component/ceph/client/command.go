package client

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Command is the arguments of a command of ceph that has no input, and whose output does not matter.
type Command []string

// As returns the command with the options that authenticate a user.
func (c Command) As(id Identity) Command {
	var options Command
	if id.User != "" {
		options = append(options, "--name", id.User)
	}
	if id.Keyring != "" {
		options = append(options, "--keyring", id.Keyring)
	}
	return append(options, c...)
}

// String returns the arguments as an operator would type them.
func (c Command) String() string { return strings.Join(c, " ") }

// Confirmed returns the command with the option that overrides Ceph's refusal.
func (c Command) Confirmed() Command { return append(slices.Clip(c), "--yes-i-really-mean-it") }

// SetOption sets an option for all daemons and clients in the monitors' configuration database.
func SetOption(name, value string) Command { return Command{"config", "set", "global", name, value} }

// SetModuleOption sets an option of a manager's module. Those are known only after a manager's first start, so the
// monitor must accept it unchecked.
func SetModuleOption(name, value string) Command {
	return Command{"config", "set", "mgr", name, value, "--force"}
}

// SetKey sets a key in the monitors' key-value store.
func SetKey(key, value string) Command { return Command{"config-key", "set", key, value} }

// RemoveKey removes a key from the monitors' key-value store.
func RemoveKey(key string) Command { return Command{"config-key", "rm", key} }

// RemoveUser removes a user.
func RemoveUser(user string) Command { return Command{"auth", "rm", user} }

// FailDaemon lets a standby replace the daemon of a kind, mgr or mds, on a host.
func FailDaemon(kind, host string) Command { return Command{kind, "fail", host} }

// RemoveMonitor removes a monitor from the monitor map.
func RemoveMonitor(name string) Command { return Command{"mon", "remove", name} }

// SetMonitorRank moves a monitor to a rank. Of the monitors in a quorum, the one with the lowest rank leads.
func SetMonitorRank(name string, rank int) Command {
	return Command{"mon", "set-rank", name, strconv.Itoa(rank)}
}

// SaveMonitorMap writes the binary monitor map to a file.
func SaveMonitorMap(path string) Command { return Command{"mon", "getmap", "--out-file", path} }

// MonitorOKToStop fails if the other monitors have no quorum; see [IsBusy].
func MonitorOKToStop(name string) Command { return Command{"mon", "ok-to-stop", name} }

// OSDsOKToStop fails if a placement group would become inactive without the OSDs; see [IsBusy].
func OSDsOKToStop(ids []string) Command { return append(Command{"osd", "ok-to-stop"}, ids...) }

// StatOSDs changes nothing, and so shows whether the monitors accept a key.
func StatOSDs() Command { return Command{"osd", "stat"} }

// MarkDown marks OSDs down. One that still runs boots again, unless it has the flag noup.
func MarkDown(ids []string) Command { return append(Command{"osd", "down"}, ids...) }

// MarkOut marks an OSD out.
func MarkOut(id int) Command { return Command{"osd", "out", OSDName(id)} }

// SetOSDFlag sets a flag, such as noout, on the OSDs with these names.
func SetOSDFlag(flag string, names ...string) Command {
	return append(Command{"osd", "set-group", flag}, names...)
}

// UnsetOSDFlag undoes [SetOSDFlag].
func UnsetOSDFlag(flag string, names ...string) Command {
	return append(Command{"osd", "unset-group", flag}, names...)
}

// SetClusterFlag sets a flag of the OSD map.
func SetClusterFlag(flag string) Command { return Command{"osd", "set", flag} }

// UnsetClusterFlag undoes [SetClusterFlag].
func UnsetClusterFlag(flag string) Command { return Command{"osd", "unset", flag} }

// RequireOSDRelease excludes the OSDs of releases before the named one.
func RequireOSDRelease(name string) Command { return Command{"osd", "require-osd-release", name} }

// SetFullRatio sets the share of an OSD's space at which writes stop.
func SetFullRatio(ratio string) Command { return Command{"osd", "set-full-ratio", ratio} }

// DestroyOSD removes the key of an OSD without any check, which makes it exit.
func DestroyOSD(id int) Command { return Command{"osd", "destroy", strconv.Itoa(id)}.Confirmed() }

// PurgeOSD removes an OSD from the cluster, if the manager confirms that it has no data.
func PurgeOSD(id int) Command { return Command{"osd", "purge", OSDName(id)} }

// ForcePurgeOSD removes an OSD from the cluster without that check.
func ForcePurgeOSD(id int) Command { return Command{"osd", "purge", strconv.Itoa(id)}.Confirmed() }

// FetchOSDMap makes an OSD fetch the current OSD map.
func FetchOSDMap(id int) Command {
	return Command{"tell", OSDName(id), "get_latest_osdmap"} // frozen: Ceph's command
}

// Repeer makes a placement group peer again.
func Repeer(group string) Command { return Command{"pg", "repeer", group} }

// BlocklistAddress blocklists the clients at an address.
func BlocklistAddress(a netip.Addr, seconds int) Command {
	return Command{"osd", "blocklist", "add", a.String(), strconv.Itoa(seconds)}
}

// BlocklistRange blocklists the range that consists of one address. It does not extend an existing entry.
func BlocklistRange(a netip.Addr, seconds int) Command {
	return Command{"osd", "blocklist", "range", "add", rangeOf(a), strconv.Itoa(seconds)}
}

// UnblocklistRange undoes [BlocklistRange].
func UnblocklistRange(a netip.Addr) Command {
	return Command{"osd", "blocklist", "range", "rm", rangeOf(a)}
}

// Reweight sets the CRUSH weight of an OSD, in units of [WeightUnit].
func Reweight(id, weight int) Command {
	return Command{"osd", "crush", "reweight", OSDName(id), strconv.FormatFloat(float64(weight)/(1<<16), 'f', -1, 64)}
}

// RemoveDeviceClass removes the device class of an OSD.
func RemoveDeviceClass(id int) Command {
	return Command{"osd", "crush", "rm-device-class", OSDName(id)}
}

// SetDeviceClass sets the device class of an OSD that has none.
func SetDeviceClass(id int, class string) Command {
	return Command{"osd", "crush", "set-device-class", class, OSDName(id)}
}

// RemoveBucket removes an empty bucket from the CRUSH map.
func RemoveBucket(name string) Command { return Command{"osd", "crush", "rm", name} }

// SaveCrushMap writes the compiled CRUSH map to a file.
func SaveCrushMap(path string) Command { return Command{"osd", "getcrushmap", "--out-file", path} }

// SetCrushMap replaces the CRUSH map with a compiled one, unless it has changed since a version.
func SetCrushMap(version int, path string) Command {
	return Command{"osd", "setcrushmap", strconv.Itoa(version), "--in-file", path}
}

// CreatePool creates a pool with a minimum number of placement groups, or with Ceph's default if that is 0.
func CreatePool(name string, groups int) Command {
	command := Command{"osd", "pool", "create", name}
	if groups > 0 {
		command = append(command, strconv.Itoa(groups), "--pg-num-min", strconv.Itoa(groups))
	}
	if strings.HasPrefix(name, ".") {
		return command.Confirmed() // otherwise Ceph creates nothing and reports success
	}
	return command
}

// SetPool sets a property of a pool.
func SetPool(name, property, value string) Command {
	return Command{"osd", "pool", "set", name, property, value}
}

// EnableApplication enables an application on a pool.
func EnableApplication(name, application string) Command {
	return Command{"osd", "pool", "application", "enable", name, application}
}

// SetApplicationKey sets a key in the application metadata of a pool.
func SetApplicationKey(name, application, key, value string) Command {
	return Command{"osd", "pool", "application", "set", name, application, key, value}
}

// RemoveApplicationKey undoes [SetApplicationKey].
func RemoveApplicationKey(name, application, key string) Command {
	return Command{"osd", "pool", "application", "rm", name, application, key}
}

// NewFileSystem creates a file system in two empty pools.
func NewFileSystem(name, metadataPool, dataPool string) Command {
	return Command{"fs", "new", name, metadataPool, dataPool}
}

// RecoverFileSystem adds the file system that two pools already have, closed to metadata servers.
func RecoverFileSystem(name, metadataPool, dataPool string) Command {
	return append(NewFileSystem(name, metadataPool, dataPool), "--force", "--recover")
}

// OpenFileSystem lets metadata servers join a file system.
func OpenFileSystem(name string) Command { return Command{"fs", "set", name, "joinable", "true"} }

// CreateSubvolumeGroup creates a subvolume group in a file system.
func CreateSubvolumeGroup(name, group string) Command {
	return Command{"fs", "subvolumegroup", "create", name, group}
}

func rangeOf(a netip.Addr) string { return netip.PrefixFrom(a, a.BitLen()).String() }
