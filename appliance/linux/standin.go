package linux

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// StandInAddresses returns the addresses that package reroute keeps on the loopback interface while their link is down.
func StandInAddresses() (out []string) {
	list, _ := netlink.AddrList(nil, netlink.FAMILY_ALL) // an error is no evidence of a lost link
	for _, a := range list {
		if a.LinkIndex == 1 && a.Flags&unix.IFA_F_PERMANENT == 0 {
			out = append(out, a.IP.String())
		}
	}
	return out
}
