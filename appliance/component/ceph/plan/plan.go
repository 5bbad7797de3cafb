// Package plan has what the configuration and the placement ask of Ceph on one host: its roles and its addresses. A
// [Plan] is the input of all other parts, and does not change once it is complete. The package does no I/O.
package plan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/pool"
	"roost/appliance/spec"
	"roost/images"
)

// Plan has all inputs for rendering this host's files.
type Plan struct {
	Spec        spec.Ceph // the settings, with their defaults
	HostID      string
	Node        string // name of this host
	Series      images.Version
	Own         netip.Addr // this host in the placement: its metrics and gateway
	Storage     netip.Addr // this host in the storage subnet; invalid on a site without subnets
	Monitor     netip.Addr // its monitor there, which differs only after the host has lost that address
	Address     netip.Addr // this host on the public network
	ClusterAddr netip.Addr // this host on the cluster network
	Memory      int64      // total memory of this host, in bytes

	Placement *api.Placement
	MonHost   string // all monitors; empty if they are lost
	Roles
	HasMonitor  bool // the host runs a monitor, which may be leaving
	Coordinates bool // the host runs the cluster-wide steps and health checks
}

// Roles are the tasks of a host that need keys.
type Roles struct {
	KeepsMonitor bool // the host has a monitor that is not leaving
	Manages      bool // the host runs a manager and the configured services, and has the key of client.admin
	Bootstraps   bool // the host may create the cluster
	Rebuilds     bool // the host restores the monitor's database in a rebuild

	MonitorKey string // name of the secret that the monitors share
}

// RolesOf returns the roles that a placement gives the host with an ID.
func RolesOf(p *api.Placement, host string) (r Roles) {
	monitor := p.Monitors.On(host)
	r.KeepsMonitor = monitor != nil && monitor.State != api.Leaving
	r.Manages = p.Managers.Has(host)
	r.Bootstraps = r.KeepsMonitor && p.Founder == host
	r.Rebuilds = r.KeepsMonitor && p.Rebuild != nil && p.Rebuild.State == api.Restoring
	r.MonitorKey = cephx.UserMonitor
	if p.Generation != 0 {
		r.MonitorKey += strconv.FormatInt(p.Generation, 10)
	}
	return r
}

// Administers reports whether the host creates the users of the cluster.
func (r Roles) Administers() bool { return r.Manages || r.Bootstraps || r.Rebuilds }

// UserNames returns the Ceph users whose keys the roles need.
func (r Roles) UserNames(node string) (list []string) {
	if r.KeepsMonitor {
		list = append(list, r.MonitorKey)
	}
	if r.Administers() {
		list = append(append(list, cephx.PoolUsers()...), cephx.UserAdmin, cephx.UserReader)
	}
	if r.Manages {
		list = append(list, cephx.ManagerUser(node), cephx.MetadataUser(node), cephx.GatewayUser(node))
	}
	return list
}

// Place sets the roles of a host.
func (p *Plan) Place(placement *api.Placement, host string) (err error) {
	p.Placement = placement
	p.MonHost = placement.MonHost()
	p.Roles = RolesOf(placement, host)
	p.Coordinates = placement.Coordinates(placement.Managers, host)
	if in := cmp.Or(placement.Managers.On(host), placement.Monitors.On(host)); in != nil {
		p.Own, err = netip.ParseAddr(in.Address)
		if err != nil {
			return fmt.Errorf("cannot run Ceph at %q: the URL of the controller must have an IP address", in.Address)
		}
	}
	return nil
}

// Locate sets the addresses of a host in the storage subnet. They are those of its monitor as long as that exists.
func (p *Plan) Locate(c *spec.Config, host string) {
	p.Storage, _ = c.RoleAddress(spec.RoleStorage)
	in := cmp.Or(p.Placement.Monitors.On(host), p.Placement.Storage.On(host))
	if in == nil || !p.Storage.IsValid() {
		return
	}
	p.Monitor, _ = netip.ParseAddr(in.Address)
	if c.Has(in.Address) {
		p.Storage = p.Monitor
	}
}

