package component

import (
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Restart is a running service that a change of configuration restarts or stops. The package of each component has a
// function Restarts that lists them for a host's old and new configuration.
type Restart struct {
	Component  string // kubernetes, ceph or openstack
	Unit       string // ceph-osd@*.service stands for all OSDs of the host
	Stops      bool   // the service is not started again
	Interrupts string // what users notice, such as "the Kubernetes API; pods keep running"
}

// Deployment is the units and files of a component on one host, for one configuration. The zero value is a component
// that the host does not run.
type Deployment struct {
	Units []Unit
	Files []File // the inputs of the units that depend on the configuration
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

// AddsSiteAddress reports whether a change renews the certificates of servers; see [Naming].
func AddsSiteAddress(before, after *spec.Config) bool {
	known := SiteAddresses(before)
	return slices.ContainsFunc(SiteAddresses(after), func(a string) bool { return !slices.Contains(known, a) })
}
