package seed

import (
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/systemdisk"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// UseMachine makes the machine with a MAC address the first controller, in place of the one that the site file names.
// That NIC gets the settings of the one from which the former machine has booted.
func (c *Config) UseMachine(address string) error {
	mac, err := net.ParseMAC(address)
	if err != nil {
		return fmt.Errorf("cannot use MAC address %q: want one such as 52:54:00:12:34:56", address)
	}
	site := *c.Site
	if former := formerMAC(&site); former != "" {
		text, err := json.Marshal(&site.Config)
		if err != nil {
			return err
		}
		text = regexp.MustCompile("(?i)"+regexp.QuoteMeta(former)).ReplaceAllLiteral(text, []byte(mac.String()))
		site.Config = spec.Config{}
		if err := json.Unmarshal(text, &site.Config); err != nil {
			return err
		}
	}
	first := site.First
	site.First = trust.Selector{
		MAC: mac.String(), Name: first.Name, Personality: first.Personality, Address: first.Address,
		Gateway: first.Gateway,
	}
	c.Site = &site
	c.OtherMachine = true
	if first.Address != "" { // no NIC has it yet
		c.Site, err = site.Bind(mac.String())
	}
	return err
}

// formerMAC returns the address of the NIC from which the machine of a site file boots, or "".
func formerMAC(site *trust.SiteFile) string {
	provisioning := site.Config.Flat().Provisioning
	if _, err := net.ParseMAC(provisioning); err == nil {
		return provisioning
	}
	return site.First.MAC
}

// approve approves the selected machine, unless its NICs do not fit the configuration.
func (c *Config) approve(h *api.Host, i *api.Inventory) *api.Approval {
	a := autoApprove(&c.Site.First)(h, i)
	if a == nil {
		return nil
	}
	if _, err := c.configFor(i); err != nil {
		if c.Log != nil {
			c.Log.Warn("cannot install the machine", "error", err)
		}
		return nil
	}
	if a.Disk == "" && c.Origin != nil && i != nil { // the smallest disk may be meant for Ceph
		alike := &api.Inventory{Disks: setup.SimilarDisks(i.Disks, &c.Origin.Hardware, c.Origin.Disk)}
		a.Disk, _ = systemdisk.Choose(alike, &c.Site.Config, "", 0) // without one, the usual choice applies
	}
	return a
}

// configFor returns the configuration of the first controller. On another machine, it has the NICs of that one.
func (c *Config) configFor(i *api.Inventory) (*spec.Config, error) {
	config := c.Site.Config
	if c.Restore == "" {
		config = *config.WithNetplanDefaults()
		config.SetDefaults()
	}
	if !c.OtherMachine || i == nil {
		return &config, nil
	}
	isMissing := func(l *spec.Link) bool { return l.Kind == spec.KindEthernet && len(i.Select(l.Match)) == 0 }
	if c.NICs == "" && !slices.ContainsFunc(config.AllLinks(), isMissing) {
		return &config, nil
	}
	m := &setup.Machine{Enrollment: api.Enrollment{Inventory: *i}}
	for _, nic := range i.NICs {
		if nic.Carrier {
			m.Uplinks = append(m.Uplinks, setup.Uplink{Name: nic.Name, MAC: nic.MAC, Addresses: nic.Addresses})
		}
	}
	mapped, _, err := m.MapNICs(&config, &api.Inventory{}, c.NICs)
	return mapped, err
}
