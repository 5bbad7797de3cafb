package spec

// Network describes the links of a host in netplan's format, and the subnets of the site.
type Network struct {
	// Version is the version of netplan's format. It is optional.
	Version int `json:"version,omitempty" minimum:"2" maximum:"2" example:"2"`
	// Renderer is accepted for netplan's files. It is optional.
	Renderer string `json:"renderer,omitempty" enum:"networkd"`
	// Ethernets are the NICs in use. The key is the NIC's name, or any name if the entry has match.
	Ethernets map[string]Ethernet `json:"ethernets,omitempty"`
	// Bonds are the bonds, by name.
	Bonds map[string]Bond `json:"bonds,omitempty"`
	// VLANs are the VLAN interfaces, by name. A subnet with a VLAN ID needs no entry.
	VLANs map[string]VLAN `json:"vlans,omitempty"`
	// Bridges are the bridges, by name.
	Bridges map[string]Bridge `json:"bridges,omitempty"`
	// Dummies are interfaces without hardware, by name, for addresses that depend on no link.
	Dummies map[string]LinkSettings `json:"dummy-devices,omitempty"`
	// Veths are the ends of virtual Ethernet pairs, by name, which connect two bridges.
	Veths map[string]Veth `json:"virtual-ethernets,omitempty"`
	// Subnets are the networks of the site, by name. The site gives each host an address in each.
	Subnets map[string]Subnet `json:"subnets,omitempty"`
}

// IsEmpty reports whether the section defines nothing. It may be nil.
func (n *Network) IsEmpty() bool { return n == nil || n.size() == 0 }

// size returns the number of links and subnets.
func (n *Network) size() int {
	return len(n.Ethernets) + len(n.Bonds) + len(n.VLANs) + len(n.Bridges) + len(n.Dummies) + len(n.Veths) +
		len(n.Subnets)
}

// LinkSettings are the settings that links of all kinds have.
type LinkSettings struct {
	// DHCP4 requests an IPv4 address by DHCP.
	DHCP4 bool `json:"dhcp4,omitempty"`
	// DHCP6 requests an IPv6 address by DHCPv6.
	DHCP6 bool `json:"dhcp6,omitempty"`
	// DHCP4Overrides changes how the IPv4 lease is used.
	DHCP4Overrides DHCPOverrides `json:"dhcp4-overrides,omitzero"`
	// DHCP6Overrides changes how the IPv6 lease is used. Its route-metric applies to router advertisements.
	DHCP6Overrides DHCPOverrides `json:"dhcp6-overrides,omitzero"`
	// DHCPIdentifier is accepted for netplan's files. The client ID is always the MAC address.
	DHCPIdentifier string `json:"dhcp-identifier,omitempty" enum:"mac"`
	// AcceptRA enables IPv6 router advertisements. If unset, they are accepted on links with dhcp4 or dhcp6, and on all
	// others that no subnet uses.
	AcceptRA *bool `json:"accept-ra,omitempty"`
	// LinkLocal lists the families of link-local addresses: ipv4, ipv6, or none with []. If unset, it is ipv6; a link
	// without addresses has none if a subnet uses it.
	LinkLocal []string `json:"link-local,omitzero" example:"[ipv6]"`
	// MAC is the MAC address of a link other than a NIC. Only a host's configuration can have one. If unset, a VLAN has
	// that of its parent, and others have a generated one.
	MAC string `json:"macaddress,omitempty" example:"52:54:00:12:34:56"`
	// IgnoreCarrier keeps the addresses and routes of a link without carrier. If unset, it is true for a bond, VLAN or
	// bridge that has addresses and no routes, unless a subnet uses it.
	IgnoreCarrier *bool `json:"ignore-carrier,omitempty"`
	// Addresses are static addresses with prefix length. Only a host's configuration can have them.
	Addresses []string `json:"addresses,omitempty" example:"[10.77.0.2/24]"`
	// Gateway4 is the IPv4 default router.
	Gateway4 string `json:"gateway4,omitempty" example:"10.77.0.1"`
	// Gateway6 is the IPv6 default router.
	Gateway6 string `json:"gateway6,omitempty" example:"fe80::1"`
	// Routes are static routes.
	Routes []Route `json:"routes,omitempty"`
	// Nameservers are the DNS settings of the link, in addition to dns and searchDomains.
	Nameservers Nameservers `json:"nameservers,omitzero"`
	// MTU is the maximum transmission unit in bytes. If unset, it is that of the links above or below.
	MTU int `json:"mtu,omitempty" minimum:"576" maximum:"65535" example:"9000"`
	// Optional suppresses the alarm for a link without carrier.
	Optional bool `json:"optional,omitempty"`
}

