package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
)

// ServicePool is the Ceph pool with the volumes of service groups.
const ServicePool = "roost-services"

// SiteGroup is the name of the built-in service group that follows the active controller.
const SiteGroup = "site"

// CloudGroup is the name of the built-in service group of OpenStack's control plane.
const CloudGroup = "openstack"

const maxInstances = 100

// Service sets how many instances of a service group run, and where.
type Service struct {
	// Active is the number of instances, each on another host, or all for one on every host. If unset, it is 1.
	Active Count `json:"active,omitempty" example:"1"`
	// Standby is the number of hosts that run the group's standby units, and are the first to take an instance over.
	Standby int `json:"standby,omitempty" minimum:"0" maximum:"100" example:"1"`
	// Addresses are virtual IPs with prefix length, one for each instance. They move with their instances.
	Addresses []string `json:"addresses,omitempty" example:"[10.77.0.50/24]"`
	// Volume is the size of each instance's Ceph volume in MiB, GiB or TiB. A volume grows at the next start of its
	// instance, and never shrinks.
	Volume string `json:"volume,omitempty" example:"20GiB"`
	// Exclusive lets an instance move only after its host has stopped it or is fenced. A volume implies it.
	Exclusive bool `json:"exclusive,omitempty"`
	// Hosts are the names of the hosts that may run the group, the preferred one first. If unset, all hosts but
	// witnesses may.
	Hosts []string `json:"hosts,omitempty" example:"[worker-0, worker-1]"`
}

// Count is a number of instances, or all.
type Count string

// AllHosts is the [Count] for one instance on every host.
const AllHosts Count = "all"

// UnmarshalJSON accepts a number as well as a string.
func (c *Count) UnmarshalJSON(b []byte) error {
	if text, err := strconv.Unquote(string(b)); err == nil {
		*c = Count(text)
	} else if string(b) != "null" {
		*c = Count(b) // validation rejects all but numbers
	}
	return nil
}

// Instances returns the number of instances; 0 for [AllHosts].
func (s *Service) Instances() int {
	n, _ := strconv.Atoi(string(cmp.Or(s.Active, "1")))
	return n
}

// IsExclusive reports whether an instance must never run twice.
func (s *Service) IsExclusive() bool { return s.Exclusive || s.Volume != "" }

// Address returns the address of an instance with its prefix length, or "".
func (s *Service) Address(instance int) string {
	if instance < len(s.Addresses) {
		return s.Addresses[instance]
	}
	return ""
}

var sizeSyntax = regexp.MustCompile(`^([0-9]{1,6})([MGT])iB$`)

// VolumeBytes returns the size of a volume; 0 if there is none.
func (s *Service) VolumeBytes() int64 { return parseSize(s.Volume) }

// parseSize returns the bytes of a size such as 20GiB; 0 if text is none.
func parseSize(text string) int64 {
	m := sizeSyntax.FindStringSubmatch(text)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseInt(m[1], 10, 64) // digits
	return n << map[string]int{"M": 20, "G": 30, "T": 40}[m[2]]
}

func (s *Service) validate(name string, ceph *Ceph) error {
	switch n, all := s.Instances(), s.Active == AllHosts; {
	case name == "" || name == SiteGroup || name == CloudGroup || len(name) > 32 || CheckName(name) != nil:
		return errors.New("want the name of a group in the recipe's services")
	case all && (s.Standby != 0 || len(s.Addresses) > 0 || s.IsExclusive()):
		return errors.New("active: all excludes standby, addresses, volume and exclusive; give a number")
	case !all && (n < 1 || n > maxInstances):
		return fmt.Errorf("active is %q; want all, or a number from 1 to %d", s.Active, maxInstances)
	case s.Standby < 0 || s.Standby > maxInstances:
		return fmt.Errorf("standby is %d; want a number from 0 to %d", s.Standby, maxInstances)
	case len(s.Addresses) > 0 && len(s.Addresses) != n:
		return fmt.Errorf("want one address for each instance: %d, not %d", n, len(s.Addresses))
	case len(s.Hosts) > 0 && len(s.Hosts) < n+s.Standby:
		return fmt.Errorf("active and standby need %d hosts; add some to hosts", n+s.Standby)
	case s.Volume != "" && s.VolumeBytes() < 16<<20:
		return fmt.Errorf("volume is %q; want a size of at least 16MiB, such as 20GiB", s.Volume)
	case s.Volume != "" && ceph == nil:
		return errors.New("a volume needs Ceph; configure ceph, or remove volume")
	}
	for i, host := range s.Hosts {
		if host == "" || CheckName(host) != nil || slices.Contains(s.Hosts[:i], host) {
			return fmt.Errorf("hosts has %q; want host names, each once", host)
		}
	}
	for _, text := range s.Addresses {
		if validateSiteAddresses([]string{text}) != nil {
			return fmt.Errorf("addresses has %q; want a host address with the prefix length of its subnet, such as "+
				"10.77.0.50/24", text)
		}
	}
	return nil
}

func (s *SiteConfig) validateServices() error {
	owners := map[netip.Addr]string{}
	for _, prefix := range (&Interface{Addresses: s.Addresses}).Prefixes() {
		owners[prefix.Addr()] = SiteGroup
	}
	for _, name := range slices.Sorted(maps.Keys(s.Services)) {
		service := s.Services[name]
		err := service.validate(name, s.Ceph)
		for _, prefix := range (&Interface{Addresses: service.Addresses}).Prefixes() {
			if owner := owners[prefix.Addr()]; owner != "" {
				err = fmt.Errorf("group %s already has the address %s; choose an unused one", owner, prefix.Addr())
			}
			owners[prefix.Addr()] = name
		}
		if err != nil {
			return fmt.Errorf("cannot use service group %q (services): %w", name, err)
		}
	}
	return nil
}

// VirtualIPs returns the addresses of the site, of its service groups and of its load balancers, with prefix lengths.
func (s *SiteConfig) VirtualIPs() []string {
	list := s.groupAddresses()
	for _, address := range s.Kubernetes.Pool() {
		list = append(list, netip.PrefixFrom(address, address.BitLen()).String())
	}
	return list
}

// groupAddresses returns the addresses of the site and of its service groups, with prefix lengths.
func (s *SiteConfig) groupAddresses() []string {
	list := slices.Clone(s.Addresses)
	for _, name := range slices.Sorted(maps.Keys(s.Services)) {
		list = append(list, s.Services[name].Addresses...)
	}
	return list
}

// RoleOf describes the use of one of the virtual IPs, for errors.
func (s *SiteConfig) RoleOf(virtualIP string) string {
	if slices.Contains(s.Addresses, virtualIP) {
		return "site address (addresses)"
	}
	if slices.Contains(s.groupAddresses(), virtualIP) {
		return "address of a service group (services)"
	}
	return poolRole
}

// AddServicePool adds [ServicePool] to Ceph's pools if a service group has a volume.
func (s *SiteConfig) AddServicePool() {
	for _, service := range s.Services {
		if service.Volume != "" && s.Ceph != nil && !slices.Contains(s.Ceph.Pools, ServicePool) {
			s.Ceph = new(*s.Ceph)
			s.Ceph.Pools = append(slices.Clone(s.Ceph.Defaults().Pools), ServicePool)
		}
	}
}
