package vm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/store"
)

// port is a port in neutron's API.
type port struct {
	ID, Description string
	Project         string        `json:"project_id"`
	Network         string        `json:"network_id"`
	Device          string        `json:"device_id"`
	Owner           string        `json:"device_owner"`
	MAC             string        `json:"mac_address"`
	Addresses       []portAddress `json:"fixed_ips"`
	Created         time.Time     `json:"created_at"`
	Tags            []string

	Status  string
	Enabled *bool  `json:"admin_state_up"`
	VIF     string `json:"binding:vif_type"`
}

// state returns [api.VMNIC.Port].
func (p *port) state() string {
	switch {
	case p.Enabled != nil && !*p.Enabled:
		return api.PortDisabled
	case p.VIF == "binding_failed" || p.Status == "ERROR":
		return api.PortFailed
	case p.Status == "ACTIVE":
		return api.PortUp
	}
	return api.PortDown
}

// addresses returns those of neutron, or else those that the guest has reported, or else those of its leases.
func (p *port) addresses(leases []api.VMLease) (list []string) {
	for _, a := range p.Addresses {
		list = append(list, a.Address)
	}
	if len(list) == 0 {
		list = openstack.GuestAddresses(p.Tags)
	}
	if len(list) == 0 {
		for _, l := range leases {
			list = append(list, l.Address)
		}
	}
	return list
}

type portAddress struct {
	Subnet  string `json:"subnet_id"`
	Address string `json:"ip_address"`
}

// floatingIP is a floating IP in neutron's API.
type floatingIP struct {
	ID, Description string
	Project         string `json:"project_id"`
	Port            string `json:"port_id"`
	Address         string `json:"floating_ip_address"`
}

// ports returns the ports of all projects that match a query, the oldest first. It is for conflicts of addresses.
func (c *client) ports(ctx context.Context, query string) ([]*port, error) {
	var page struct{ Ports []*port }
	err := c.get(ctx, neutron, "ports?"+query, &page)
	slices.SortStableFunc(page.Ports, func(a, b *port) int { return a.Created.Compare(b.Created) })
	return page.Ports, err
}

// ownPorts is like ports, for the default project.
func (c *client) ownPorts(ctx context.Context, query string) ([]*port, error) {
	list, err := c.ports(ctx, query)
	return openstack.OwnedBy(c.site.Project(), list, func(p *port) string { return p.Project }), err
}

// floatingIPs returns the default project's floating IPs that match a query.
func (c *client) floatingIPs(ctx context.Context, query string) ([]floatingIP, error) {
	var page struct{ FloatingIPs []floatingIP }
	err := c.get(ctx, neutron, "floatingips?"+query, &page)
	return openstack.OwnedBy(c.site.Project(), page.FloatingIPs, func(f floatingIP) string { return f.Project }), err
}

// nics returns the ports that match a query, by the ID of their VM.
func (m *Manager) nics(ctx context.Context, c *client, query string) (map[string][]api.VMNIC, error) {
	ports, err := c.ownPorts(ctx, query)
	if err != nil || len(ports) == 0 {
		return nil, err
	}
	networks, err := c.networks(ctx)
	if err != nil {
		return nil, err
	}
	subnets, err := c.dhcpSubnets(ctx, ports)
	if err != nil {
		return nil, err
	}
	leases, err := m.siteLeases(ctx)
	if err != nil {
		return nil, err
	}
	addresses, err := c.floatingIPs(ctx, "project_id="+c.site.Project())
	names := map[string]string{}
	floating := map[string]string{}
	out := map[string][]api.VMNIC{}
	for _, n := range networks {
		names[n.ID] = n.Name
	}
	for _, f := range addresses {
		floating[f.Port] = f.Address
	}
	for _, p := range ports {
		nic := api.VMNIC{ID: p.ID, MAC: p.MAC, Network: cmp.Or(names[p.Network], p.Network), FloatingIP: floating[p.ID]}
		nic.Port = p.state()
		nic.Leases = p.leases(subnets, leases)
		nic.Addresses = p.addresses(nic.Leases)
		out[p.Device] = append(out[p.Device], nic)
	}
	return out, err
}

// markPorts marks the ports of a VM that Roost has created.
func (c *client) markPorts(ctx context.Context, s *server) error {
	ports, err := c.ownPorts(ctx, "device_id="+s.ID)
	for _, p := range ports {
		err = cmp.Or(err, c.markPort(ctx, p))
	}
	return err
}

// markPort has the cleanup delete a port once it is detached, if Roost has created it.
func (c *client) markPort(ctx context.Context, p *port) error {
	if !strings.HasPrefix(p.Description, markPrefix) {
		return nil
	}
	return c.send(ctx, neutron, http.MethodPut, "ports/"+p.ID, object{"port": object{"description": c.mark()}}, nil)
}

// AddNIC adds a network interface to a VM.
func (m *Manager) AddNIC(
	ctx context.Context, by store.Actor, ref string, in *api.VMNICRequest,
) (*api.VMOperation, error) {
	return m.change(ctx, by, ActionAddNIC, ref, func(ctx context.Context, j *job, s *server) error {
		if err := cmp.Or(in.Validate(), checkState(s)); err != nil {
			return err
		}
		n, err := j.findNetwork(ctx, in)
		if err != nil {
			return err
		}
		j.detail = "on network " + n.Name
		j.add("connecting to network "+n.Name, func(ctx context.Context) error {
			id, err := j.createPort(ctx, s.name(), n, nil)
			if err != nil {
				return err
			}
			return j.post(ctx, nova, s.path("os-interface"), object{"interfaceAttachment": object{"port_id": id}}, nil)
		})
		return nil
	})
}

// RemoveNIC removes the network interface with a MAC address or port ID from a VM.
func (m *Manager) RemoveNIC(ctx context.Context, by store.Actor, ref, nic string) (*api.VMOperation, error) {
	return m.change(ctx, by, ActionRemoveNIC, ref, func(ctx context.Context, j *job, s *server) error {
		ports, err := j.ownPorts(ctx, "device_id="+s.ID)
		i := slices.IndexFunc(ports, func(p *port) bool { return p.ID == nic || strings.EqualFold(p.MAC, nic) })
		if err != nil || i < 0 {
			return cmp.Or(err, error(&api.Problem{
				Kind: api.NotFound, Detail: fmt.Sprintf("it has no NIC %.80q", nic),
				Hint: "roost vm show " + s.name() + " lists their MAC addresses",
			}))
		}
		j.detail = ports[i].MAC
		j.add("detaching the NIC", func(ctx context.Context) error { return j.detachPort(ctx, s, ports[i]) })
		return checkState(s)
	})
}

// detachTimeout exceeds the time for which nova asks a guest to release a device: 8 attempts of 20 s.
const detachTimeout = 4 * time.Minute

func (c *client) detachPort(ctx context.Context, s *server, p *port) error {
	if err := c.markPort(ctx, p); err != nil {
		return err
	}
	if err := c.remove(ctx, nova, s.path("os-interface", p.ID)); err != nil {
		return err
	}
	deadline := time.Now().Add(detachTimeout)
	return c.await(ctx, func() (bool, error) {
		left, err := c.ownPorts(ctx, "device_id="+s.ID+"&id="+p.ID)
		if len(left) > 0 && time.Now().After(deadline) {
			err = c.failure(ctx, s, "the guest has not released the NIC")
		}
		return len(left) == 0, err
	})
}
