package vm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

const (
	defaultNetwork = "lan"
	securityGroup  = "roost-ssh"
)

// network is a network in neutron's API.
type network struct {
	ID, Name string
	Project  string `json:"project_id"`
	Shared   bool
	Subnets  []string
	External bool   `json:"router:external"`
	Type     string `json:"provider:network_type"`
	Segment  int    `json:"provider:segmentation_id"`
	Secured  bool   `json:"port_security_enabled"`

	sharedAs string // its name in the project that shares it; empty for one of the default project
}

// networks returns the networks in which the default project can have ports. One that another project shares has its ID
// as its name, because that project could name it like any other.
func (c *client) networks(ctx context.Context) ([]*network, error) {
	var page struct{ Networks []*network }
	err := c.get(ctx, neutron, "networks", &page)
	list := c.ownNetworks(page.Networks)
	for _, n := range page.Networks {
		n.Name = api.Sanitize(cmp.Or(n.Name, n.ID), maxName)
		if n.Shared && n.Project != c.site.Project() {
			n.sharedAs = n.Name
			n.Name = n.ID
			list = append(list, n)
		}
	}
	return list, err
}

func (c *client) ownNetworks(list []*network) []*network {
	return openstack.OwnedBy(c.site.Project(), list, func(n *network) string { return n.Project })
}

func (c *client) findNetwork(ctx context.Context, in *api.VMNICRequest) (*network, error) {
	all, err := c.networks(ctx)
	if err != nil {
		return nil, err
	}
	if in.Network == "" {
		all = c.ownNetworks(all)
	}
	return chooseNetwork(all, in)
}

// chooseNetwork returns the network that a request selects.
func chooseNetwork(all []*network, in *api.VMNICRequest) (*network, error) {
	var found []*network
	try := func(matches func(*network) bool) {
		if len(found) == 0 {
			found = slices.DeleteFunc(slices.Clone(all), func(n *network) bool { return !matches(n) })
		}
	}
	missing := "the site has no network for VMs"
	switch {
	case in.Network != "":
		try(func(n *network) bool { return n.Name == in.Network || n.ID == in.Network })
		missing = fmt.Sprintf("there is no network %.100q", in.Network)
	case in.VLAN > 0:
		try(func(n *network) bool { return n.Type == "vlan" && n.Segment == in.VLAN })
		missing = fmt.Sprintf("no network has VLAN %d", in.VLAN)
	default:
		try(func(n *network) bool { return n.Name == defaultNetwork })
		try(func(n *network) bool { return n.isUsable() && !n.External }) // the others are usually behind a router
		try((*network).isUsable)
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, conflict("choose one with --network", "several networks fit: %s", networkNames(found))
	case len(all) > 0:
		missing += "; the site has " + networkNames(all)
	}
	return nil, conflict("declare one in openstack.networks with roost site config --edit", "%s", missing)
}

// isUsable reports whether a VM can get an address in the network, from neutron or from the LAN.
func (n *network) isUsable() bool { return len(n.Subnets) > 0 || n.Type == "flat" || n.Type == "vlan" }

func networkNames(list []*network) string {
	var names []string
	for _, n := range list {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	return api.Sanitize(strings.Join(names, ", "), maxMessage)
}

// createPort creates a marked port, at which the VM can be reached by SSH. It has the given addresses, if any.
func (c *client) createPort(ctx context.Context, name string, n *network, addresses object) (id string, err error) {
	request := object{"name": name, "network_id": n.ID, "description": c.mark()}
	maps.Copy(request, addresses)
	if len(n.Subnets) == 0 { // port security would drop the packets from an address that neutron has not assigned
		request["fixed_ips"] = []object{}
		request["port_security_enabled"] = false
	} else if n.Secured {
		request["security_groups"], err = c.securityGroups(ctx)
		if err != nil {
			return "", err
		}
	}
	var response struct{ Port port }
	if err := c.post(ctx, neutron, "ports", object{"port": request}, &response); err != nil {
		return "", err
	}
	id = response.Port.ID
	external, err := c.externalNetworkOf(ctx, n, &response.Port)
	if err != nil || external == "" {
		return id, err
	}
	return id, c.post(ctx, neutron, "floatingips", object{"floatingip": object{
		"floating_network_id": external, "port_id": id, "description": c.mark(),
	}}, nil)
}

// externalNetworkOf returns the ID of the network to which a router connects a port's IPv4 subnet, if there is one.
func (c *client) externalNetworkOf(ctx context.Context, n *network, p *port) (string, error) {
	interfaces, err := c.ownPorts(ctx, "device_owner=network:router_interface&network_id="+n.ID)
	for _, i := range interfaces {
		if !slices.ContainsFunc(p.Addresses, func(a portAddress) bool {
			return strings.Contains(a.Address, ".") &&
				slices.ContainsFunc(i.Addresses, func(b portAddress) bool { return a.Subnet == b.Subnet })
		}) {
			continue
		}
		var response struct {
			Router struct {
				Gateway struct {
					Network string `json:"network_id"`
				} `json:"external_gateway_info"`
			}
		}
		err := c.get(ctx, neutron, "routers/"+i.Device, &response)
		if err != nil || response.Router.Gateway.Network != "" {
			return response.Router.Gateway.Network, err
		}
	}
	return "", err
}

// securityGroups returns the IDs of the project's default group, and of the one that admits SSH and ping.
func (c *client) securityGroups(ctx context.Context) (ids []string, err error) {
	c.grouping.Lock()
	defer c.grouping.Unlock()
	type group struct{ ID, Name string }
	var response struct {
		Groups []group `json:"security_groups"`
		Group  group   `json:"security_group"`
	}
	query := "security-groups?name=default&name=" + securityGroup + "&project_id=" + c.site.Project()
	if err := c.get(ctx, neutron, query, &response); err != nil {
		return nil, err
	}
	for _, g := range response.Groups {
		if g.Name != securityGroup {
			ids = append(ids, g.ID)
		} else if response.Group.ID == "" || g.ID < response.Group.ID { // names are not unique
			response.Group = g
		}
	}
	if response.Group.ID == "" {
		request := object{"name": securityGroup, "description": "SSH and ping for the VMs of roost vm create"}
		if err := c.post(ctx, neutron, "security-groups", object{"security_group": request}, &response); err != nil {
			return nil, err
		}
	}
	return append(ids, response.Group.ID), c.admitSSH(ctx, response.Group.ID)
}

// admitSSH adds the rules to a group that admits nothing, so that an operator can replace them with narrower ones.
func (c *client) admitSSH(ctx context.Context, group string) error {
	var page struct {
		Rules []struct{} `json:"security_group_rules"`
	}
	err := c.get(ctx, neutron, "security-group-rules?direction=ingress&security_group_id="+group, &page)
	if err != nil || len(page.Rules) > 0 {
		return err
	}
	var rules []object
	for family, icmp := range map[string]string{"IPv4": "icmp", "IPv6": "ipv6-icmp"} {
		rules = append(rules, object{"ethertype": family, "protocol": icmp},
			object{"ethertype": family, "protocol": "tcp", "port_range_min": 22, "port_range_max": 22})
	}
	for _, rule := range rules {
		rule["security_group_id"] = group
		rule["direction"] = "ingress"
	}
	return ignore(http.StatusConflict, c.post(ctx, neutron, "security-group-rules",
		object{"security_group_rules": rules}, nil))
}
