package api

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"roost/appliance/spec"
)

// Families of components. Each is also the root of its cluster-wide alarms' entities.
const (
	Kubernetes = "kubernetes"
	Ceph       = "ceph"
	OpenStack  = "openstack"
)

// Descriptor has the facts about a component that do not depend on a site.
type Descriptor struct {
	Name   string   // name in releases and in [Host.Components]
	Family string   // name of the service that the component is a part of
	Title  string   // display name of the family
	Units  []string // patterns of the family's systemd units
	Alarm  string   // kind of the alarm for a component that does not start

	Local     string // work that the component does on every host that has it, such as "pods"
	Workloads bool   // that work belongs to users, and stops with the host
	Roles     []Role // parts of its control plane, which run only where the placement has them
}

// Role is a part of a component's control plane.
type Role struct {
	Name      string // key in [Host.Roles]
	Title     string // display name within the family
	Instances func(*Placement) Instances
	// Units that clients reach at the site's addresses. Ceph's monitors and OSDs are not among them: their clients
	// send the address that they intend to reach, and the daemons reject any but their own.
	Endpoints []Endpoint
}

// Endpoint is a unit of a role that serves clients.
type Endpoint struct {
	Unit     string                  // a release declares the ports under this name
	Enabled  func(*spec.Config) bool // reports whether a host's configuration enables it
	Wildcard func(netip.Addr) bool   // reports whether it listens on this virtual IP itself; nil: no
	Shared   bool                    // the site's proxy can listen on the same port beside it
	Active   string                  // text that only the active instance has on its page "/"; empty: all serve
}

// APIServerUnit is the unit of a Kubernetes API server.
const APIServerUnit = "kube-apiserver.service"

// PoolIngress is the component of a release whose ingress controller listens only at an address of the load balancers'
// pool, and so not at those of the site or its hosts.
const PoolIngress = "kubernetes-ingress-pool"

// Descriptors returns the descriptors of all components. They are shared, and must not be modified.
func Descriptors() []Descriptor { return descriptors() }

var descriptors = sync.OnceValue(func() []Descriptor {
	return []Descriptor{{
		Name: Kubernetes, Family: Kubernetes, Title: "Kubernetes", Alarm: "kubernetes-not-ready",
		Units: []string{"kube*.service", "containerd.service", "volume*.service"},
		Local: "pods", Workloads: true, Roles: kubernetesRoles(),
	}, {
		Name: Ceph, Family: Ceph, Title: "Ceph", Alarm: "ceph-not-ready",
		Units: []string{"ceph*.service", "volume*.service"},
		Local: "OSDs", Roles: cephRoles(),
	}, {
		Name: "openstack-controller", Family: OpenStack, Title: "OpenStack", Alarm: "openstack-not-ready",
		Units: []string{"openstack*.service"},
		Roles: openStackRoles(),
	}, {
		Name: "openstack-compute", Family: OpenStack, Title: "OpenStack", Alarm: "openstack-not-ready",
		Units: []string{"openstack*.service"},
		Local: "VMs", Workloads: true,
	}}
})

func kubernetesRoles() []Role {
	enabled := func(c *spec.Config) bool { return c.Kubernetes != nil }
	ingress := func(c *spec.Config) bool { return enabled(c) && !c.Kubernetes.Disables(spec.AddonIngress) }
	return []Role{{
		Name: "kubernetes-control-plane", Title: "control plane",
		Instances: func(p *Placement) Instances { return p.Servers },
		Endpoints: []Endpoint{
			// Not shared: the host's own proxy, which runs as the same user, has the standby route.
			{Unit: APIServerUnit, Enabled: enabled, Wildcard: netip.Addr.IsValid},
			{Unit: "ingress.service", Enabled: ingress, Wildcard: netip.Addr.Is4, Shared: true},
		},
	}}
}

func cephRoles() []Role {
	return []Role{{
		Name: "ceph-monitor", Title: "monitor", Instances: func(p *Placement) Instances { return p.Monitors },
	}, {
		Name: "ceph-manager", Title: "manager", Instances: func(p *Placement) Instances { return p.Managers },
		Endpoints: []Endpoint{{
			Unit: "ceph-mgr@.service", Enabled: func(c *spec.Config) bool { return c.Ceph != nil },
			Active: "href='/metrics'", // a standby serves empty metrics, and links to those of the active manager
		}, {
			Unit:    "ceph-radosgw@.service",
			Enabled: func(c *spec.Config) bool { return c.Ceph != nil && c.Ceph.Objects },
		}},
	}}
}

func openStackRoles() []Role {
	return []Role{{
		Name: "openstack-control-plane", Title: "control plane",
		Instances: func(p *Placement) Instances { return p.OpenStack },
		Endpoints: []Endpoint{{
			Unit: "openstack-front.service", Enabled: func(c *spec.Config) bool { return c.OpenStack != nil },
			Wildcard: netip.Addr.IsValid,
		}},
	}}
}

// Families returns the names of all families.
func Families() (names []string) {
	for _, d := range Descriptors() {
		names = append(names, d.Family)
	}
	return slices.Compact(names)
}

// Describe returns the descriptor of a component. For a family, or a component such as ceph-nfs that a later release
// may add to one, only the fields of the family are set. Any other name is its own family, without units.
func Describe(name string) Descriptor {
	all := Descriptors()
	if i := slices.IndexFunc(all, func(d Descriptor) bool { return d.Name == name }); i >= 0 {
		return all[i]
	}
	for _, d := range all {
		if name == d.Family || strings.HasPrefix(name, d.Family+"-") {
			return Descriptor{Name: name, Family: d.Family, Title: d.Title, Units: d.Units, Alarm: d.Alarm}
		}
	}
	return Descriptor{Name: name, Family: name, Title: name}
}

// DisplayName returns the component's name for users, such as "OpenStack compute".
func (d Descriptor) DisplayName() string {
	return d.Title + strings.Replace(strings.TrimPrefix(d.Name, d.Family), "-", " ", 1)
}

// Family returns the service that a component is part of: openstack for openstack-compute.
func (c Component) Family() string { return Describe(c.Name).Family }

// Serves reports whether the component provided its service at the time of the report. c may be nil.
func (c *Component) Serves() bool { return c != nil && (c.State == Ready || c.Serving) }

// Runs reports whether the host has a component of a family.
func (h *Host) Runs(family string) bool {
	return slices.ContainsFunc(h.Components, func(c Component) bool { return c.Family() == family })
}

// RolesOf returns the states of a host's roles by name, for the components that the host runs.
func (p *Placement) RolesOf(h *Host) (roles map[string]State) {
	for _, c := range h.Components {
		for _, role := range Describe(c.Name).Roles {
			if in := role.Instances(p).On(h.ID); in != nil {
				if roles == nil {
					roles = map[string]State{}
				}
				roles[role.Name] = in.State
			}
		}
	}
	return roles
}

// ControlPlanes returns the hosts that can coordinate a family.
func (p *Placement) ControlPlanes(family string) Instances {
	switch family {
	case Kubernetes:
		return p.Servers
	case Ceph:
		return p.Managers
	case OpenStack:
		return p.OpenStack
	}
	return nil
}

// RoleTitles returns the display names of the roles that a host has in this component. roles is [Host.Roles].
func (d Descriptor) RoleTitles(roles map[string]State) (titles []string) {
	for _, role := range d.Roles {
		switch state, has := roles[role.Name]; {
		case state == Joined:
			titles = append(titles, role.Title)
		case has:
			titles = append(titles, role.Title+" ("+string(state)+")")
		}
	}
	return titles
}
