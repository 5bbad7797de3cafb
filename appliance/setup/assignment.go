package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/api/systemdisk"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

// UplinkFor returns the NIC that is in the subnet of an address, or else the first with a link, or else nil.
func UplinkFor(uplinks []Uplink, address netip.Addr) *Uplink {
	if len(uplinks) == 0 {
		return nil
	}
	return &uplinks[max(0, slices.IndexFunc(uplinks, func(u Uplink) bool { return u.Reaches(address) }))]
}

// Reaches reports whether an address is in a subnet of the NIC.
func (u *Uplink) Reaches(address netip.Addr) bool {
	return slices.ContainsFunc(u.Addresses, func(text string) bool {
		subnet, err := netip.ParsePrefix(text)
		return err == nil && subnet.Contains(address)
	})
}

// InOtherSubnet reports whether a router has given the machine an IPv4 lease, and none is in the subnet of an address.
func (m *Machine) InOtherSubnet(address netip.Prefix) (other bool) {
	for _, u := range m.Uplinks {
		for _, text := range u.Addresses {
			lease, err := netip.ParsePrefix(text)
			if err != nil || lease == address || !lease.Addr().Is4() || !address.Addr().Is4() {
				continue
			}
			if lease.Contains(address.Addr()) {
				return false
			}
			other = other || u.Gateway != ""
		}
	}
	return other
}

// Bind returns the file of a new site for this machine, or an error if it names another. nic is the name or the MAC
// address of the NIC for first.address, or empty. A gateway and name servers that the file omits come from DHCP.
func (m *Machine) Bind(site *trust.SiteFile, nic string) (*trust.SiteFile, error) {
	file := *site
	inventory := &m.Enrollment.Inventory
	if want := file.First.Serial; want != "" && !strings.EqualFold(want, inventory.System.Serial) {
		return nil, fmt.Errorf("cannot use the machine: its serial number is %q, not %q", inventory.System.Serial, want)
	}
	if nic != "" && len(file.Config.AllLinks()) > 0 {
		return nil, errors.New("cannot use --nic: the site's configuration names its NICs")
	}
	address := SettingsOf(site).Address.Addr()
	if u := UplinkFor(m.Uplinks, address); u != nil {
		nic = cmp.Or(nic, file.First.MAC, u.MAC)
		if u.Reaches(address) && file.First.Address != "" {
			if gateway, err := netip.ParseAddr(u.Gateway); err == nil && gateway.Is4() == address.Is4() {
				file.First.Gateway = cmp.Or(file.First.Gateway, u.Gateway)
			}
			if len(file.Config.DNS) == 0 {
				file.Config.DNS = m.DNS
			}
		}
	}
	nic = cmp.Or(nic, file.First.MAC)
	if nic == "" && len(inventory.NICs) > 0 { // the address is on a bond or a VLAN
		nic = inventory.NICs[0].MAC
	}
	i := slices.IndexFunc(inventory.NICs,
		func(n api.NIC) bool { return n.Name == nic || strings.EqualFold(n.MAC, nic) })
	if i < 0 {
		return nil, fmt.Errorf("cannot use the machine: it has no NIC %q; correct --nic or the site file", nic)
	}
	out, err := file.Bind(inventory.NICs[i].MAC)
	if err == nil && (api.Personality(out.First.Personality).RunsWorkloads() || out.Config.Network.ForSite() != nil) {
		out.Config.BridgeLAN(nil, inventory.MACOf)
	}
	return out, err
}

// Assign returns the assignment that makes this machine the first controller of a site, with the medium's release. The
// file must name the machine's NICs. [Machine.Sign] completes the result.
func (m *Machine) Assign(file *trust.SiteFile) (*api.Assignment, error) {
	a := &api.Assignment{
		Schema: 1, Site: file.Name, Root: file.Root, Name: cmp.Or(file.First.Name, "controller-0"),
		Personality: api.Personality(cmp.Or(file.First.Personality, "controller")), Wipe: file.First.Wipe,
		Release: m.Release.Digest, Repository: m.Release.Name, Controllers: []string{file.Controller},
		Config: file.Config,
	}
	a.Config.Schema = 1
	a.Config.Hostname = a.Name
	for _, o := range file.Operators {
		a.Operators = append(a.Operators, string(o.Key)+" "+o.Name+" "+o.Role)
	}
	if why := api.CheckPersonality(&m.Release, a.Personality); why != nil {
		return nil, fmt.Errorf("cannot install %s: %s; boot a medium of another recipe", m.Release.Ref(), why.Detail)
	}
	inventory := &m.Enrollment.Inventory
	if err := a.Config.Validate(); err != nil {
		return nil, err
	}
	for _, link := range a.Config.AllLinks() {
		if link.Kind == spec.KindEthernet && len(inventory.Select(link.Match)) == 0 {
			return nil, fmt.Errorf("cannot use the machine: it has no NIC for %s; correct the site's network",
				link.Name)
		}
	}
	err := inventory.Fits(&a.Config.Resources, m.Needs.Memory)
	if err != nil {
		return nil, fmt.Errorf("cannot use the machine: %w", err)
	}
	a.Disk, err = systemdisk.Choose(inventory, &a.Config, file.First.Disk, m.Needs.Disk)
	if err != nil {
		return nil, err
	}
	if contents := m.Contents[m.Disk(a.Disk).Path]; len(contents) > 0 && !a.Wipe {
		return nil, fmt.Errorf("cannot install to %s: it holds %s; add --wipe to erase it, or choose another with --disk",
			a.Disk, strings.Join(contents, "; "))
	}
	return a, nil
}

// Disk returns the disk with a name, or nil.
func (m *Machine) Disk(name string) *api.Disk {
	disks := m.Enrollment.Inventory.Disks
	if i := slices.IndexFunc(disks, func(d api.Disk) bool { return d.HasName(name) }); i >= 0 {
		return &disks[i]
	}
	return nil
}

// CheckComponents returns an error if the medium's release cannot run a component that a configuration enables.
func (m *Machine) CheckComponents(c *spec.Config) error {
	enabled := []bool{c.Kubernetes != nil, c.Ceph != nil, c.OpenStack != nil}
	for i, name := range []string{"kubernetes", "ceph", "openstack"} {
		matches := func(component string) bool { return strings.HasPrefix(component, name) }
		if enabled[i] && !slices.ContainsFunc(m.Release.Components, matches) {
			return fmt.Errorf("cannot install %s: the site needs %s; boot a medium of a recipe that has it, such as "+
				"all-in-one", m.Release.Ref(), name)
		}
	}
	return nil
}

// Authority returns the fingerprint of the CA that a grant for this description certifies.
func (m *Machine) Authority() (images.Digest, error) {
	key, err := certificate.RequestedKey(m.Enrollment.Authority)
	if err != nil {
		return "", fmt.Errorf("cannot use the machine's key: %w", err)
	}
	return trust.Fingerprint(key), nil
}

// Sign gives an assignment a new host ID and the machine's keys, and signs it with the site's root.
func (m *Machine) Sign(a *api.Assignment, root *trust.Authority) (*api.Grant, error) {
	node, err := certificate.RequestedKey(m.Enrollment.Request)
	if err != nil {
		return nil, fmt.Errorf("cannot use the machine's key: %w", err)
	}
	a.Host = uuid.NewString()
	a.Fingerprint = trust.Fingerprint(node)
	a.Nonce = m.Enrollment.Nonce
	a.Time = time.Now()
	return root.Certify(a, &m.Enrollment)
}
