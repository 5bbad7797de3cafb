package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/spec"
)

// Checks returns the health checks of this compute host.
func (a *Agent) Checks() []component.Check {
	return []component.Check{
		{Source: "openstack-hypervisor", Find: a.findDown("hypervisor-down", stepHypervisor,
			(*reconciler).hasHypervisor, unitLibvirt, unitCompute)},
		{Source: "openstack-network", Find: a.findDown("network-agent-down", stepNetwork,
			(*reconciler).hasNetwork, UnitSwitchDatabase, UnitSwitch, UnitChassis, unitMetadata)},
		{Source: "openstack-uplinks", Find: a.findUplinks},
		{Source: "openstack-disks", Find: a.findLocalDisks},
		{Source: "openstack-memory", Find: a.findOvercommitted, Every: 5 * time.Minute},
		{Source: "openstack-load", Find: a.measureLoad, Every: 30 * time.Second},
		{Source: "openstack-kvm", Find: a.findEmulation, Every: time.Minute},
		{Source: "openstack-guests", Find: a.findGuests},
	}
}

// notRegistered is the error for a query that OpenStack answered, but that shows this host as missing or down.
type notRegistered string

func (u notRegistered) Error() string { return string(u) }

// findDown returns a check for a group of units. A stopped unit is detected at once. A hung one is detected through
// OpenStack, which the named step queries once a minute.
func (a *Agent) findDown(
	kind, step string, isRegistered func(*reconciler, context.Context) error, units ...string,
) func(context.Context, *spec.Config, *component.Faults) error {
	return func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if a.drained() || a.Locked != nil && a.Locked() || a.CurrentPlacement().Databases.Restore.Pending() {
			return nil // its services are stopped
		}
		for _, unit := range units {
			state, err := a.Machine.UnitState(ctx, unit)
			if err != nil {
				return err
			}
			if state != "active" && state != "reloading" {
				c := f.Add(kind, f.Host, nil, f.Node+": "+unit+" is "+state)
				c.Next = "roost host logs " + f.Node + " --unit " + unit
				return nil
			}
		}
		r, err := a.newReconciler(c)
		if err != nil {
			return err
		}
		if err := r.ReadSecrets(openstack.HostSecrets()); err != nil {
			return err
		}
		check := func(ctx context.Context) error { return isRegistered(r, ctx) }
		err = r.Throttled(component.Step{Name: step, Check: check}).Check(ctx)
		if cause := notRegistered(""); errors.As(err, &cause) {
			f.Add(kind, f.Host, nil, f.Node+": "+cause.Error())
			return nil
		}
		return err
	}
}

// link is a network interface of the host.
type link struct {
	name, mac string
	master    string // the bridge or bond of which it is a member
	carrier   bool
	bridge    bool
}

func (a *Agent) links() (list []link) {
	dirs, _ := filepath.Glob(filepath.Join("/", a.Root, "sys/class/net/*")) // the pattern is well-formed
	for _, dir := range dirs {
		read := func(file string) string {
			text, _ := os.ReadFile(filepath.Join(dir, file)) // reading the carrier of a down interface fails
			return strings.TrimSpace(string(text))
		}
		master, _ := os.Readlink(filepath.Join(dir, "master")) // most have none
		list = append(list, link{filepath.Base(dir), read("address"), filepath.Base(master), read("carrier") == "1",
			read("bridge/bridge_id") != ""})
	}
	return list
}

// findUplinks detects physical networks whose NIC has no carrier.
func (a *Agent) findUplinks(ctx context.Context, c *spec.Config, f *component.Faults) error {
	cut := a.cutUplinks(ctx, c)
	for _, network := range slices.Sorted(maps.Keys(cut)) {
		f.Add("provider-network-cut", "openstack/network/"+network, nil, cut[network])
	}
	return nil
}

// cutUplinks returns the physical networks whose uplink is down, each with the cause.
func (a *Agent) cutUplinks(ctx context.Context, c *spec.Config) map[string]string {
	cut := map[string]string{}
	links := a.links()
	for network, mac := range c.OpenStack.Physical {
		i := slices.IndexFunc(links, func(l link) bool {
			return (l.name == mac || strings.EqualFold(l.mac, mac)) && !strings.HasPrefix(l.name, uplinkPrefix)
		})
		switch d := c.Devices.Uplink(network); {
		case d != nil:
			if problem := a.dpdkLink(ctx, c, *d); problem != "" {
				cut[network] = fmt.Sprintf("device %s of %s, the uplink of physical network %s, %s",
					d.Name, a.Node, network, problem)
			}
		case mac == "":
		case i < 0:
			cut[network] = fmt.Sprintf("%s has no interface %s, the uplink of physical network %s",
				a.Node, mac, network)
		case !links[i].carrier || links[i].bridge && !bridgeCarrier(links[i].name, links):
			cut[network] = fmt.Sprintf("interface %s of %s, the uplink of physical network %s, has no carrier",
				links[i].name, a.Node, network)
		}
	}
	return cut
}
