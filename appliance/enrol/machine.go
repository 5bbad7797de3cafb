package enrol

import (
	"net"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

// claim is what a machine says it is when it enrols: its key, and what should tell its hardware from all other.
type claim struct {
	key  images.Digest
	uuid string
	macs []string // lower case, sorted
}

func claimOf(key images.Digest, i *api.Inventory) claim {
	return claim{key: key, uuid: properUUID(i.System.UUID), macs: ownMACs(i)}
}

// same reports whether the claim is for the hardware of h: a MAC in common and no other UUID.
func same(c claim, h *api.Host) bool {
	if uuid := properUUID(h.UUID); c.uuid != "" && uuid != "" && !sameUUID(c.uuid, uuid) {
		return false
	}
	return slices.ContainsFunc(c.macs, func(mac string) bool { return slices.Contains(h.MACs, mac) })
}

// shares reports whether the claim has something with h that should be unique in the world.
func shares(c claim, h *api.Host) bool {
	if c.uuid != "" && sameUUID(c.uuid, properUUID(h.UUID)) {
		return true
	}
	return slices.ContainsFunc(c.macs, func(mac string) bool { return slices.Contains(h.MACs, mac) })
}

// ownMACs returns the addresses that tell the machine from others. Those of USB cards do not: management controllers
// of one make show their host a card with one address in every server, adapters of docks go from machine to machine,
// and some have an address that all units of their make share. They count only where the machine has nothing better,
// and then not those that no manufacturer assigned.
func ownMACs(i *api.Inventory) []string {
	var own, usb []string
	for _, nic := range i.NICs {
		mac := strings.ToLower(nic.MAC)
		switch {
		case !properMAC(mac):
		case !onUSB(nic):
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

// onUSB reports whether a card is on USB, by its bus address (the kernel writes 1-14:1.0) or, without one, by its
// driver.
func onUSB(nic api.NIC) bool {
	port, configuration, found := strings.Cut(nic.Bus, ":")
	if bus, _, dash := strings.Cut(port, "-"); found && dash && digits(bus) && strings.Contains(configuration, ".") {
		return true
	}
	drivers := []string{"cdc_ether", "cdc_ncm", "cdc_eem", "cdc_subset", "cdc_mbim", "rndis_host", "ipheth"}
	return slices.Contains(drivers, nic.Driver)
}

func digits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// locallyAdministered reports whether the address is not one that a manufacturer was given (IEEE 802, bit 1 of the
// first byte). Virtual machines have such addresses, and theirs do tell them apart.
func locallyAdministered(mac string) bool {
	address, err := net.ParseMAC(mac)
	return err == nil && address[0]&2 != 0
}

// properMAC reports whether the address identifies one card. Group addresses do not, nor do the placeholders that cards
// have, in whole or in their second half, when the manufacturer wrote no address.
func properMAC(mac string) bool {
	address, err := net.ParseMAC(mac)
	if err != nil || len(address) != 6 || address[0]&1 != 0 {
		return false
	}
	text := address.String()
	fillers := []string{
		"00:11:22:33:44:55",
		"00:01:02:03:04:05",
		"12:34:56:78:9a:bc",
		"02:03:04:05:06:07",
		"00:12:34:56:78:90",
		"00:12:34:56:78:9a",
		"88:88:88:88:87:88", // of the cards in Intel's chipsets
	}
	if half := text[len("00:00:00"):]; half == ":00:00:00" || half == ":ff:ff:ff" || slices.Contains(fillers, text) {
		return false
	}
	return strings.Trim(text, text[:1]+":") != ""
}

// properUUID returns u in lower case, or nothing when it is one that makers leave in by accident.
func properUUID(u string) string {
	u = strings.ToLower(strings.TrimSpace(u))
	digits := strings.ReplaceAll(u, "-", "")
	if len(digits) != 32 || strings.Repeat(digits[:2], 16) == digits {
		return ""
	}
	if tail := digits[16:]; tail == strings.Repeat("f", 16) || tail == strings.Repeat("0", 16) {
		return "" // half of it was never written
	}
	for _, filler := range factoryUUIDs() {
		if sameUUID(u, filler) {
			return ""
		}
	}
	return u
}

// factoryUUIDs are found in boards of many makers, who do not write their own. Lists of them are kept by those who
// manage many machines.
func factoryUUIDs() []string {
	return []string{
		"03000200-0400-0500-0006-000700080009",
		"03020100-0504-0706-0809-0a0b0c0d0e0f",
		"07090201-0103-0301-0807-060504030201",
		"12345678-1234-5678-90ab-cddeefaabbcc",
		"12345678-1234-5678-1234-567812345678",
		"6ab5b300-538d-1014-9fb5-b0684d007b53",
		"8e275844-178f-44a8-aceb-a7d7e5178c63",
		"890e2d14-cacd-45d1-ae66-bc80e8bfeb0f",
		"dc698397-fa54-4cf2-82c8-b1b5307a6a7f",
	}
}

// sameUUID compares in both byte orders. Firmware with SMBIOS before 2.6 has the first three fields with their first
// byte first, later firmware with their last, and kernels and boards do not agree on which it is: an update of the
// firmware may turn them.
func sameUUID(a, b string) bool { return a == b || a == turned(b) }

// turned returns the UUID in its other byte order.
func turned(u string) string {
	if len(u) != 36 {
		return u
	}
	return u[6:8] + u[4:6] + u[2:4] + u[0:2] + "-" + u[11:13] + u[9:11] + "-" + u[16:18] + u[14:16] + u[18:]
}
