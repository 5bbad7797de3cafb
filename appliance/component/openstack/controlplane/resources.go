package controlplane

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/flavors"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/external"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/mtu"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/portsecurity"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/provider"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/networks"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/subnets"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/spec"
)

func (r *reconciler) hasResources(ctx context.Context) error { return r.resources(ctx, false) }

func (r *reconciler) ensureResources(ctx context.Context) error { return r.resources(ctx, true) }

// resources checks the resources that the configuration declares, and creates or changes them if act is set.
func (r *reconciler) resources(ctx context.Context, act bool) error {
	c, err := r.configurator(ctx, act)
	if err != nil {
		return err
	}
	if err := c.liftQuotas(ctx); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Projects)) {
		if err := c.tenant(ctx, name, r.Spec.Projects[name]); err != nil {
			return err
		}
	}
	if err := c.flavors(ctx); err != nil {
		return err
	}
	ids, err := c.networks(ctx)
	if err != nil {
		return err
	}
	if err := c.routers(ctx, ids); err != nil {
		return err
	}
	return c.images(ctx, r.controller.Images)
}

// novaIsUp returns nil if nova's conductor and scheduler are up.
func (r *reconciler) novaIsUp(ctx context.Context) error {
	c, err := r.Connect(ctx)
	if err != nil {
		return err
	}
	return c.ServicesUp(ctx, "nova-conductor", "nova-scheduler")
}

