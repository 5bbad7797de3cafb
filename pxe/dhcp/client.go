package dhcp

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/insomniacslk/dhcp/iana"
)

// Method is the boot method of a client, derived from its DHCP options.
type Method string

// Boot methods. The empty Method is a client that requests only an address.
const (
	BIOS     Method = "bios"      // PXE ROM of a BIOS machine: a TFTP name of a small loader
	UEFI     Method = "uefi"      // UEFI PXE: a TFTP name of the UKI
	HTTP     Method = "http"      // UEFI HTTP boot: a URL of the UKI
	IPXE     Method = "ipxe"      // iPXE on BIOS: a URL of a script
	IPXEUEFI Method = "ipxe-uefi" // iPXE on UEFI: a URL of a script
	Initrd   Method = "initrd"    // the initrd inside the UKI: the base URL of the site's boot server
)

// Client describes the sender of a packet.
type Client struct {
	Interface string           // receiving interface
	Relay     netip.Addr       // the relay agent that forwarded it, zero when on link
	MAC       net.HardwareAddr // chaddr
	Address   netip.Addr       // current, requested or offered address; may be zero
	// option 97 in text form, or empty; many boards share one, so it does not identify a machine
	UUID    string
	Arch    iana.Arch // option 93, 0 (BIOS) when absent: see HasArch
	HasArch bool      // the client sent its architecture
	Class   string    // option 60
	Method  Method
}

// Architecture returns Debian's name for the architecture that the client can boot, or "" if there is none. Types 7
// and 9 are equivalent: RFC 4578 swaps them, and vendors follow either reading. 32-bit UEFI (6, and 15 for HTTP boot)
// cannot boot any release, regardless of the CPU.
func (c Client) Architecture() string {
	switch c.Arch {
	case iana.INTEL_X86PC, iana.EFI_X86_64, iana.EFI_BC, iana.EFI_X86_64_HTTP, iana.INTEL_X86PC_HTTP:
		return "amd64"
	case iana.EFI_ARM64, iana.EFI_ARM64_HTTP:
		return "arm64"
	case iana.EFI_RISCV64, iana.EFI_RISCV64_HTTP:
		return "riscv64"
	}
	return ""
}

// Firmware describes the client's firmware for messages.
func (c Client) Firmware() string {
	if c.Arch == iana.EFI_IA32 || c.Arch == iana.EFI_X86_HTTP {
		return "32-bit UEFI, which cannot start a 64-bit system"
	}
	return c.Arch.String()
}

// client extracts the description of the sender from m.
func (m *message) client(iface string) Client {
	c := Client{Interface: iface, Relay: m.giaddr, MAC: net.HardwareAddr(append([]byte(nil), m.hardware...)),
		Class: m.class()}
	if arch := m.options[optionArchitecture]; len(arch) >= 2 {
		c.Arch = iana.Arch(binary.BigEndian.Uint16(arch))
		c.HasArch = true
	} else if _, rest, ok := strings.Cut(c.Class, ":Arch:"); ok && len(rest) >= 5 {
		if n, err := strconv.ParseUint(rest[:5], 10, 16); err == nil {
			c.Arch = iana.Arch(n)
			c.HasArch = true
		}
	}
	if id := m.options[optionUUID]; len(id) == 17 && id[0] == 0 {
		c.UUID = formatUUID(id[1:])
	}
	c.Method = method(c, m.ipxe())
	return c
}

func method(c Client, ipxe bool) Method {
	uefi := c.HasArch && c.Arch != iana.INTEL_X86PC && c.Arch != iana.INTEL_X86PC_HTTP
	switch {
	case c.Class == classRoost:
		return Initrd
	case strings.HasPrefix(c.Class, classHTTP):
		return HTTP
	case !strings.HasPrefix(c.Class, classPXE):
		return ""
	case ipxe && uefi:
		return IPXEUEFI
	case ipxe:
		return IPXE
	case uefi:
		return UEFI
	}
	return BIOS
}

// Option 60 classes that get a boot reply. Firmware appends ":Arch:…"; the reply has only the bare class.
const (
	classPXE   = "PXEClient"
	classHTTP  = "HTTPClient"
	classRoost = "Roost"
)

// formatUUID prints the 16 bytes of option 97. Firmware sends them as SMBIOS stores them: the first three fields
// little-endian.
func formatUUID(b []byte) string {
	return fmt.Sprintf("%08x-%04x-%04x-%x-%x", binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint16(b[4:]),
		binary.LittleEndian.Uint16(b[6:]), b[8:10], b[10:16])
}
