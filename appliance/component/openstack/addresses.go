package openstack

import (
	"net/netip"
	"slices"
	"strings"
)

const (
	AddressTag   = "roost:address=" // prefix of a port's tag with an address of its guest
	maxAddresses = 8                // limit of the addresses of a port
)

// GuestAddresses returns the addresses in the tags of a port, those of IPv4 first.
func GuestAddresses(tags []string) []string {
	var texts []string
	for _, tag := range tags {
		if text, ok := strings.CutPrefix(tag, AddressTag); ok {
			texts = append(texts, text)
		}
	}
	return UsableAddresses(texts)
}

// UsableAddresses returns the texts that are addresses at which others can reach a guest.
func UsableAddresses(texts []string) (out []string) {
	var list []netip.Addr
	for _, text := range texts {
		if a, err := netip.ParseAddr(text); err == nil && a.IsGlobalUnicast() && a.Zone() == "" {
			list = append(list, a)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	list = slices.Compact(list)
	for _, a := range list[:min(len(list), maxAddresses)] {
		out = append(out, a.String())
	}
	return out
}