// flavors ensures the declared flavors. Flavors are immutable, so one that differs is replaced. Existing VMs are not
// affected.
func (c *configurator) flavors(ctx context.Context) error {
	compute := c.Service("compute")
	compute.Microversion = "2.61" // lists extra specs
	page, err := flavors.ListDetail(compute, flavors.ListOpts{AccessType: flavors.AllAccess}).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot read flavors: %w", err)
	}
	list, err := flavors.ExtractFlavors(page)
	if err != nil {
		return fmt.Errorf("cannot read flavors: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(c.plan.Spec.Flavors)) {
		f := c.plan.Spec.Flavors[name]
		i := slices.IndexFunc(list, func(have flavors.Flavor) bool { return have.Name == name })
		specs := extraSpecs(f.Devices, f.HugePages, f.Dedicated)
		if i >= 0 && list[i].VCPUs == f.CPUs && list[i].RAM == f.Memory && list[i].Disk == f.Disk &&
			hasExtraSpecs(list[i].ExtraSpecs, specs) {
			continue
		}
		err := c.ensure("flavor "+name, func() error {
			if i >= 0 {
				if err := flavors.Delete(ctx, compute, list[i].ID).ExtractErr(); err != nil {
					return err
				}
			}
			created, err := flavors.Create(ctx, compute, flavors.CreateOpts{Name: name, VCPUs: f.CPUs,
				RAM: f.Memory, Disk: &f.Disk}).Extract()
			if err != nil || len(specs) == 0 {
				return err
			}
			return flavors.CreateExtraSpecs(ctx, compute, created.ID, flavors.ExtraSpecsOpts(specs)).Err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// networkIDs identifies a declared network in neutron.
type networkIDs struct{ network, subnet string }

// networks ensures the declared networks and their subnets. It returns the IDs of those that have one.
func (c *configurator) networks(ctx context.Context) (map[string]networkIDs, error) {
	client := c.Service("network")
	page, err := networks.List(client, networks.ListOpts{}).AllPages(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read networks: %w", err)
	}
	type network struct {
		networks.Network
		provider.NetworkProviderExt
		external.NetworkExternalExt
	}
	var list []network
	if err := networks.ExtractNetworksInto(page, &list); err != nil {
		return nil, fmt.Errorf("cannot read networks: %w", err)
	}
	list = openstack.OwnedBy(c.Project(), list, func(n network) string { return n.ProjectID })
	ids := map[string]networkIDs{}
	for _, name := range slices.Sorted(maps.Keys(c.plan.Spec.Networks)) {
		desired := c.plan.Spec.Networks[name]
		id := ""
		for _, n := range list {
			if n.Name != name || !n.Shared {
				continue
			}
			if err := checkSegment(name, desired, n.NetworkProviderExt); err != nil {
				return nil, err
			}
			id = n.ID
			if n.External || !desired.External { // an external network stays external, because routers may use it
				continue
			}
			err := c.ensure("network "+name, func() error {
				return networks.Update(ctx, client, id,
					external.UpdateOptsExt{UpdateOptsBuilder: networks.UpdateOpts{}, External: &desired.External}).Err
			})
			if err != nil {
				return nil, err
			}
		}
		if id == "" {
			err := c.ensure("network "+name, func() error {
				created, err := networks.Create(ctx, client, c.networkOpts(name, desired)).Extract()
				if err == nil {
					id = created.ID
				}
				return err
			})
			if err != nil {
				return nil, err
			}
		}
		if desired.DHCP == spec.ExternalDHCP {
			continue
		}
		subnet, err := c.subnet(ctx, client, id, name, desired)
		if err != nil {
			return nil, err
		}
		ids[name] = networkIDs{id, subnet}
	}
	return ids, nil
}

// checkSegment returns an error if a network's physical network or VLAN differs from the declared one. Neutron cannot
// change these.
func checkSegment(name string, desired spec.CloudNetwork, have provider.NetworkProviderExt) error {
	vlan := 0
	if have.NetworkType == "vlan" {
		vlan, _ = strconv.Atoi(have.SegmentationID) // neutron validates it
	}
	if have.PhysicalNetwork == desired.Physical && vlan == desired.VLAN {
		return nil
	}
	return fmt.Errorf(
		"cannot move network %s from physical network %q, VLAN %d: delete it, or give the new one another name", name,
		have.PhysicalNetwork, vlan)
}

func (c *configurator) networkOpts(name string, n spec.CloudNetwork) networks.CreateOptsBuilder {
	yes := true
	var opts networks.CreateOptsBuilder = networks.CreateOpts{Name: name, AdminStateUp: &yes, Shared: &yes}
	if n.Physical != "" {
		segment := provider.Segment{NetworkType: "flat", PhysicalNetwork: n.Physical}
		if n.VLAN > 0 {
			segment.NetworkType = "vlan"
			segment.SegmentationID = n.VLAN
		}
		opts = provider.CreateOptsExt{CreateOptsBuilder: opts, Segments: []provider.Segment{segment}}
		// A link with jumbo frames may have them for only some of its VLANs.
		opts = mtu.CreateOptsExt{CreateOptsBuilder: opts, MTU: min(c.plan.MTUs.Of(n.Physical), spec.EthernetMTU)}
	}
	if n.DHCP == spec.ExternalDHCP { // port security would drop all addresses that neutron has not assigned
		opts = portsecurity.NetworkCreateOptsExt{CreateOptsBuilder: opts, PortSecurityEnabled: new(false)}
	}
	if n.External {
		opts = external.CreateOptsExt{CreateOptsBuilder: opts, External: &yes}
	}
	return opts
}

func (c *configurator) subnet(
	ctx context.Context, client *gophercloud.ServiceClient, network, name string, desired spec.CloudNetwork,
) (id string, err error) {
	page, err := subnets.List(client, subnets.ListOpts{NetworkID: network, CIDR: desired.Subnet}).AllPages(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot read subnets of %s: %w", name, err)
	}
	list, err := subnets.ExtractSubnets(page)
	if err != nil {
		return "", fmt.Errorf("cannot read subnets of %s: %w", name, err)
	}
	var gateway *string
	if desired.Gateway != "" {
		gateway = &desired.Gateway
	}
	var pools []subnets.AllocationPool // nil: unchanged
	if first, last, err := desired.Pool(); err == nil {
		pools = []subnets.AllocationPool{{Start: first.String(), End: last.String()}}
	}
	names := append([]string{}, desired.DNS...)
	if len(list) == 0 {
		err = c.ensure("subnet of network "+name, func() error {
			version := gophercloud.IPv6
			if netip.MustParsePrefix(desired.Subnet).Addr().Is4() { // the configuration was validated
				version = gophercloud.IPv4
			}
			created, err := subnets.Create(ctx, client, subnets.CreateOpts{NetworkID: network, Name: name,
				CIDR: desired.Subnet, IPVersion: version, GatewayIP: gateway,
				AllocationPools: pools, DNSNameservers: names}).Extract()
			if err == nil {
				id = created.ID
			}
			return err
		})
		return id, err
	}
	have := list[0]
	if slices.Equal(have.DNSNameservers, names) && (gateway == nil || have.GatewayIP == *gateway) &&
		(pools == nil || slices.Equal(have.AllocationPools, pools)) {
		return have.ID, nil
	}
	return have.ID, c.ensure("subnet of network "+name, func() error {
		return subnets.Update(ctx, client, have.ID, subnets.UpdateOpts{DNSNameservers: &names, GatewayIP: gateway,
			AllocationPools: pools}).Err
	})
}

// clearHidden deletes former images of a name that are no longer in use. The others are tried again at the next
// change.
func clearHidden(ctx context.Context, s *session.Session, name string) error {
	client := s.Service("image")
	page, err := images.List(client, images.ListOpts{Name: name, Hidden: true}).AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot read hidden images: %w", err)
	}
	list, err := images.ExtractImages(page)
	if err != nil {
		return fmt.Errorf("cannot read hidden images: %w", err)
	}
	for _, i := range ownImages(s, list) {
		if i.Properties[vmimage.DeclaredProperty] == nil || !i.Hidden {
			continue // created by a user
		}
		if err := images.Delete(ctx, client, i.ID).ExtractErr(); err != nil &&
			!gophercloud.ResponseCodeIs(err, http.StatusConflict) {
			return fmt.Errorf("cannot delete former image %s: %w", i.ID, err)
		}
	}
	return nil
}

// retire deletes an image, or hides it if volumes in Ceph are clones of it.
func retire(ctx context.Context, client *gophercloud.ServiceClient, id string) error {
	err := images.Delete(ctx, client, id).ExtractErr()
	if gophercloud.ResponseCodeIs(err, http.StatusConflict) {
		err = images.Update(ctx, client, id, images.UpdateOpts{images.ReplaceImageHidden{NewHidden: true}}).Err
	}
	return err
}