// Bind chooses the addresses of the daemons among those of the host.
func (p *Plan) Bind(have []netip.Addr) (err error) {
	switch {
	case len(have) == 0:
		return component.ErrNoAddress
	case p.Spec.Network != "" && !p.isOutside(have, p.Spec.Network):
		p.Address, err = addressIn(have, p.Spec.Network)
	case p.Storage.IsValid():
		p.Address = p.Storage
	case slices.Contains(have, p.Own):
		p.Address = p.Own
	default:
		p.Address = have[0]
	}
	if !p.Own.IsValid() {
		p.Own = p.Address
	}
	p.ClusterAddr = p.Address
	if err == nil && p.Spec.Cluster != "" && !p.isOutside(have, p.Spec.Cluster) {
		p.ClusterAddr, err = addressIn(have, p.Spec.Cluster)
	}
	return err
}

// isOutside reports whether this host has only a monitor, and no address in a network. A router may connect it.
func (p *Plan) isOutside(have []netip.Addr, network string) bool {
	_, err := addressIn(have, network)
	return err != nil && p.HasMonitor && !p.Manages && len(p.Spec.On(p.Node)) == 0
}

// addressIn returns the first address in a network.
func addressIn(have []netip.Addr, network string) (netip.Addr, error) {
	prefix, err := netip.ParsePrefix(network)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, a := range have {
		if prefix.Contains(a) {
			return a, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("this host has no address in %s", network)
}

// MonitorAddress returns the address of this host's monitor.
func (p Plan) MonitorAddress() netip.Addr { return cmp.Or(p.Monitor, p.Storage, p.Own) }

// Alone reports whether this host is the entire cluster.
func (p Plan) Alone() bool {
	return p.Manages && len(p.Placement.Managers) == 1 &&
		!slices.ContainsFunc(p.Spec.Disks, func(d spec.CephDisk) bool { return d.Host != "" && d.Host != p.Node })
}

// OnlyMonitor reports whether this host has the only monitor that is not leaving.
func (p Plan) OnlyMonitor() bool { return p.KeepsMonitor && len(p.Staying()) == 1 }

// Staying returns the names of the monitors that are not leaving.
func (p Plan) Staying() (names []string) {
	for _, in := range p.Placement.Monitors {
		if in.State != api.Leaving {
			names = append(names, in.Name)
		}
	}
	return names
}

// IsFenced reports whether the host with a name is fenced.
func (p Plan) IsFenced(host string) bool {
	for _, i := range p.Placement.Isolations {
		if i.Name == host && i.InForce() {
			return true
		}
	}
	return false
}

// OwnsPool reports whether Roost creates a pool.
func (p Plan) OwnsPool(have client.Pool) bool {
	return slices.ContainsFunc(pool.Desired(p.Spec), func(w pool.Spec) bool { return w.Name == have.Name })
}

// ClientsKeyring returns the keyring of the users of pools.
func (p Plan) ClientsKeyring(keys map[string]string) (text string) {
	for _, user := range cephx.PoolUsers() {
		text += cephx.ClientEntry(user, keys, p.Spec.Pools)
	}
	if keys[cephx.UserServices] != "" {
		text += cephx.ClientEntry(cephx.UserServices, keys, nil)
	}
	return text
}

// LastGeneration returns the newest generation, which is 0 until the first rotation.
func (p Plan) LastGeneration() int { return p.Placement.Secrets.Generations[api.Ceph] }

// DaemonGeneration returns the generation of the keys of a host's daemons and disks.
func (p Plan) DaemonGeneration(node string) int {
	if slices.Contains(p.Placement.Secrets.Rotation.Restarted, node) {
		return p.LastGeneration()
	}
	return p.Placement.Secrets.Generation(api.Ceph, api.SecretsReissuing)
}
