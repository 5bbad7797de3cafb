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

// Compute runs VMs on this host: nova-compute, libvirt, QEMU, and the host's part of their network.
type Compute struct {
	Host
	Placed        func() bool // reports whether the control plane is placed on this host
	RunsWorkloads bool        // the host's personality runs workloads
	Locked        func() bool // reports whether the host is locked; nil: never
}

// Name returns the name of the component in the image.
func (*Compute) Name() string { return "openstack-compute" }

// Wanted reports whether this host should run VMs. Only the host of the control plane can, because the message queue
// and OVN's southbound database are not reachable from others.
func (h *Compute) Wanted(c *spec.Config) bool {
	return c.OpenStack != nil && h.RunsWorkloads && h.Placed()
}

// Steps returns the steps that install the compute services on this host, or remove them.
func (h *Compute) Steps(c *spec.Config) []component.Step {
	if !h.Wanted(c) {
		return h.uninstallSteps(hypervisor{plan: &plan{}})
	}
	if h.Locked != nil && h.Locked() {
		return []component.Step{h.lockStep()}
	}
	b, err := h.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	reserved, cpus, err := b.allocate(c)
	if err != nil {
		return []component.Step{component.Impossible("CPU and memory allocation", err)}
	}
	space, err := b.Machine.Space()
	if err != nil {
		return []component.Step{component.Impossible("disk allocation", err)}
	}
	b.deployment = hypervisor{
		plan:           &b.plan,
		reserved:       reserved,
		space:          reservedDisk(int(space>>20), c.Kubernetes != nil),
		cpus:           cpus,
		kvm:            b.exists("dev/kvm"),
		kernelDatapath: b.hasKernelDatapath(),
	}
	steps := []component.Step{b.shutdownStep(), {Name: "keys", Check: b.hasKeys, Apply: b.requestKeys}}
	libvirt := []component.Step{b.start(unitGuestLog), b.start(unitLibvirt), b.start(unitGuests)}
	awaited := b.controlPlaneSteps()
	if h.hasCeph(c) {
		b.ceph = &cephAccess{}
		steps = append(steps, component.Step{Name: "Ceph access", Check: b.loadCephAccess, Apply: b.fetchCephAccess})
		libvirt = append(libvirt, component.Step{Name: "volume key", Check: b.hasVolumeKey, Apply: b.setVolumeKey})
		awaited = append(awaited, b.pool("cinder")) // needed by the VMs that nova-compute resumes
	}
	return append(steps, []component.Step{
		component.Settings(b.Root, b.all),
		{Name: "services", Parallel: [][]component.Step{
			{b.start(unitSwitchDatabase), b.start(unitSwitch), b.start(unitChassis)},
			libvirt,
			awaited,
		}},
		// These load many Python modules, and would slow the APIs down if they started earlier.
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
			{b.throttled(component.Step{Name: "physical networks", Check: b.hasUplinks, Apply: b.ensureUplinks})},
		}},
	}...)
}

// Health checks share the results of these steps.
const (
	stepHypervisor = "hypervisor"
	stepNetwork    = "network"
)

// newReconciler returns a reconciler whose plan has no secrets yet. The first steps add them.
func (h *Compute) newReconciler(c *spec.Config) (*computeReconciler, error) {
	address, err := h.advertisedAddress(c)
	p := plan{spec: c.OpenStack.Defaults(), node: h.Node, address: address}
	return &computeReconciler{reconciler{Host: &h.Host, plan: p, user: "nova", project: "service"}}, err
}

// computeReconciler implements the steps of a compute host.
type computeReconciler struct{ reconciler }

// exists reports whether a file exists on the running machine.
func (b *computeReconciler) exists(name string) bool {
	_, err := os.Stat(b.at(name))
	return err == nil
}

