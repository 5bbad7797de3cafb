package enroll

import (
	"net"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// claim is the identity that an enrolling machine presents: its key and its hardware identifiers.
type claim struct {
	key  images.Digest
	uuid string
	macs []string // lower case, sorted
}

func claimOf(key images.Digest, i *api.Inventory) claim {
	return claim{key: key, uuid: api.UniqueUUID(i.System.UUID), macs: ownMACs(i)}
}

// sameHardware reports whether the claim is for the hardware of h: a common MAC address and no conflicting UUID.
func sameHardware(c claim, h *api.Host) bool {
	if uuid := api.UniqueUUID(h.UUID); c.uuid != "" && uuid != "" && !api.SameUUID(c.uuid, uuid) {
		return false
	}
	return slices.ContainsFunc(c.macs, func(mac string) bool { return slices.Contains(h.MACs, mac) })
}

// sharesIdentifier reports whether the claim and h have a UUID or MAC address in common.
func sharesIdentifier(c claim, h *api.Host) bool {
	if c.uuid != "" && api.SameUUID(c.uuid, api.UniqueUUID(h.UUID)) {
		return true
	}
	return slices.ContainsFunc(c.macs, func(mac string) bool { return slices.Contains(h.MACs, mac) })
}

// ownMACs returns the MAC addresses that identify the machine. Those of USB NICs do not: a vendor's BMCs expose a NIC
// with the same address in every server, dock adapters move between machines, and some models share one address. They
// are used only if the machine has no others, and then only if they are not locally administered.
func ownMACs(i *api.Inventory) []string {
	var own, usb []string
	for _, nic := range i.NICs {
		mac := strings.ToLower(nic.MAC)
		switch {
		case !isUniqueMAC(mac):
		case !OnUSB(nic):
			own = append(own, mac)
		case !locallyAdministered(mac):
			usb = append(usb, mac)
		}
	}
	if len(own) == 0 {
		own = usb
	}
	slices.Sort(own)
	return slices.Compact(own)
}

// OnUSB reports whether a NIC is on USB, by its bus address (such as 1-14:1.0) or else by its driver.
func OnUSB(nic api.NIC) bool {
	port, configuration, found := strings.Cut(nic.Bus, ":")
	if bus, _, dash := strings.Cut(port, "-"); found && dash && digits(bus) && strings.Contains(configuration, ".") {
		return true
	}
	drivers := []string{"cdc_ether", "cdc_ncm", "cdc_eem", "cdc_subset", "cdc_mbim", "rndis_host", "ipheth"}
	return slices.Contains(drivers, nic.Driver)
}

func digits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// locallyAdministered reports whether the address was not assigned by a manufacturer (IEEE 802, bit 1 of the first
// byte). VMs have such addresses, and theirs are unique.
func locallyAdministered(mac string) bool {
	address, err := net.ParseMAC(mac)
	return err == nil && address[0]&2 != 0
}

// isUniqueMAC reports whether the address identifies one NIC. Multicast addresses do not, nor do the placeholders,
// entire or in the second half, of NICs whose address was never programmed.
func isUniqueMAC(mac string) bool {
	address, err := net.ParseMAC(mac)
	if err != nil || len(address) != 6 || address[0]&1 != 0 {
		return false
	}
	text := address.String()
	placeholders := []string{
		"00:11:22:33:44:55",
		"00:01:02:03:04:05",
		"12:34:56:78:9a:bc",
		"02:03:04:05:06:07",
		"00:12:34:56:78:90",
		"00:12:34:56:78:9a",
		"88:88:88:88:87:88", // NICs in Intel chipsets
	}
	half := text[len("00:00:00"):]
	if half == ":00:00:00" || half == ":ff:ff:ff" || slices.Contains(placeholders, text) {
		return false
	}
	return strings.Trim(text, text[:1]+":") != ""
}
