package openstack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Compute is what runs virtual machines on this host: nova-compute, libvirt and QEMU, and of their network what every
// such host has.
type Compute struct {
	Host
	Control       bool        // the control plane is on this host
	RunsWorkloads bool        // the host is there for loads
	Locked        func() bool // no loads may run here now; nil: they may
}

// Name is that of the component in the image.
func (*Compute) Name() string { return "openstack-compute" }

// Wanted reports whether this host is to run virtual machines.
func (h *Compute) Wanted(c *spec.Config) bool { return c.OpenStack != nil && h.RunsWorkloads }

// Steps makes this host one that runs virtual machines, or takes that away.
func (h *Compute) Steps(c *spec.Config) []component.Step {
	if !h.Wanted(c) {
		return h.leaves(hypervisor{plan: &plan{}})
	}
	if !h.Control {
		return []component.Step{component.Impossible("control plane",
			errors.New("virtual machines can run only on the site's controller, with personality all-in-one: the message queue and OVN's southbound database are not reachable from other hosts"))}
	}
	if h.Locked != nil && h.Locked() {
		return []component.Step{h.vacant()}
	}
	b, err := h.begin(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	reserved, cpus, err := b.divide(c)
	if err != nil {
		return []component.Step{component.Impossible("division of the host", err)}
	}
	space, err := b.Machine.Space()
	if err != nil {
		return []component.Step{component.Impossible("division of the disk", err)}
	}
	b.has = hypervisor{
		plan:      &b.plan,
		reserved:  reserved,
		space:     keptSpace(int(space>>20), c.Kubernetes != nil),
		cpus:      cpus,
		kvm:       b.found("dev/kvm"),
		switching: b.switching(),
	}
	steps := []component.Step{b.remains(), {Name: "keys", Check: b.hasKeys, Apply: b.makeKeys}}
	machines, awaited := []component.Step{b.start(unitGuestLog), b.start(unitLibvirt), b.start(unitGuests)}, b.awaited()
	if h.hasCeph(c) {
		b.ceph = &storage{}
		steps = append(steps, component.Step{Name: "Ceph access", Check: b.knowsCeph, Apply: b.meetCeph})
		machines = append(machines, component.Step{Name: "volume key", Check: b.hasVolumeKey, Apply: b.makeVolumeKey})
		awaited = append(awaited, b.pool("cinder")) // which the machines need that nova-compute starts
	}
	return append(steps, []component.Step{
		component.Settings(b.Root, b.all),
		{Name: "services", Parallel: [][]component.Step{
			{b.start(unitSwitchDatabase), b.start(unitSwitch), b.start(unitChassis)},
			machines,
			awaited,
		}},
		// Python that loads modules; before, it would hold up the APIs.
		{Name: "workers", Parallel: [][]component.Step{
			{
				b.start(unitCompute),
				b.throttled(component.Step{Name: stepHypervisor, Check: b.hasHypervisor, Limit: 3 * time.Minute}),
				b.start(unitConsole),
			},
			{
				b.start(unitMetadata),
				b.throttled(component.Step{Name: stepNetwork, Check: b.hasNetwork, Limit: 3 * time.Minute}),
			},
			{b.throttled(component.Step{Name: "physical networks", Check: b.hasUplinks, Apply: b.makeUplinks})},
		}},
	}...)
}

// Steps whose answer is also an alarm's.
const (
	stepHypervisor = "hypervisor"
	stepNetwork    = "network"
)

// begin returns the plan of this host without secrets, which the first steps add before any other step needs them.
func (h *Compute) begin(c *spec.Config) (*hosting, error) {
	address, err := h.reached(c)
	return &hosting{part{Host: &h.Host, plan: plan{spec: c.OpenStack.Defaults(), node: h.Node, address: address},
		user: "nova", project: "service"}}, err
}

// hosting are the facts and acts of a host that runs virtual machines.
type hosting struct{ part }

// found reports whether the running machine has a file.
func (b *hosting) found(name string) bool {
	_, err := os.Stat(b.at(name))
	return err == nil
}

// divide returns the memory that is not for machines, in MiB, and the processors that are. Where pods are on the host
// too, they have their share of the memory. Processors beside the platform's are for both, unless machines have their
// own.
func (b *hosting) divide(c *spec.Config) (reserved int, cpus string, err error) {
	total, err := b.Machine.Memory()
	if err != nil {
		return 0, "", err
	}
	var storage int64
	if b.Storage != nil {
		storage = b.Storage(c, total)
	}
	reserved = reservedMemory(c, total, storage)
	if c.Processors.Platform == "" || c.Processors.Machines != "" {
		return reserved, string(c.Processors.Machines), nil
	}
	online, err := os.ReadFile(b.at("sys/devices/system/cpu/online"))
	if err != nil {
		return 0, "", fmt.Errorf("cannot read processors: %w", err)
	}
	all, err := spec.CPUs(strings.TrimSpace(string(online))).Numbers()
	if err != nil {
		return 0, "", err
	}
	platform, err := c.Processors.Platform.Numbers()
	if err != nil {
		return 0, "", err
	}
	var free []string
	for _, n := range all {
		if !slices.Contains(platform, n) {
			free = append(free, strconv.Itoa(n))
		}
	}
	return reserved, strings.Join(free, ","), nil
}

// reservedMemory returns the MiB that are not for virtual machines, given the bytes of the host and those of Ceph.
func reservedMemory(c *spec.Config, total, storage int64) int {
	machines, pods := c.Memory.Shares(int(total>>20), int(storage>>20))
	if c.Kubernetes == nil {
		machines += pods
	}
	return int(total>>20) - machines
}

// keptSpace returns how much of a state partition of total MiB is not for disks of machines. The platform has a fifth,
// and 8 GiB at the least: databases, the site's store and releases, images, logs. Where pods are on the host too, they
// have half of the rest. Disks of machines grow as they are written to, so what is offered must be there.
func keptSpace(total int, pods bool) int {
	platform := min(max(total/5, 8<<10), total)
	if pods {
		return platform + (total-platform)/2
	}
	return platform
}

// switching reports whether the kernel switches packets for Open vSwitch.
func (b *hosting) switching() bool { return b.found("sys/module/openvswitch") }

// hostSecrets are those that such a host has.
func hostSecrets() []string { return []string{secretQueue, secretMetadata, userSecret("nova")} }

func (b *hosting) hasKeys(context.Context) error {
	if len(b.read("ca.crt")) == 0 {
		return errors.New("the site has not issued its root certificate to this host yet")
	}
	return b.readSecrets(hostSecrets())
}

// makeKeys asks the site for the secrets, and keeps no more than it needs.
func (b *hosting) makeKeys(ctx context.Context) error {
	material, err := b.Join(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	maps.DeleteFunc(material.Secrets, func(name string, _ []byte) bool { return !slices.Contains(hostSecrets(), name) })
	return b.keep(material)
}

// awaited are the steps until the control plane can be spoken to. What nova-compute does not find when it starts, it
// looks for again only after a minute.
func (b *hosting) awaited() (steps []component.Step) {
	for _, x := range allProjects() {
		if slices.Contains([]string{"keystone", "placement", "glance", "neutron", "nova"}, x.name) {
			steps = append(steps, b.throttled(component.Step{Name: "await " + x.name, Check: b.answers(x),
				Limit: 10 * time.Minute}))
		}
	}
	return append(steps, b.throttled(component.Step{Name: "await conductor", Check: b.hasConductor,
		Limit: 10 * time.Minute}))
}

// hasConductor asks nova whether it hears of what nova-compute keeps its records with.
func (b *hosting) hasConductor(ctx context.Context) error {
	c, err := b.reach(ctx, false)
	if err != nil {
		return err
	}
	return c.hears(ctx, "nova-conductor")
}

// hasNetwork asks neutron whether OVN knows this host, and whether both of its agents are alive.
func (b *hosting) hasNetwork(ctx context.Context) error {
	c, err := b.reach(ctx, false)
	if err != nil {
		return err
	}
	var have struct {
		Agents []struct {
			Binary string
			Alive  bool
		}
	}
	network := c.service("network")
	if _, err := network.Get(ctx, network.ServiceURL("agents")+"?host="+b.node, &have, nil); err != nil {
		return fmt.Errorf("cannot list agents of neutron: %w", err)
	}
	alive := map[string]bool{}
	for _, a := range have.Agents {
		alive[a.Binary] = alive[a.Binary] || a.Alive
	}
	for _, binary := range []string{"ovn-controller", "neutron-ovn-metadata-agent"} {
		if !alive[binary] {
			return unheard(binary + " has not reported to neutron yet")
		}
	}
	return nil
}

// hasHypervisor asks nova whether it may place machines here: it hears of the host, and has it in a cell.
func (b *hosting) hasHypervisor(ctx context.Context) error {
	c, err := b.reach(ctx, false)
	if err != nil {
		return err
	}
	var have struct {
		Hypervisors []struct {
			State, Status string
			Service       struct{ Host string }
		}
	}
	compute := c.service("compute")
	if _, err := compute.Get(ctx, compute.ServiceURL("os-hypervisors", "detail"), &have, nil); err != nil {
		return fmt.Errorf("cannot list hypervisors of nova: %w", err)
	}
	for _, v := range have.Hypervisors {
		if v.Service.Host == b.node && v.State == "up" {
			return nil
		}
	}
	return unheard("this host has not registered as a hypervisor with nova yet")
}

// virsh speaks to libvirt.
func (b *hosting) virsh(ctx context.Context, input string, args ...string) (string, error) {
	out, err := b.Machine.Run(ctx, []byte(input), "virsh", append([]string{"--connect", "qemu:///system", "--quiet"},
		args...)...)
	return strings.TrimSpace(string(out)), err
}

// hasVolumeKey asks libvirt for the key with which machines use their volumes in Ceph. It keeps it in memory, by the
// name that cinder says.
func (b *hosting) hasVolumeKey(ctx context.Context) error {
	key, err := b.virsh(ctx, "", "secret-get-value", b.ceph.FSID)
	if err == nil && key != b.ceph.Keys["cinder"] {
		err = errors.New("libvirt has an outdated key for volumes")
	}
	return err
}

func (b *hosting) makeVolumeKey(ctx context.Context) error {
	secret := fmt.Sprintf(
		"<secret ephemeral='yes' private='no'><uuid>%s</uuid><usage type='ceph'><name>volumes</name></usage></secret>",
		b.ceph.FSID)
	if _, err := b.virsh(ctx, secret, "secret-define", "/dev/stdin"); err != nil {
		return err
	}
	_, err := b.virsh(ctx, b.ceph.Keys["cinder"], "secret-set-value", b.ceph.FSID, "--file", "/dev/stdin")
	return err
}
