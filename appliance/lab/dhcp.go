package lab

import (
	"fmt"
	"os/exec"
	"syscall"

	"roost/images/subprocess"
)

// PublicName resolves to [PublicAddress] at the DNS server of [Lab.StartDHCP].
const PublicName = "hub.test"

// StartDHCP starts an ordinary DHCP server without network boot, unless it is running. It leases 10.77.0.100 to 199,
// and announces [Gateway] as router and DNS server. Its files in the lab's directory are dhcp.log and dhcp.leases.
func (l *Lab) StartDHCP() error {
	if readPID(l.Path("dhcp.pid"), l.dir) != 0 {
		return nil
	}
	return l.Do(func() error { // dnsmasq detaches when it is ready
		command := exec.Command("dnsmasq", "--conf-file=/dev/null", "--user=root", "--no-resolv", "--no-hosts",
			"--interface="+Bridge, "--except-interface=lo", "--bind-interfaces", "--no-ping", "--dhcp-authoritative",
			"--dhcp-range=10.77.0.100,10.77.0.199,12h", "--host-record="+PublicName+","+PublicAddress, "--local=/test/",
			"--pid-file="+l.Path("dhcp.pid"), "--dhcp-leasefile="+l.Path("dhcp.leases"),
			"--log-facility="+l.Path("dhcp.log"))
		if err := subprocess.Run(command); err != nil {
			return fmt.Errorf("cannot start a DHCP server, which needs Debian's package dnsmasq-base: %v", err)
		}
		return nil
	})
}

// StopDHCP stops that server, and keeps its leases.
func (l *Lab) StopDHCP() error {
	if pid := readPID(l.Path("dhcp.pid"), l.dir); pid != 0 {
		return terminate(pid, syscall.SIGTERM)
	}
	return nil
}
