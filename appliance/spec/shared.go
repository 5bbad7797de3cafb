package spec

import "cmp"

// Shared holds the settings that a site sets for all hosts and that each host may override. [Config] and [SiteConfig]
// embed it, so their JSON is flat.
//
// A setting is declared only here. Its comment and tags supply the reference page, the JSON Schemas, the command's help
// and the console's labels; see package schema for the tags.
type Shared struct {
	// Network defines NICs, bonds, VLANs, bridges and routes in netplan's format, and the site's subnets. While it is
	// set, interfaces has no effect.
	Network *Network `json:"network,omitempty" title:"Network"`
	// NetworkDefaults marks the stored form of network; see [Config.WithNetplanDefaults]. It is no setting, and is not
	// shown.
	NetworkDefaults string `json:"networkDefaults,omitempty" schema:"-"`
	// Firewall filters the traffic to hosts. Only an admin can change it.
	Firewall *Firewall `json:"firewall,omitempty" title:"Firewall"`
	// DNS is the list of name servers, as IP addresses. If empty, hosts use those offered by DHCP.
	DNS []string `json:"dns,omitempty" title:"Name servers" example:"[10.77.0.1]"`
	// SearchDomains are the domains in which hosts look up names without a dot.
	SearchDomains []string `json:"searchDomains,omitempty" title:"Search domains" example:"[harbor.example]"`
	// NTP is the list of time servers, as names or IP addresses. If empty, hosts use those offered by DHCP.
	NTP []string `json:"ntp,omitempty" title:"Time servers" example:"[ntp.example]"`
	// Hosts are additional lines for /etc/hosts: an address, then names separated by spaces.
	Hosts []string `json:"hosts,omitempty" title:"Static host entries" example:"[10.77.0.9 registry.example]"`
	// AuthorizedKeys are the SSH public keys of the user admin, each the line of a .pub file, without options. Only an
	// admin can change them.
	AuthorizedKeys []string `json:"authorizedKeys,omitempty" title:"SSH keys of the user admin" example:"[ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIArP15KAz/KgLnEbbuhYTDp2XgQDo39iZy9UNrDPY7u1 ann]"`
	// KernelAddons selects signed sets of kernel arguments from the host's release, by name. A change needs a restart.
	KernelAddons []string `json:"kernelAddons,omitempty" title:"Kernel add-ons" example:"[iommu-passthrough]"`
	// DiskEncryption selects whether hosts are installed with an encrypted state partition, and then encrypt new OSDs:
	// if they have a TPM and Secure Boot (auto), always (required), or never. Only an admin can change it.
	DiskEncryption string `json:"diskEncryption,omitempty" title:"Disk encryption" enum:"auto,required,off" default:"auto"`

	Components
	Resources
	System

	// Alarms overrides the catalog's settings, by alarm kind. List the kinds with roost alarm kinds.
	Alarms Alarms `json:"alarms,omitempty" title:"Alarms"`
}

// SetDefaults gives the configuration of a new site the explicit values that release 0.4 needs for the defaults.
func (s *Shared) SetDefaults() {
	s.DiskEncryption = cmp.Or(s.DiskEncryption, EncryptionAuto)
	if s.Firewall.IsEmpty() {
		s.Firewall = &Firewall{Mode: FirewallEnforce}
	}
}