// DHCPOverrides changes how a lease is used.
type DHCPOverrides struct {
	// RouteMetric is the metric of the lease's routes. The uplink with the lowest is preferred. If unset or 0, it is
	// 100.
	RouteMetric uint32 `json:"route-metric,omitempty" example:"100"`
	// UseRoutes installs the lease's gateway and routes, unless it is false.
	UseRoutes *bool `json:"use-routes,omitempty"`
	// UseDNS uses the lease's name servers, unless it is false.
	UseDNS *bool `json:"use-dns,omitempty"`
	// UseNTP uses the lease's time servers, unless it is false.
	UseNTP *bool `json:"use-ntp,omitempty"`
	// UseMTU uses the MTU of an IPv4 lease on a link without mtu. If unset, it is true.
	UseMTU *bool `json:"use-mtu,omitempty"`
	// UseDomains uses the lease's domain: true as a search domain, route only to select the name server. If unset, it
	// is false.
	UseDomains string `json:"use-domains,omitempty" example:"route"`
}

// Route is a static route.
type Route struct {
	// To is the destination: a network with prefix length, or default.
	To string `json:"to" example:"192.0.2.0/24"`
	// Via is the address of the router. If empty, the destination is on the link.
	Via string `json:"via,omitempty" example:"10.77.0.1"`
	// Metric ranks routes to one destination; the lowest is preferred. If unset, it is 0 for IPv4 and 1024 for IPv6.
	Metric uint32 `json:"metric,omitempty" example:"100"`
	// OnLink declares that the router is on the link, although it is in none of its subnets.
	OnLink bool `json:"on-link,omitempty"`
	// Scope is accepted for netplan's files: link for a route without via, and global for one with it.
	Scope string `json:"scope,omitempty" enum:"link,global"`
	// MTU is the maximum transmission unit of the path in bytes. If unset, it is that of the link.
	MTU uint16 `json:"mtu,omitempty" example:"1400"`
	// AdvertisedMSS is the maximum segment size in bytes that TCP advertises. If unset, it follows from the MTU.
	AdvertisedMSS uint16 `json:"advertised-mss,omitempty" example:"1360"`
}

// Nameservers are the DNS settings of a link.
type Nameservers struct {
	// Addresses are the addresses of name servers.
	Addresses []string `json:"addresses,omitempty" example:"[10.77.0.53]"`
	// Search lists search domains.
	Search []string `json:"search,omitempty" example:"[harbor.example]"`
}

// Ethernet is a NIC.
type Ethernet struct {
	// Match selects exactly one NIC of the host. All given properties must match.
	Match Match `json:"match,omitzero"`
	// SetName is accepted for netplan's files if it is the name that the NIC has. NICs are not renamed.
	SetName string `json:"set-name,omitempty" example:"eno1"`
	// Auth authenticates the NIC by IEEE 802.1X. The release needs roost:parts/8021x.yaml. Only an admin can change it.
	Auth *Auth `json:"auth,omitempty"`
	LinkSettings
	NICSettings
}

// NICSettings are the settings of a NIC's driver. One that is unset has the driver's value.
type NICSettings struct {
	// WakeOnLAN lets a magic packet switch the host on. The firmware must allow that too.
	WakeOnLAN *bool `json:"wakeonlan,omitempty"`
	// ReceiveChecksum lets the NIC verify checksums.
	ReceiveChecksum *bool `json:"receive-checksum-offload,omitempty"`
	// TransmitChecksum lets the NIC compute checksums.
	TransmitChecksum *bool `json:"transmit-checksum-offload,omitempty"`
	// TSO lets the NIC split TCP segments over IPv4.
	TSO *bool `json:"tcp-segmentation-offload,omitempty"`
	// TSO6 lets the NIC split TCP segments over IPv6.
	TSO6 *bool `json:"tcp6-segmentation-offload,omitempty"`
	// GSO lets the kernel split segments as late as possible.
	GSO *bool `json:"generic-segmentation-offload,omitempty"`
	// GRO lets the kernel merge received segments.
	GRO *bool `json:"generic-receive-offload,omitempty"`
	// LRO lets the NIC merge received segments.
	LRO *bool `json:"large-receive-offload,omitempty"`
}

// Match selects a NIC by the properties that roost host show prints.
type Match struct {
	// Name is the kernel's name of the NIC. It may contain the wildcards * and ?.
	Name string `json:"name,omitempty" example:"enp*s0f0"`
	// Path is the PCI address. It may contain wildcards.
	Path string `json:"path,omitempty" example:"0000:01:00.0"`
	// Driver is the kernel's driver. It may contain wildcards.
	Driver string `json:"driver,omitempty" example:"ixgbe"`
	// MAC is the permanent MAC address. Unlike the others, it does not match a replacement of the NIC.
	MAC string `json:"macaddress,omitempty" example:"52:54:00:12:34:56"`
}

// Bond aggregates NICs.
type Bond struct {
	// Interfaces are the members, as keys of ethernets.
	Interfaces []string `json:"interfaces" example:"[eno1, eno2]"`
	// Parameters are the settings of the bonding driver.
	Parameters BondParameters `json:"parameters"`
	LinkSettings
}

// Modes of a bond.
const (
	LACP         = "802.3ad"
	ActiveBackup = "active-backup"
)

