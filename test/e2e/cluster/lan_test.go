package cluster

import (
	"context"
	"fmt"
	"regexp"

	"roost/appliance/lab"
)

var leaseInLAN = regexp.MustCompile(`10\.77\.0\.\d+`)

// joinLAN gives the guest a NIC on the LAN of the hosts, and logs in there from now on. Its frames cross the bridge
// that the worker got with its approval, and the kernel's datapath.
func (g *debianGuest) joinLAN(ctx context.Context) error {
	if err := g.openstack(ctx, nil, "port create plain --network lan --no-fixed-ip"); err != nil {
		return err
	}
	if err := g.openstack(ctx, nil, "server add port "+g.name+" plain"); err != nil {
		return err
	}
	if err := g.Poll(ctx, clientInterval, func() error {
		out, err := g.virsh(ctx, "domifaddr --source agent")
		g.address = leaseInLAN.FindString(out)
		if err == nil && g.address == "" {
			err = fmt.Errorf("the guest has no lease in %s:\n%s", lab.Subnet, out)
		}
		return err
	}); err != nil {
		return err
	}
	data := randomBytes(8 << 20)
	out, err := g.run(ctx, data, "cat")
	if err == nil && out != string(data) {
		err = fmt.Errorf("sent %d bytes, and received %d different ones", len(data), len(out))
	}
	if err != nil {
		return err
	}
	return g.Script(ctx, g.Worker, "ping -c 1 -w 120 -M do -s 1472 "+g.address)
}
