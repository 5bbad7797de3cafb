package vm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

// resource is a network, a security group or a volume type.
type resource struct{ ID, Name string }

// match returns the ID of a saved resource if that still exists, or else those with its name, as at another site.
func (s *saved) match(id string, all []resource) (ids []string) {
	if slices.ContainsFunc(all, func(r resource) bool { return r.ID == id }) {
		return []string{id}
	}
	name := api.Sanitize(s.Names[id], maxName)
	for _, r := range all {
		if r.Name == name && name != "" {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// nameOf returns the name of a saved network or security group, for a message.
func (s *saved) nameOf(id string) string { return api.Sanitize(cmp.Or(s.Names[id], id), maxName) }

// matchPorts puts the saved ports into the order of their NICs, and gives them the networks of this site.
func (r *restoration) matchPorts(ctx context.Context) error {
	if r.in.NoNetwork {
		r.saved.Ports = nil
	}
	slices.SortStableFunc(r.saved.Ports, func(a, b savedPort) int {
		return cmp.Or(r.saved.domain.position(a.MAC)-r.saved.domain.position(b.MAC), a.Created.Compare(b.Created))
	})
	list, err := r.networks(ctx)
	if err != nil {
		return err
	}
	var networks []resource
	for _, n := range list {
		networks = append(networks, resource{ID: n.ID, Name: n.Name})
	}
	for i, p := range r.saved.Ports {
		ids := r.saved.match(p.Network, networks)
		if r.saved.OtherProject && r.in.From == nil && !slices.Contains(ids, p.Network) { // not even a namesake
			return conflict("restore with --no-network, and then use roost vm nic",
				"it belonged to another project, whose network %s the default project cannot use",
				r.saved.nameOf(p.Network))
		}
		// A member of any project could have given a network that name, so only the operator may choose it.
		shared := slices.IndexFunc(list, func(n *network) bool { return n.sharedAs == r.saved.nameOf(p.Network) })
		if len(ids) == 0 && shared >= 0 {
			return conflict(
				"if that is the right one, restore with --no-network, and then run roost vm nic add VM --network "+
					list[shared].ID,
				"the default project has no network %s, but project %s shares one with that name",
				list[shared].sharedAs, list[shared].Project)
		}
		if len(ids) != 1 {
			return conflict("create that, or restore with --no-network and then use roost vm nic",
				"the default project has no network %s, or several", r.saved.nameOf(p.Network))
		}
		r.saved.Ports[i].Network = ids[0]
	}
	return nil
}

func (r *restoration) restorePorts(ctx context.Context) error {
	groups, err := r.restoreGroups(ctx)
	if err != nil {
		return err
	}
	r.server["networks"] = "none"
	var nics []object
	for _, p := range r.saved.Ports {
		id, err := r.restorePort(ctx, p, groups)
		if err != nil {
			return err
		}
		nic := object{"port": id}
		if tag := r.saved.tagOf(p.ID); tag != "" {
			nic["tag"] = tag
		}
		nics = append(nics, nic)
		r.server["networks"] = nics
	}
	return nil
}

// restorePort returns the saved port if it has outlasted its VM, and otherwise creates one. That keeps the addresses
// that are free. groups has the IDs of the security groups by their saved ones.
func (r *restoration) restorePort(ctx context.Context, p savedPort, groups map[string]string) (id string, err error) {
	others, err := r.ports(ctx, "mac_address="+url.QueryEscape(p.MAC))
	if err != nil {
		return "", err
	}
	request := r.portRequest(p, groups)
	switch i := slices.IndexFunc(others, func(other *port) bool { return other.MAC == p.MAC }); {
	case i < 0:
		addresses := []object{}
		for _, a := range p.Addresses { // without their subnets, which have other IDs at another site
			addresses = append(addresses, object{"ip_address": a.Address})
		}
		request["mac_address"] = p.MAC
		request["fixed_ips"] = addresses
	case others[i].ID == p.ID && others[i].Device == "" && !r.saved.OtherProject:
		return p.ID, nil
	}
	var response struct{ Port port }
	err = r.post(ctx, neutron, "ports", object{"port": request}, &response)
	if isUnavailable(err) {
		r.in.Note("the port " + p.MAC + " cannot keep its IP address: " + err.Error())
		delete(request, "fixed_ips")
		err = r.post(ctx, neutron, "ports", object{"port": request}, &response)
	}
	if err != nil {
		return "", err
	}
	created := &response.Port
	isReported := func(tag string) bool { return len(openstack.GuestAddresses([]string{tag})) > 0 } // by the original
	if tags := slices.DeleteFunc(slices.Clone(p.Tags), isReported); len(tags) > 0 {
		err := r.send(ctx, neutron, http.MethodPut, "ports/"+created.ID+"/tags", object{"tags": tags}, nil)
		if err != nil {
			return "", err
		}
	}
	return created.ID, r.restoreFloatingIP(ctx, created, r.saved.Server.floatingIP(p.MAC))
}

// isUnavailable reports whether neutron may have refused an address because it is in use, or in no subnet.
func isUnavailable(err error) bool {
	return hasStatus(err, http.StatusConflict) || hasStatus(err, http.StatusBadRequest)
}

// portRequest returns the saved settings of a port, apart from its addresses.
func (r *restoration) portRequest(p savedPort, groups map[string]string) object {
	ids := []string{}
	pairs := []object{}
	for _, saved := range p.Groups {
		if groups[saved] != "" {
			ids = append(ids, groups[saved])
		}
	}
	for _, pair := range p.Pairs {
		pair = maps.Clone(pair)
		if pair["mac_address"] == p.MAC { // the default, which follows a new address
			delete(pair, "mac_address")
		}
		pairs = append(pairs, pair)
	}
	request := object{
		"name": r.rename(p.Name, either(p.Name == "", "", r.in.Name)), "network_id": p.Network, "description": r.mark(),
		"port_security_enabled": p.Secured, "security_groups": ids, "admin_state_up": p.Enabled == nil || *p.Enabled,
		"binding:vnic_type": cmp.Or(p.Type, "normal"), "allowed_address_pairs": pairs,
	}
	if len(p.DHCP) > 0 {
		request["extra_dhcp_opts"] = p.DHCP
	}
	if len(p.Addresses) == 0 {
		request["fixed_ips"] = []object{}
	}
	return request
}

// restoreFloatingIP gives a port its former floating IP, if it had one. It takes another if that is not free.
func (r *restoration) restoreFloatingIP(ctx context.Context, p *port, address string) error {
	if address == "" {
		return nil
	}
	external, err := r.externalNetworkOf(ctx, &network{ID: p.Network}, p)
	if err != nil {
		return err
	} else if external == "" {
		r.in.Note("the VM is without its floating IP " + address + ", because no router leads to an external network")
		return nil
	}
	fixed := slices.IndexFunc(p.Addresses, func(a portAddress) bool { return strings.Contains(a.Address, ".") })
	request := object{"port_id": p.ID, "fixed_ip_address": p.Addresses[fixed].Address}
	allocated, err := r.floatingIPs(ctx, "project_id="+r.site.Project()+"&floating_network_id="+external)
	if err != nil {
		return err
	}
	isFree := func(f floatingIP) bool { return f.Address == address && f.Port == "" }
	if i := slices.IndexFunc(allocated, isFree); i >= 0 {
		return r.send(ctx, neutron, http.MethodPut, "floatingips/"+allocated[i].ID, object{"floatingip": request}, nil)
	}
	maps.Copy(request, object{"floating_network_id": external, "description": r.mark(), "floating_ip_address": address})
	if err = r.post(ctx, neutron, "floatingips", object{"floatingip": request}, nil); !isUnavailable(err) {
		return err
	}
	delete(request, "floating_ip_address")
	var response struct{ FloatingIP floatingIP }
	switch err = r.post(ctx, neutron, "floatingips", object{"floatingip": request}, &response); {
	case err == nil:
		r.in.Note(fmt.Sprintf("the VM has the floating IP %s, because %s is not free",
			response.FloatingIP.Address, address))
	case isUnavailable(err):
		r.in.Note(fmt.Sprintf("the VM is without its floating IP %s: %v", address, err))
	default:
		return err
	}
	return nil
}
