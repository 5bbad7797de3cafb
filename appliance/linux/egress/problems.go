package egress

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"

	"roost/appliance/spec"
)

// HostProblems lists the servers in a host's settings to which it would refuse to connect, one sentence each. It
// resolves no names, so only the dialer finds the others.
func (g Guard) HostProblems(s *spec.System) (problems []string) {
	if s.Syslog != nil {
		host, _, _ := net.SplitHostPort(s.Syslog.Address()) // validation reports a malformed one
		problems = g.problems("syslog", host, nil)
	}
	if s.UPS != nil && s.UPS.Server != "" {
		_, address := s.UPS.Remote()
		host, _, _ := net.SplitHostPort(address)
		problems = append(problems, g.problems("ups", host, nil)...)
	}
	return problems
}

// SiteProblems is [Guard.HostProblems] for a site, given the addresses of its controllers. Each may become the one that
// sends backups, so no target can have the address of any.
func (g Guard) SiteProblems(s *spec.SiteConfig, controllers []string) []string {
	var own []netip.Addr
	for _, prefix := range (&spec.Interface{Addresses: s.Addresses}).Prefixes() {
		own = append(own, prefix.Addr())
	}
	for _, text := range controllers {
		if address, err := netip.ParseAddr(text); err == nil {
			own = append(own, address)
		}
	}
	problems := append(g.HostProblems(&s.System), g.problems("backup", serverOf(s.Backup), own)...)
	data := s.DataBackup()
	if data != nil && data.ReadOnly { // a restore may read from the site's own S3 gateway
		own = nil
	}
	return append(problems, g.problems("backup.data", serverOf(data.Target()), own)...)
}

// serverOf returns the name or address of the server of a target, or "". The target may be nil.
func serverOf(t *spec.BackupTarget) (host string) {
	switch {
	case t == nil:
	case t.SMB != nil:
		host, _, _ = net.SplitHostPort(t.SMB.Address())
	case t.S3 != nil:
		if u, err := url.Parse(t.S3.Endpoint); err == nil {
			host = u.Hostname()
		}
	}
	return host
}

func (g Guard) problems(setting, host string, own []netip.Addr) []string {
	forbidden := func(address netip.Addr) bool {
		if g.Allow != nil {
			return g.check(address) != nil
		}
		return RequireRoutable(address) != nil || slices.Contains(own, address.Unmap())
	}
	if addresses, _ := literalAddresses(host); !slices.ContainsFunc(addresses, forbidden) {
		return nil
	}
	return []string{fmt.Sprintf("cannot use the server %s (%s): it is %v; move the server to one", host, setting,
		ErrForbidden)}
}
