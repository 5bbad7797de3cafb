package config

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkMACsFree refuses a new macaddress that another host has, or is configured with.
func checkMACsFree(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	sets := func(c *spec.Config, mac string) bool {
		return c != nil && slices.ContainsFunc(c.Links(), func(l *spec.Link) bool { return l.MAC == mac })
	}
	for _, l := range next.Links() {
		if l.MAC == "" || sets(have, l.MAC) {
			continue
		}
		for _, other := range members(tx) {
			if other.ID != h.ID && (slices.Contains(other.MACs, l.MAC) || sets(other.config, l.MAC)) {
				return fmt.Errorf("cannot use %s.macaddress: host %s has %s; choose another",
					l.Field, other.Name, l.MAC)
			}
		}
	}
	return nil
}

// macWarnings lists the links whose traffic gets another MAC address than it has now. machine may be nil.
func macWarnings(machine *api.Inventory, have, next *spec.Config) (warnings []string) {
	if machine == nil || have.SameLinks(next) {
		return nil
	}
	status := machine.CompareLinks(next)
	links := next.AllLinks()
	before := have.Links()
	if len(status) == 0 {
		return nil
	}
	var desired []api.Link
	for _, s := range status[:len(links)] { // in the order of links
		desired = append(desired, *s.Desired)
	}
	var future func(l *spec.Link) string // "" for an address that is yet to be generated
	future = func(l *spec.Link) string {
		s := status[slices.Index(links, l)]
		old := before.Named(l.Name)
		switch {
		case l.MAC != "":
			return l.MAC
		case l.Kind == spec.KindVLAN:
			return future(links.Named(l.Lower[0]))
		case l.Kind == spec.KindEthernet:
			return permanentMAC(machine, s.Name)
		case s.Actual != nil && old != nil && old.MAC == "":
			return s.Actual.MAC
		}
		return ""
	}
	for n, l := range links {
		present := presentMACs(machine, paths(desired, desired[n].Name))
		mac := future(l)
		if !l.HasIP() || len(present) == 0 || slices.Contains(present, mac) {
			continue
		}
		text := "%s gets the MAC address %s instead of %s, so DHCP reservations and port security need a change."
		if mac == "" {
			mac = "that the host generates"
			text += " To keep it, set macaddress on %[1]s with roost host config."
		}
		warnings = append(warnings, fmt.Sprintf(text, desired[n].Name, mac, present[0]))
	}
	return warnings
}

// presentMACs returns the MAC addresses of the links that have an IP address on one of the given paths.
func presentMACs(machine *api.Inventory, on []string) (macs []string) {
	for _, l := range machine.Links {
		shared := func(path string) bool { return slices.Contains(on, path) }
		if l.MAC != "" && len(l.Addresses) > 0 && slices.ContainsFunc(paths(machine.Links, l.Name), shared) {
			macs = append(macs, l.MAC)
		}
	}
	return macs
}

func permanentMAC(machine *api.Inventory, name string) string {
	if i := slices.IndexFunc(machine.NICs, func(nic api.NIC) bool { return nic.Name == name }); i >= 0 {
		return machine.NICs[i].MAC
	}
	return ""
}

// paths returns how the frames of a link leave the host: each NIC below it, with the VLAN tags that they get.
func paths(links []api.Link, name string) (list []string) {
	i := slices.IndexFunc(links, func(l api.Link) bool { return l.Name == name })
	if i < 0 {
		return nil
	}
	if links[i].Kind == spec.KindEthernet {
		return []string{name}
	}
	others := slices.Delete(slices.Clone(links), i, i+1) // a report may contain a cycle
	for _, lower := range links[i].Lower {
		for _, path := range paths(others, lower) {
			if links[i].VLAN != 0 {
				path += fmt.Sprint(" ", links[i].VLAN)
			}
			list = append(list, path)
		}
	}
	return list
}
