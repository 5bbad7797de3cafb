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

// Checks returns what finds faults of the control plane and of all virtual machines.
func (h *Controller) Checks() []component.Check {
	return []component.Check{
		{Source: "openstack", Find: h.findAPIs},
		{Source: "openstack-machines", Find: h.findMachines, Silent: "openstack-database-down"},
		{Source: "openstack-queue", Find: h.findQueue, Every: 30 * time.Second},
		{Source: "openstack-certificates", Find: h.findCertificates, Every: 10 * time.Minute},
	}
}

const heardRecently = 25 * time.Second // the steps ask every API, too

// heard notes that a project's API answered, and hears reports whether it did a moment ago.
func (h *Host) heard(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.answered == nil {
		h.answered = map[string]time.Time{}
	}
	h.answered[name] = h.Now()
}

func (h *Host) hears(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	since := h.Now().Sub(h.answered[name])
	return since >= 0 && since < heardRecently
}

// findAPIs finds services whose APIs do not answer.
func (h *Controller) findAPIs(ctx context.Context, c *spec.Config, f *component.Faults) error {
	b, err := h.begin(c)
	if err != nil {
		return err
	}
	projects := allProjects()
	silent := make([]error, len(projects))
	var group sync.WaitGroup
	for i, x := range projects {
		if !h.hears(x.name) {
			group.Go(func() { silent[i] = b.answers(x)(ctx) })
		}
	}
	group.Wait()
	tellAPIs(f, projects, silent)
	return nil
}

// tellAPIs adds the services that do not answer. When none does, what is before them all is at fault.
func tellAPIs(f *component.Faults, projects []project, silent []error) {
	if !slices.Contains(silent, nil) {
		f.Add("openstack-silent", "openstack/service/all", nil,
			"none of OpenStack's services answers: "+silent[0].Error()).Severity = api.Critical
		return
	}
	for i, x := range projects {
		if silent[i] == nil {
			continue
		}
		c := f.Add("openstack-silent", "openstack/service/"+x.name, nil, silent[i].Error())
		c.Next = "roost host logs " + f.Node + " --unit " + unitOf(x.name) + " --priority warning"
		if x.name == "keystone" {
			c.Severity = api.Critical
		}
	}
}

// findCertificates finds the certificate of the APIs if it is not renewed.
func (h *Controller) findCertificates(_ context.Context, _ *spec.Config, f *component.Faults) error {
	chain, err := h.Keys.Read(certServer + ".crt")
	if err == nil {
		f.Certificates("openstack", map[string][]byte{certServer: chain})
	}
	return err
}

// Checks returns what finds faults of this host as one that runs virtual machines.
func (h *Compute) Checks() []component.Check {
	return []component.Check{
		{Source: "openstack-hypervisor", Find: h.findDown("hypervisor-down", stepHypervisor, (*hosting).hasHypervisor,
			unitLibvirt, unitCompute)},
		{Source: "openstack-network", Find: h.findDown("network-agent-down", stepNetwork, (*hosting).hasNetwork,
			unitSwitchDatabase, unitSwitch, unitChassis, unitMetadata)},
		{Source: "openstack-uplinks", Find: h.findUplinks},
	}
}

// unheard is the error of a question to OpenStack that was answered: this host does not take part.
type unheard string

func (u unheard) Error() string { return string(u) }

// findDown makes a check of what the units do together. A unit that does not run tells it at once; OpenStack, which is
// asked once a minute by a step of this name, also notices one that hangs.
func (h *Compute) findDown(
	kind, step string, takesPart func(*hosting, context.Context) error, units ...string,
) func(context.Context, *spec.Config, *component.Faults) error {
	return func(ctx context.Context, c *spec.Config, f *component.Faults) error {
		if h.Locked != nil && h.Locked() {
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
		b, err := h.begin(c)
		if err != nil {
			return err
		}
		if err := b.readSecrets(hostSecrets()); err != nil {
			return err
		}
		ask := func(ctx context.Context) error { return takesPart(b, ctx) }
		err = b.throttled(component.Step{Name: step, Check: ask}).Check(ctx)
		if why := unheard(""); errors.As(err, &why) {
			f.Add(kind, f.Host, nil, f.Node+": "+why.Error())
			return nil
		}
		return err
	}
}

// link is a network interface of the host.
type link struct {
	name, mac string
	carrier   bool
}

func (h *Host) links() (list []link) {
	dirs, _ := filepath.Glob(filepath.Join("/", h.Root, "sys/class/net/*")) // the pattern is well-formed
	for _, dir := range dirs {
		read := func(file string) string {
			text, _ := os.ReadFile(filepath.Join(dir, file)) // the carrier of an interface that is off cannot be read
			return strings.TrimSpace(string(text))
		}
		list = append(list, link{filepath.Base(dir), read("address"), read("carrier") == "1"})
	}
	return list
}

// findUplinks finds physical networks whose interface has no signal. Only the controller runs virtual machines yet, so
// no other host leads there.
func (h *Compute) findUplinks(_ context.Context, c *spec.Config, f *component.Faults) error {
	links := h.links()
	for _, network := range slices.Sorted(maps.Keys(c.OpenStack.Physical)) {
		mac := c.OpenStack.Physical[network]
		i := slices.IndexFunc(links, func(l link) bool {
			return strings.EqualFold(l.mac, mac) && !strings.HasPrefix(l.name, uplinkPrefix)
		})
		switch {
		case mac == "":
		case i < 0:
			f.Add("provider-network-cut", "openstack/network/"+network, nil,
				fmt.Sprintf("%s has no interface %s, which leads to the physical network %s", f.Node, mac, network))
		case !links[i].carrier:
			f.Add("provider-network-cut", "openstack/network/"+network, nil,
				fmt.Sprintf("interface %s of %s, which leads to the physical network %s, has no signal",
					links[i].name, f.Node, network))
		}
	}
	return nil
}
