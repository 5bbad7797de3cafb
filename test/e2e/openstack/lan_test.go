package openstack

import (
	"context"
	"fmt"
	"strings"
)

// useLAN starts a virtual machine on the network that a new site has. It must get a lease from the LAN's DHCP server,
// and respond to the LAN and to its own host, whose NIC it shares.
func (s *site) useLAN(ctx context.Context) error {
	if err := s.openstack(ctx, nil, "port", "create", "plain", "--network", "lan", "--no-fixed-ip"); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, "server", "create", "plain", "--flavor", "tiny", "--image", "guest", "--port",
		"plain",
		"--wait"); err != nil {
		return err
	}
	var address string
	if err := s.Eventually(ctx, func() error {
		log, err := s.openstackText(ctx, "console", "log", "show", "plain")
		_, rest, _ := strings.Cut(log, "guest: I am unnamed at ")
		address, _, _ = strings.Cut(rest, ",")
		if err == nil && !strings.HasPrefix(address, "10.77.0.") {
			err = fmt.Errorf("it has no lease; its console ends with %q", log[max(0, len(log)-2000):])
		}
		return err
	}); err != nil {
		return err
	}
	_, err := s.Client(ctx, "curl -sSf --max-time 30 --retry 5 --retry-connrefused http://"+address+"/")
	if err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "ping -c 1 -w 30 -M do -s 1472 "+address+
		`; test "$(ovs-vsctl get port vms-lan trunks)" = "[0]"`); err != nil {
		return err
	}
	if err := s.CheckGuestIsolation(ctx, address); err != nil {
		return err
	}
	return s.openstack(ctx, nil, "server", "delete", "plain", "--wait")
}
