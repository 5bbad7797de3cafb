package deployment

import (
	"path"
	"slices"
	"strings"

	"roost/appliance/component"
)

// Capabilities returns the unit lines that limit a service to the named capabilities. A user other than root has them
// only if they are ambient.
func Capabilities(ambient bool, names ...string) []string {
	list := []string{"CapabilityBoundingSet=" + strings.Join(names, " ")}
	if ambient {
		list = append(list, "AmbientCapabilities="+strings.Join(names, " "))
	}
	return list
}

// Service has the settings in which OpenStack's services differ; [Service.Unit] adds the common ones.
type Service struct {
	Name, Description string
	User              string // and group
	Oneshot           bool   // oneshot
	Unconfined        bool   // shares the host's mounts and devices; only capabilities limit it
	Standby           bool   // a standby of the control plane runs it, too
	Groups            []string
	Wants             []string   // units that start before it
	Conditions        []string   // lines of [Unit]
	Before            [][]string // commands before the program
	Exec              []string   // program and arguments
	Lines             []string   // lines of [Service]
	Writes            []string   // writable directories
	Keys              []string   // secret files, passed as systemd credentials
	Uses              []string   // files it reads itself
}

// confinement returns the sandbox of an unprivileged service. It omits MemoryDenyWriteExecute, because Python's C
// interface needs pages that are both writable and executable.
func confinement() []string {
	return component.Confinement("PrivateDevices=yes", "ProtectKernelLogs=yes", "ProtectClock=yes",
		"ProtectHostname=yes", "RestrictNamespaces=yes",
		"RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK", "UMask=0027")
}

// Unit returns the systemd unit of the service.
func (u Service) Unit() component.Unit {
	head := append([]string{"StartLimitIntervalSec=0"}, u.Conditions...)
	for _, w := range u.Wants {
		head = append(head, "Wants="+w, "After="+w)
	}
	var lines []string
	if u.User != "root" { // with User=root, systemd would grant fewer capabilities than the unit lists
		lines = append(lines, "User="+u.User, "Group="+u.User)
	}
	if u.Oneshot {
		lines = append(lines, "Type=oneshot", "TimeoutStartSec=10min")
	} else {
		lines = append(lines, "Restart=always", "RestartSec=1")
	}
	if len(u.Groups) > 0 {
		lines = append(lines, "SupplementaryGroups="+strings.Join(u.Groups, " "))
	}
	for _, key := range u.Keys {
		lines = append(lines, "LoadCredential="+path.Base(key)+":/"+key)
	}
	for _, c := range u.Before {
		start := "ExecStartPre="
		if u.Oneshot {
			start = "ExecStart="
		}
		lines = append(lines, start+strings.Join(c, " \\\n  "))
	}
	lines = append(lines, "ExecStart="+strings.Join(u.Exec, " \\\n  "))
	if u.Unconfined {
		lines = append(lines, "NoNewPrivileges=yes", "LockPersonality=yes", "SystemCallArchitectures=native",
			"UMask=0027")
	} else {
		lines = append(lines, confinement()...)
	}
	if !slices.ContainsFunc(u.Lines, func(l string) bool { return strings.HasPrefix(l, "CapabilityBoundingSet=") }) {
		lines = append(lines, "CapabilityBoundingSet=")
	}
	for _, w := range u.Writes {
		lines = append(lines, "ReadWritePaths="+w)
	}
	return component.Unit{Name: u.Name, Description: u.Description, Head: head, Lines: append(lines, u.Lines...),
		Reads: slices.Concat(u.Keys, u.Uses)}
}

// Layout lists the services and files of a part.
type Layout interface {
	Units() []Service
	Files() []component.File
}

// OrderAfter makes a service start after others, and so stop before them.
func OrderAfter(u Service, others ...string) Service {
	u.Conditions = append(slices.Clone(u.Conditions), "After="+strings.Join(others, " "))
	return u
}

// HomeOf returns the home directory of a service's user.
func HomeOf(user string) string {
	if user == "horizon" {
		return "/var/lib/openstack-dashboard"
	}
	return "/var/lib/" + user
}

// StateOf returns the directories to which a service's user may write.
func StateOf(user string) []string { return []string{HomeOf(user)} }

// LowMemoryEnv reduces the memory of Python services: one malloc arena for all threads, and the system resolver
// instead of eventlet's, which costs 6 MB per process. The services resolve no names.
const LowMemoryEnv = "Environment=MALLOC_ARENA_MAX=1 EVENTLET_NO_GREENDNS=yes"
