package spec

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Servers returns the addresses of the servers and routers that the settings name, sorted. The site assigns none of
// them to a host. Names are not resolved.
func (s *Shared) Servers() []netip.Addr { return addressesIn(s.serverNames()) }

// Servers is [Shared.Servers], including the destination of backups.
func (s *SiteConfig) Servers() []netip.Addr {
	names := s.serverNames()
	for _, b := range []*BackupTarget{s.Backup, s.DataBackup().Target()} {
		if b != nil && b.S3 != nil {
			names = append(names, b.S3.Endpoint)
		}
		if b != nil && b.SMB != nil {
			names = append(names, b.SMB.Server)
		}
	}
	return addressesIn(names)
}

func (s *Shared) serverNames() []string {
	names := slices.Concat(s.DNS, s.NTP)
	for _, line := range s.Hosts {
		names = append(names, strings.Fields(line)...)
	}
	if s.Proxy != nil {
		names = append(names, s.Proxy.URL)
	}
	if s.Syslog != nil {
		names = append(names, s.Syslog.Server)
	}
	if s.UPS != nil {
		_, server := s.UPS.Remote()
		names = append(names, server, s.UPS.Port)
	}
	if k := s.Kubernetes; k != nil {
		for _, r := range k.Registries {
			names = append(append(names, r.Name), r.Mirrors...)
		}
		if k.OIDC != nil {
			names = append(names, k.OIDC.Issuer)
		}
	}
	var routes []Route
	for _, link := range s.Network.defined() {
		names = append(names, link.Nameservers.Addresses...)
		routes = append(routes, link.Routes...)
	}
	for _, subnet := range s.Network.AllSubnets() {
		routes = append(routes, subnet.routes()...)
	}
	for _, r := range routes {
		names = append(names, r.Via)
	}
	return names
}

// addressesIn returns the distinct IP addresses among hosts, which may have a scheme, a port and a path.
func addressesIn(hosts []string) (list []netip.Addr) {
	for _, host := range hosts {
		if !strings.ContainsAny(host, ":/@?#") && strings.Trim(host, "0123456789.") != "" { // a plain name
			continue
		}
		if !isAddress(host) {
			if !strings.Contains(host, "://") {
				host = "//" + host
			}
			if u, err := url.Parse(host); err == nil {
				host = u.Hostname()
			}
		}
		if address, err := netip.ParseAddr(host); err == nil {
			list = append(list, address)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}
