package linux

import (
	"errors"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Addresses returns the machine's global unicast addresses, without prefix lengths. It omits deprecated ones (RFC
// 4862, section 5.5.4), which include old network prefixes and the site's virtual IPs.
func (m Machine) Addresses() []string {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // addresses changed during the dump
		return nil
	}
	var out []string
	for _, a := range list {
		if a.IP.IsGlobalUnicast() && a.Flags&unix.IFA_F_DEPRECATED == 0 {
			out = append(out, net.IP(a.IP).String())
		}
	}
	return out
}
