package openstack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Checks returns the health checks of the control plane and of all VMs.
func (h *Controller) Checks() []component.Check {
	return []component.Check{
		{Source: "openstack", Find: h.findAPIs},
		{Source: "openstack-machines", Find: h.findInstances, ErrorKind: "openstack-database-down"},
		{Source: "openstack-queue", Find: h.findQueue, Every: 30 * time.Second},
		{Source: "openstack-stranded", Find: h.findStranded},
		{Source: "openstack-capacity", Find: h.findCapacity, Every: time.Minute},
		{Source: "openstack-volume", Find: h.findFullVolume, Every: time.Minute},
		{Source: "openstack-certificates", Find: h.findCertificates, Every: 10 * time.Minute},
	}
}

const responseTTL = 25 * time.Second // the steps also probe every API

// recordResponse records that a project's API responded.
func (h *Host) recordResponse(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.responded == nil {
		h.responded = map[string]time.Time{}
	}
	h.responded[name] = h.Now()
}

func (h *Host) respondedRecently(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	since := h.Now().Sub(h.responded[name])
	return since >= 0 && since < responseTTL
}

// findAPIs detects APIs that do not respond.
func (h *Controller) findAPIs(ctx context.Context, c *spec.Config, f *component.Faults) error {
	b, err := h.newReconciler(c)
	if err != nil {
		return err
	}
	projects := allProjects()
	errs := make([]error, len(projects))
	var group sync.WaitGroup
	for i, x := range projects {
		if !h.respondedRecently(x.name) {
			group.Go(func() { errs[i] = b.probeAPI(x)(ctx) })
		}
	}
	group.Wait()
	reportAPIs(f, projects, errs)
	return nil
}

// reportAPIs adds a condition for each API that does not respond. If none responds, the proxy is at fault.
func reportAPIs(f *component.Faults, projects []project, errs []error) {
	if !slices.Contains(errs, nil) {
		f.Add("openstack-silent", "openstack/service/all", nil,
			"none of OpenStack's services responds: "+errs[0].Error()).Severity = api.Critical
		return
	}
	for i, x := range projects {
		if errs[i] == nil {
			continue
		}
		c := f.Add("openstack-silent", "openstack/service/"+x.name, nil, errs[i].Error())
		c.Next = "roost host logs " + f.Node + " --unit " + unitOf(x.name) + " --priority warning"
		if x.name == "keystone" {
			c.Severity = api.Critical
		}
	}
}

// findCertificates detects an overdue renewal of the API certificate.
func (h *Controller) findCertificates(_ context.Context, _ *spec.Config, f *component.Faults) error {
	chain, err := h.Keys.Read(certServer + ".crt")
	if err == nil {
		f.Certificates("openstack", map[string][]byte{certServer: chain})
	}
	return err
}

// Checks returns the health checks of this compute host.
func (h *Compute) Checks() []component.Check {
	return []component.Check{
		{Source: "openstack-hypervisor", Find: h.findDown("hypervisor-down", stepHypervisor,
			(*computeReconciler).hasHypervisor, unitLibvirt, unitCompute)},
		{Source: "openstack-network", Find: h.findDown("network-agent-down", stepNetwork,
			(*computeReconciler).hasNetwork, unitSwitchDatabase, unitSwitch, unitChassis, unitMetadata)},
		{Source: "openstack-uplinks", Find: h.findUplinks},
		{Source: "openstack-disks", Find: h.findLocalDisks},
		{Source: "openstack-memory", Find: h.findOvercommitted, Every: 5 * time.Minute},
		{Source: "openstack-load", Find: h.measureLoad, Every: 30 * time.Second},
		{Source: "openstack-kvm", Find: h.findEmulation, Every: time.Minute},
		{Source: "openstack-guests", Find: h.findGuests},
	}
}

// notRegistered is the error for a query that OpenStack answered, but that shows this host as missing or down.
type notRegistered string

func (u notRegistered) Error() string { return string(u) }

// findDown returns a check for a group of units. A stopped unit is detected at once. A hung one is detected through
// OpenStack, which the named step queries once a minute.
func (h *Compute) findDown(
	kind, step string, isRegistered func(*computeReconciler, context.Context) error, units ...string,
) func(context.Context, *spec.Config, *component.Faults) error {
	return func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if h.drained() || h.Locked != nil && h.Locked() || h.currentPlacement().Databases.Restore.Pending() {
			return nil // its services are stopped
		}
		for _, unit := range units {
			state, err := h.Machine.UnitState(ctx, unit)
			if err != nil {
				return err
			}
			if state != "active" && state != "reloading" {
				c := f.Add(kind, f.Host, nil, f.Node+": "+unit+" is "+state)
				c.Next = "roost host logs " + f.Node + " --unit " + unit
				return nil
			}
		}
		b, err := h.newReconciler(c)
		if err != nil {
			return err
		}
		if err := b.readSecrets(hostSecrets()); err != nil {
			return err
		}
		check := func(ctx context.Context) error { return isRegistered(b, ctx) }
		err = b.throttled(component.Step{Name: step, Check: check}).Check(ctx)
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

func (h *Compute) links() (list []link) {
	dirs, _ := filepath.Glob(filepath.Join("/", h.Root, "sys/class/net/*")) // the pattern is well-formed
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
func (h *Compute) findUplinks(ctx context.Context, c *spec.Config, f *component.Faults) error {
	cut := h.cutUplinks(ctx, c)
	for _, network := range slices.Sorted(maps.Keys(cut)) {
		f.Add("provider-network-cut", "openstack/network/"+network, nil, cut[network])
	}
	return nil
}

// cutUplinks returns the physical networks whose uplink is down, each with the cause.
func (h *Compute) cutUplinks(ctx context.Context, c *spec.Config) map[string]string {
	cut, links := map[string]string{}, h.links()
	for network, mac := range c.OpenStack.Physical {
		i := slices.IndexFunc(links, func(l link) bool {
			return (l.name == mac || strings.EqualFold(l.mac, mac)) && !strings.HasPrefix(l.name, uplinkPrefix)
		})
		switch d := c.Devices.Uplink(network); {
		case d != nil:
			if problem := h.dpdkLink(ctx, c, *d); problem != "" {
				cut[network] = fmt.Sprintf("device %s of %s, the uplink of physical network %s, %s",
					d.Name, h.Node, network, problem)
			}
		case mac == "":
		case i < 0:
			cut[network] = fmt.Sprintf("%s has no interface %s, the uplink of physical network %s",
				h.Node, mac, network)
		case !links[i].carrier || links[i].bridge && !bridgeCarrier(links[i].name, links):
			cut[network] = fmt.Sprintf("interface %s of %s, the uplink of physical network %s, has no carrier",
				links[i].name, h.Node, network)
		}
	}
	return cut
}