// allocate returns the MiB of memory that are not available to VMs, and the CPUs that are. If the host also runs pods,
// they get their share of the memory. Both share the non-platform CPUs, unless VMs have dedicated ones.
func (b *computeReconciler) allocate(c *spec.Config) (reserved int, cpus string, err error) {
	total, err := b.Machine.Memory()
	if err != nil {
		return 0, "", err
	}
	var storage int64
	if b.Storage != nil {
		storage = b.Storage(c, total)
	}
	reserved = reservedMemory(c, total, storage)
	if c.CPU.Platform == "" || c.CPU.Machines != "" {
		return reserved, string(c.CPU.Machines), nil
	}
	online, err := os.ReadFile(b.at("sys/devices/system/cpu/online"))
	if err != nil {
		return 0, "", fmt.Errorf("cannot list CPUs: %w", err)
	}
	all, err := spec.CPUs(strings.TrimSpace(string(online))).Numbers()
	if err != nil {
		return 0, "", err
	}
	platform, err := c.CPU.Platform.Numbers()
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

// reservedMemory returns the MiB that are not available to VMs, given the host's and Ceph's memory in bytes.
func reservedMemory(c *spec.Config, total, storage int64) int {
	machines, pods := c.Memory.Shares(int(total>>20), int(storage>>20))
	if c.Kubernetes == nil {
		machines += pods
	}
	return int(total>>20) - machines
}

// reservedDisk returns how much of a state partition of total MiB is not available for VM disks. The platform gets a
// fifth, and at least 8 GiB, for databases, the site's store and releases, images and logs. If the host also runs
// pods, they get half of the rest. VM disks are sparse, so all space that is offered must really be free.
func reservedDisk(total int, pods bool) int {
	platform := min(max(total/5, 8<<10), total)
	if pods {
		return platform + (total-platform)/2
	}
	return platform
}

// hasKernelDatapath reports whether Open vSwitch can use the kernel datapath.
func (b *computeReconciler) hasKernelDatapath() bool { return b.exists("sys/module/openvswitch") }

// hostSecrets returns the names of the secrets that a compute host needs.
func hostSecrets() []string { return []string{secretQueue, secretMetadata, userSecret("nova")} }

func (b *computeReconciler) hasKeys(context.Context) error {
	if len(b.read("ca.crt")) == 0 {
		return errors.New("the site has not issued its root certificate to this host yet")
	}
	return b.readSecrets(hostSecrets())
}

// requestKeys requests the secrets from the site, and stores only those that this host needs.
func (b *computeReconciler) requestKeys(ctx context.Context) error {
	material, err := b.Join(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	maps.DeleteFunc(material.Secrets, func(name string, _ []byte) bool { return !slices.Contains(hostSecrets(), name) })
	return b.storeCredentials(material)
}

// controlPlaneSteps returns the steps that wait for the control plane. If a service is unavailable when nova-compute
// starts, it retries only after a minute.
func (b *computeReconciler) controlPlaneSteps() (steps []component.Step) {
	for _, x := range allProjects() {
		if slices.Contains([]string{"keystone", "placement", "glance", "neutron", "nova"}, x.name) {
			steps = append(steps, b.throttled(component.Step{Name: "await " + x.name, Check: b.probeAPI(x),
				Limit: 10 * time.Minute}))
		}
	}
	return append(steps, b.throttled(component.Step{Name: "await conductor", Check: b.hasConductor,
		Limit: 10 * time.Minute}))
}

// hasConductor returns nil if nova-conductor, through which nova-compute accesses the database, is up.
func (b *computeReconciler) hasConductor(ctx context.Context) error {
	c, err := b.connect(ctx, false)
	if err != nil {
		return err
	}
	return c.novaServicesUp(ctx, "nova-conductor")
}

// hasNetwork returns nil if neutron reports both OVN agents of this host as alive.
func (b *computeReconciler) hasNetwork(ctx context.Context) error {
	c, err := b.connect(ctx, false)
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
			return notRegistered(binary + " has not reported to neutron yet")
		}
	}
	return nil
}

// hasHypervisor returns nil if nova can schedule VMs here: the hypervisor is up and mapped to a cell.
func (b *computeReconciler) hasHypervisor(ctx context.Context) error {
	c, err := b.connect(ctx, false)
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
	return notRegistered("this host has not registered as a hypervisor with nova yet")
}

// virsh runs a libvirt command.
func (b *computeReconciler) virsh(ctx context.Context, input string, args ...string) (string, error) {
	out, err := b.Machine.Run(ctx, []byte(input), "virsh", append([]string{"--connect", "qemu:///system", "--quiet"},
		args...)...)
	return strings.TrimSpace(string(out)), err
}

// hasVolumeKey returns nil if libvirt has the key with which VMs access their Ceph volumes. libvirt holds it in
// memory, under the UUID that cinder references.
func (b *computeReconciler) hasVolumeKey(ctx context.Context) error {
	key, err := b.virsh(ctx, "", "secret-get-value", b.ceph.FSID)
	if err == nil && key != b.ceph.Keys["cinder"] {
		err = errors.New("libvirt has an outdated key for volumes")
	}
	return err
}

func (b *computeReconciler) setVolumeKey(ctx context.Context) error {
	secret := fmt.Sprintf(
		"<secret ephemeral='yes' private='no'><uuid>%s</uuid><usage type='ceph'><name>volumes</name></usage></secret>",
		b.ceph.FSID)
	if _, err := b.virsh(ctx, secret, "secret-define", "/dev/stdin"); err != nil {
		return err
	}
	_, err := b.virsh(ctx, b.ceph.Keys["cinder"], "secret-set-value", b.ceph.FSID, "--file", "/dev/stdin")
	return err
}