// BondParameters are the settings of the bonding driver.
type BondParameters struct {
	// Mode is the bonding mode. 802.3ad needs LACP on the switch.
	Mode string `json:"mode" enum:"802.3ad,active-backup,balance-rr,balance-xor,balance-tlb,balance-alb,broadcast" example:"802.3ad"`
	// LACPRate is the rate at which the switch is asked to send LACP packets: every second, or every 30 seconds. If
	// unset, it is slow.
	LACPRate string `json:"lacp-rate,omitempty" enum:"fast,slow"`
	// HashPolicy selects the member for a packet in the modes 802.3ad, balance-xor, balance-tlb and balance-alb. If
	// unset, it is layer2.
	HashPolicy string `json:"transmit-hash-policy,omitempty" enum:"layer2,layer2+3,layer3+4"`
	// MinLinks is the number of members without which a bond in mode 802.3ad has no carrier.
	MinLinks int `json:"min-links,omitempty" example:"1"`
	// Primary is the preferred member in the modes active-backup, balance-tlb and balance-alb.
	Primary string `json:"primary,omitempty" example:"eno1"`
	// MonitorInterval is the time in milliseconds between checks of the members' carriers, 100 if unset.
	MonitorInterval uint16 `json:"mii-monitor-interval,omitempty" example:"50"`
	// UpDelay is the time in milliseconds for which a member must have a carrier before it is used.
	UpDelay uint16 `json:"up-delay,omitempty" example:"200"`
	// DownDelay is the time in milliseconds for which a member without carrier stays in use.
	DownDelay uint16 `json:"down-delay,omitempty" example:"200"`
	// GratuitousARP is the number of announcements after a failover, 1 if unset.
	GratuitousARP uint8 `json:"gratuitous-arp,omitempty" example:"5"`
	// MisspelledARP is netplan's former spelling of gratuitous-arp.
	MisspelledARP uint8 `json:"gratuitious-arp,omitempty" example:"5"`
}

// VLAN is an IEEE 802.1Q interface.
type VLAN struct {
	// ID is the VLAN ID.
	ID int `json:"id" minimum:"1" maximum:"4094" example:"100"`
	// Link is the name of the parent link.
	Link string `json:"link" example:"bond0"`
	LinkSettings
}

// Bridge connects links at layer 2.
type Bridge struct {
	// Interfaces are the ports: NICs, bonds or VLANs.
	Interfaces []string `json:"interfaces,omitempty" example:"[bond0]"`
	// Parameters are the settings of the bridge.
	Parameters BridgeParameters `json:"parameters,omitzero"`
	LinkSettings
}

// Veth is one end of a virtual Ethernet pair.
type Veth struct {
	// Peer is the name of the other end, which needs an entry too.
	Peer string `json:"peer" example:"patch1"`
	LinkSettings
}

// Subnet is a network of the site.
type Subnet struct {
	// Roles are the kinds of traffic that use the subnet: management, provisioning, cluster, storage or external. Each
	// has at most one subnet. Management is required, and also has the last three unless another subnet does.
	Roles []string `json:"roles,omitempty" example:"[management]"`
	// CIDR is the network address with its prefix length. A host may omit it, and all else but link and vlan.
	CIDR string `json:"cidr" required:"false" example:"10.77.0.0/24"`
	// Link is the name of the link that carries the subnet. A host may override only link and vlan.
	Link string `json:"link" example:"bond0"`
	// VLAN is the VLAN ID on that link. If unset, the subnet is untagged.
	VLAN int `json:"vlan,omitempty" minimum:"1" maximum:"4094" example:"100"`
	// MTU is the maximum transmission unit in bytes. If unset, it is 1500 on a VLAN, and otherwise that of the link.
	MTU int `json:"mtu,omitempty" minimum:"576" maximum:"65535" example:"9000"`
	// Pool is the range, as FIRST-LAST, from which the site assigns the hosts' static addresses.
	Pool string `json:"pool" required:"false" example:"10.77.0.10-10.77.0.99"`
	// Range is the range, as FIRST-LAST, that the site leases to new machines on the provisioning subnet. If empty,
	// the site serves network boot beside an existing DHCP server.
	Range string `json:"range,omitempty" example:"10.77.0.128-10.77.0.254"`
	// Gateway is the address of the default router.
	Gateway string `json:"gateway,omitempty" example:"10.77.0.1"`
	// Metric is the metric of the default route. The gateway with the lowest is preferred.
	Metric uint32 `json:"metric,omitempty" example:"100"`
	// Routes are static routes through the subnet.
	Routes []Route `json:"routes,omitempty"`
	// ControllersOnly leaves other hosts off the subnet. It excludes the roles management, cluster and storage.
	ControllersOnly bool `json:"controllers-only,omitempty"`
}

// HostNetwork is the network of a machine that is being approved.
type HostNetwork struct {
	// Network replaces the site's links. Without subnets, it has those of the site.
	Network *Network `json:"network,omitempty"`
	// SubnetAddresses are the host's addresses, by subnet. The site assigns the omitted ones.
	SubnetAddresses map[string]string `json:"subnetAddresses,omitempty"`
}
