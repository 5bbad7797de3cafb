package component

import (
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Restart is a running service that a configuration change restarts or stops. Each component's package has a function
// Restarts that lists them for a host's old and new configuration.
type Restart struct {
	Component  string // kubernetes, ceph or openstack
	Unit       string // ceph-osd@*.service means all OSDs of the host
	Stops      bool   // the service is not started again
	Interrupts string // the user-visible impact, such as "the Kubernetes API; pods keep running"
}

// Deployment is the units and files of a component on one host, for one configuration. The zero value is a component
// that the host does not run.
type Deployment struct {
	Units []Unit
	Files []File // unit inputs that depend on the configuration
}

// Restarts applies the rule of [Start] to two deployments: a unit restarts if one of its inputs differs.
func Restarts(component string, before, after Deployment, interrupts func(unit string) string) (list []Restart) {
	for _, old := range before.Units {
		i := slices.IndexFunc(after.Units, func(u Unit) bool { return u.Name == old.Name })
		changed := func(path string) bool { return before.text(path) != after.text(path) }
		if i < 0 || slices.ContainsFunc(append(old.Inputs(), after.Units[i].Inputs()...), changed) {
			list = append(list, Restart{component, old.Name, i < 0, interrupts(old.Name)})
		}
	}
	return list
}

func (d Deployment) text(path string) string {
	for _, f := range d.Files {
		if f.Path == path {
			return f.Text
		}
	}
	return ""
}

// ExpectedAddresses predicts [Addresses] from the record of a host.
func ExpectedAddresses(h *api.Host, c *spec.Config) []netip.Addr { return withReported(c, h.Addresses) }

// AddsSiteAddress reports whether a change adds a virtual IP, which renews server certificates; see [SANRenewal].
func AddsSiteAddress(before, after *spec.Config) bool {
	known := SiteAddresses(before)
	return slices.ContainsFunc(SiteAddresses(after), func(a string) bool { return !slices.Contains(known, a) })
}
