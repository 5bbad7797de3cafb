// Package chrony keeps the clocks of a Ceph cluster together, also while no time server is reachable. Ceph's monitors
// warn at a skew of 0.05 s, and lose their quorum at some seconds.
//
// Once Ceph runs on several controllers, chrony replaces systemd-timesyncd on its hosts. Controllers and hosts with a
// monitor serve NTP. Each follows the site's time servers, or else the servers that joined before it; the oldest serves
// its own clock. After a boot a server first sets its clock from the younger ones, so that a dead RTC battery does not
// change the time of a running site. All other hosts follow these servers.
//
// Rejected: chrony's orphan mode, in which the lowest IP address wins, even if that host has just joined or booted with
// a wrong clock.
package chrony

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
)

const (
	unitName     = "chrony.service"
	timesyncd    = "systemd-timesyncd.service"
	settingsFile = "run/roost/chrony.conf"

	// defaultPool is Debian's, which systemd-timesyncd also uses if it has no other server.
	defaultPool = "2.debian.pool.ntp.org"
	// firstStratum is that of the oldest server's own clock. Each younger one adds two, so that it ranks below a
	// server that still follows an older one.
	firstStratum, maxStratum = 6, 14
)

// plan has all inputs for rendering the files of a host.
type plan struct {
	upstream  []string // the site's time servers
	serves    bool
	older     []string // addresses of the servers to follow
	younger   []string // addresses of the servers from which the clock is set at the start
	contained bool     // the host is a container, which shares the clock of its computer
	ptp       bool     // PTP keeps the time, and chrony only serves it
}

// servers returns the hosts that serve NTP, oldest first.
func servers(p *api.Placement) api.Instances {
	list := slices.Clone(p.Managers)
	for _, monitor := range p.Monitors {
		if !list.Has(monitor.Host) {
			list = append(list, monitor)
		}
	}
	return list
}

// planOf returns the plan of a host. atStart is the placement with which its daemon started: a server that has joined
// since then must follow this one, and not set its clock.
func planOf(host string, p, atStart *api.Placement) (out plan) {
	for _, s := range servers(p) {
		switch {
		case s.Host == host:
			out.serves = true
		case !out.serves:
			out.older = append(out.older, s.Address)
		case servers(atStart).Has(s.Host):
			out.younger = append(out.younger, s.Address)
		}
	}
	return out
}

// settings returns chrony.conf(5). A trusted source wins if the others disagree with it.
func (p plan) settings() component.File {
	if p.ptp {
		text := "cmdport 0\n"
		if p.serves {
			text += fmt.Sprintf("allow\nlocal stratum %d\n", firstStratum)
		}
		return component.File{Path: settingsFile, Mode: 0o644, Text: text}
	}
	// Like systemd-timesyncd, step the clock at any time: slewing away a minute takes twelve.
	// Without maxdrift, a step by another program can be mistaken for a frequency error of up to 10 %.
	lines := []string{"driftfile /var/lib/chrony/drift", "makestep 0.5 -1", "maxdrift 500", "cmdport 0"}
	if !p.contained {
		lines = append(lines, "rtcsync")
	}
	upstream := ""
	site := " trust prefer"
	if p.serves {
		upstream, site = site, upstream
		lines = append(lines, "allow", fmt.Sprintf("local stratum %d", min(firstStratum+2*len(p.older), maxStratum)))
	}
	for _, server := range p.upstream {
		lines = append(lines, "server "+server+" iburst"+upstream)
	}
	if len(p.upstream) == 0 {
		lines = append(lines, "pool "+defaultPool+" iburst"+upstream)
	}
	for i, server := range p.older {
		options := site
		// Two older servers that disagree would leave this one without a source. So would two trusted sources.
		if p.serves && i == 0 && len(p.upstream) != 1 {
			options = " trust"
		}
		lines = append(lines, "server "+server+" iburst minpoll 3 maxpoll 5"+options)
	}
	return component.File{Path: settingsFile, Mode: 0o644, Text: strings.Join(lines, "\n") + "\n"}
}

func (p plan) unit() component.Unit {
	program := "/usr/sbin/chronyd -n -U"
	capabilities := "CAP_NET_BIND_SERVICE CAP_SYS_TIME"
	if p.contained || p.ptp {
		program += " -x"
		capabilities = "CAP_NET_BIND_SERVICE"
	}
	lines := []string{
		"Type=exec", "Restart=always", "RestartSec=2", "AmbientCapabilities=" + capabilities,
		"RuntimeDirectory=chrony", "RuntimeDirectoryMode=0750", "StateDirectory=chrony",
	}
	if len(p.younger) > 0 {
		lines = append(lines, "ExecStartPre=-:/usr/bin/sh -c '"+p.initialStep(program)+"'")
	}
	return component.Unit{
		Name: unitName, Description: "Time synchronization among the site's hosts", Reads: []string{settingsFile},
		Head: []string{
			"Conflicts=" + timesyncd, "After=network.target " + timesyncd, "Wants=save-clock.timer",
			"StartLimitIntervalSec=0",
		},
		Program: []string{program, "-f /" + settingsFile},
		Lines: append(lines, component.Confinement("User=_chrony", "Group=_chrony", "PrivateDevices=yes",
			"RestrictNamespaces=yes", "MemoryDenyWriteExecute=yes", "RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6",
			"CapabilityBoundingSet="+capabilities)...),
	}
}

// initialStep returns the script that sets the clock from the younger servers. It retries, because a switch may forward
// nothing for 50 s after the link is up. A step back needs two servers that agree: after a power cut, a single one may
// have a dead RTC battery.
func (p plan) initialStep(program string) string {
	query := program + ` -t 8 "$@"`
	for _, server := range p.younger {
		query += ` "server ` + server + ` iburst maxsamples 1"`
	}
	return "query() { " + query + "; }; for _ in 1 2 3 4 5 6 7; do case $(query -Q 2>&1) in " +
		`*"wrong by -"*) query -q "minsources 2"; break;; *"wrong by"*) query -q; break;; esac; done`
}
