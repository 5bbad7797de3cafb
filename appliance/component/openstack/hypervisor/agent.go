package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/tlsproxy"
	"roost/appliance/linux/guarded"
	"roost/appliance/spec"
)

// Agent runs VMs on this host: nova-compute, libvirt, QEMU, and the host's part of their network.
type Agent struct {
	deployment.Part
	Placed        func() bool // reports whether the control plane is placed on this host
	RunsWorkloads bool        // the host's personality runs workloads
	Locked        func() bool // reports whether the host is locked; nil: never
	Cordoned      func() bool // reports whether it is locked, or in a planned restart
	// Functions returns the PCI functions of an owner. It fails until the host has processed the devices.
	Functions func(*spec.Config, spec.Owner) ([]deployment.Function, error)

	RunsControlPlane bool        // the host's personality is that of a controller
	MovesDisks       func() bool // reports whether the host is locked to move its local disks to Ceph; nil: never
	OnTrial          func() bool // reports whether the running release is not committed yet; nil: it is
	Restart          func()      // runs the steps again at once, as a planned start; may be nil

	BootID string
	Claim  func(context.Context, api.Claim) (*api.ClaimResult, error) // sends a claim to the site
	Notify func(context.Context, api.Notice) error                    // writes to the site's event log

	wasUp atomic.Bool // nova has had this hypervisor up, in a cloud on several hosts

	mu          sync.Mutex // guards the fields in this group, and drain
	resuming    bool       // the host was uncordoned, and nova does not schedule VMs here yet
	serving     time.Time  // start of the nova-compute that has taken requests
	silentSince time.Time  // start of an outage of the APIs, as the forecasts of a restart see it
	cpuModels   *cpuModels

	config atomic.Pointer[spec.Config] // configuration of the last steps

	load atomic.Pointer[api.HypervisorLoad] // see [Agent.measureLoad]

	libvirtDeadline atomic.Pointer[time.Time] // deadline of a delayed restart of libvirtd; nil: none
	libvirtStarted  atomic.Bool               // nova-compute may not have connected since

	vms    supervisor
	rounds sync.Mutex // serializes changes of the compute service
	drain  *drain     // nil: none has begun; mu guards it
}

// Name returns the name of the component in the image.
func (*Agent) Name() string { return "openstack-compute" }

// Wanted reports whether this host should run VMs.
func (a *Agent) Wanted(c *spec.Config) bool {
	cloud := a.CurrentPlacement().Cloud
	return c.OpenStack != nil && a.RunsWorkloads && (cloud == nil && a.Placed() || cloud != nil && a.HasPart(a.Name()))
}

// Steps returns the steps that install the compute services on this host, or remove them.
func (a *Agent) Steps(c *spec.Config) []component.Step {
	a.config.Store(c)
	a.supervise(c)
	if !a.Wanted(c) {
		return a.UninstallSteps(fullLayout())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	running := a.runsCompute(ctx)
	if a.drained() || a.Locked != nil && a.Locked() &&
		(a.CurrentPlacement().Cloud == nil || !running && !a.hasGuests()) {
		return append([]component.Step{a.lockStep()}, a.diskMoveSteps(c)...)
	}
	r, err := a.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	r.dpdk, err = r.dpdkOfBoot(c)
	if err != nil {
		return []component.Step{component.Impossible("DPDK", err)}
	}
	p, err := r.hypervisor(c)
	if err == nil {
		p.reserved, err = a.withOverhead(c, p.reserved)
	}
	if err != nil {
		return []component.Step{component.Impossible("allocation", err)}
	}
	r.Deploy(p)
	restoring := r.restoring() && a.wasUp.Load() // its VMs keep running
	steps := append([]component.Step{r.shutdownStep(), r.KeyStep("keys", r.hasKeys, r.requestKeys)},
		r.PeerSteps(openstack.HypervisorCertificates())...)
	if r.Ceph != nil {
		steps = append(steps, r.CephAccessStep())
	}
	if r.Cloud.HasCeph() && !p.sharedDisks {
		steps = append(steps, r.cancelMoveStep())
	}
	if len(c.Devices) > 0 {
		steps = append(steps, a.devicesStep(r, c, running))
	}
	steps = append(steps, component.Settings(r.Root, func() ([]component.File, error) {
		for i, name := range openstack.PeerFiles(openstack.CertLibvirt) {
			p.libvirtKeys[i] = string(r.ReadKey(name))
		}
		return r.AllFiles()
	}), component.Step{Name: "services", Parallel: a.serviceLanes(r, p, running, a.resumeStep(r, p, c, running)),
		Serves: func(context.Context) bool { return restoring }})
	// These load many Python modules, and would slow the APIs down if they started earlier.
	steps = append(steps, component.Step{Name: "workers", Parallel: a.workerLanes(r, p),
		Serves: func(context.Context) bool { return restoring || running && a.wasUp.Load() }})
	return append(steps, r.revocationSteps()...)
}

// hypervisor returns the deployment of this host.
func (r *reconciler) hypervisor(c *spec.Config) (*layout, error) {
	reserved, cpus, err := r.allocate(c)
	if err != nil {
		return nil, err
	}
	space, err := r.Machine.Space()
	return &layout{
		Plan:           &r.Plan,
		deviceSet:      &r.deviceSet,
		reserved:       reserved,
		space:          reservedDisk(int(space>>20), c.Kubernetes != nil),
		cpus:           cpus,
		kvm:            r.exists("dev/kvm"),
		kernelDatapath: r.hasKernelDatapath(),
		sharedDisks:    r.Ceph != nil && r.Cloud.HasCeph() && !r.agent.keepsLocalDisks(),
		cephClient:     r.Ceph != nil && r.RunsCeph != nil && !r.RunsCeph(c),
	}, err
}

// serviceLanes returns the steps that precede nova-compute. Once that runs, it waits for the control plane itself.
func (a *Agent) serviceLanes(
	r *reconciler, p *layout, running bool, resume component.Step,
) [][]component.Step {
	network := []component.Step{r.Start(UnitSwitchDatabase), r.Start(UnitSwitch), r.Start(UnitChassis)}
	libvirt := []component.Step{r.Start(unitGuestLog), a.libvirtStep(r), r.Start(unitGuests)}
	var awaited []component.Step
	if r.Cloud != nil {
		network = append(slices.Insert(network, 0, r.Start(tlsproxy.UnitRelayClient)), r.Start(unitDeregister))
	}
	if r.Ceph != nil {
		libvirt = append(libvirt, component.Step{Name: "volume key", Check: r.hasVolumeKey, Apply: r.setVolumeKey})
	}
	if r.Ceph != nil && r.CephGeneration > 0 {
		libvirt = append(libvirt, component.Step{Name: "Ceph user of VMs", Check: r.redefineDomains})
	}
	if r.Cloud.HasCeph() && (r.Cloud.FailsOver() || r.Owner != "") {
		libvirt = append(libvirt, component.Step{Name: "guard", Check: func(context.Context) error {
			return guarded.Registry{Root: r.Root}.Register("vms", "/"+guestSlice)
		}})
	}
	libvirt = append(libvirt, a.reconnectStep(r))
	if !running {
		awaited = r.controlPlaneSteps()
		if r.Ceph != nil {
			awaited = append(awaited, r.PoolStep("cinder")) // needed by the VMs that nova-compute resumes
		}
	}
	if p.sharedDisks {
		awaited = append(awaited, r.convertStep(false))
	}
	return [][]component.Step{{{Name: "host", Parallel: [][]component.Step{network, libvirt}}, resume}, awaited}
}

func (a *Agent) workerLanes(r *reconciler, p *layout) [][]component.Step {
	compute := []component.Step{
		r.Start(unitCompute), r.registered(component.Step{Name: stepHypervisor, Check: r.hasHypervisor}),
	}
	lanes := [][]component.Step{
		{r.Start(unitMetadata), r.registered(component.Step{Name: stepNetwork, Check: r.hasNetwork})},
		{r.Throttled(component.Step{Name: "physical networks", Check: r.hasUplinks, Apply: r.ensureUplinks})},
		{r.StartIf(p.devices.HasPorts(), unitSRIOV, component.File{Path: sriovConf})},
	}
	if !p.kernelDatapath {
		lanes = append(lanes, []component.Step{
			{Name: "ports of VMs", Check: r.ensureTapsUp}, {Name: "stale ports", Check: r.removeStalePorts},
		})
	}
	if r.Cloud != nil {
		compute = append(r.admitted(compute[0]), a.schedulingStep(r, r.Cloud.Ceph && !p.sharedDisks), compute[1])
		lanes = append(lanes, []component.Step{r.partialDisksStep()})
	}
	started := slices.IndexFunc(compute, func(s component.Step) bool { return s.Name == r.Start(unitCompute).Name })
	compute = slices.Insert(slices.Insert(compute, started+1, a.requestsStep(r)), 0, a.cpuModelStep(r))
	return slices.Insert(lanes, 0, slices.Concat(r.restoreSteps(a), compute, []component.Step{r.returnedStep()}))
}

// registered wraps a step that queries the control plane about this host. Once the hypervisor has been up, an outage of
// another host's control plane no longer fails it: the VMs keep running.
func (r *reconciler) registered(step component.Step) component.Step {
	step = r.Throttled(step)
	check := step.Check
	step.Limit = 3 * time.Minute
	step.Check = func(ctx context.Context) error {
		wasUp := r.agent.wasUp.Load()
		if wasUp { // a request to a lost host must not delay the other steps
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
		}
		if err := check(ctx); err != nil && (!wasUp || errors.As(err, new(notRegistered))) {
			return err
		}
		if step.Name == stepHypervisor && r.Cloud != nil {
			r.agent.wasUp.Store(true)
		}
		return nil
	}
	return step
}

// Health checks share the results of these steps.
const (
	stepHypervisor = "hypervisor"
	stepNetwork    = "network"
)

// newReconciler returns a reconciler whose plan has no secrets yet. The first steps add them.
func (a *Agent) newReconciler(c *spec.Config) (*reconciler, error) {
	p, err := a.NewPlan(c)
	if a.HasCeph(c) {
		p.Ceph = &deployment.CephAccess{}
	}
	return &reconciler{
		Reconciler: deployment.Reconciler{Part: &a.Part, Plan: p, User: "nova", Project: "service"},
		deviceSet:  deviceSet{devices: c.Devices},
		agent:      a,
	}, err
}

// logIn returns a reconciler with the stored secrets, and its client.
func (a *Agent) logIn(ctx context.Context, c *spec.Config) (*reconciler, *nova.Client, error) {
	r, err := a.newReconciler(c)
	if err == nil {
		err = r.ReadSecrets(openstack.HostSecrets())
	}
	if err != nil {
		return nil, nil, err
	}
	client, err := r.Connect(ctx)
	return r, client, err
}

// reconciler implements the steps of a compute host.
type reconciler struct {
	deployment.Reconciler
	deviceSet
	agent *Agent
}

// exists reports whether a file exists on the running machine.
func (r *reconciler) exists(name string) bool {
	_, err := os.Stat(r.Path(name))
	return err == nil
}

// allocate returns the MiB of memory that are not available to VMs, and the CPUs that are. If the host also runs pods,
// they get their share of the memory. Both share the non-platform CPUs, unless VMs have dedicated ones.
func (r *reconciler) allocate(c *spec.Config) (reserved int, cpus string, err error) {
	total, err := r.Machine.Memory()
	if err != nil {
		return 0, "", err
	}
	var storage int64
	if r.Storage != nil {
		storage = r.Storage(c, total)
	}
	reserved = openstack.ReservedMemory(c, total, storage)
	if c.CPU.Platform == "" || c.CPU.Machines != "" {
		return reserved, string(c.CPU.Machines.Without(r.Spec.DedicatedCPUs, r.dpdk.cpus())), nil
	}
	online, err := os.ReadFile(r.Path("sys/devices/system/cpu/online"))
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

// hasKernelDatapath reports whether Open vSwitch uses the kernel datapath.
func (r *reconciler) hasKernelDatapath() bool {
	return r.dpdk == nil && r.exists("sys/module/openvswitch")
}

func (r *reconciler) hasKeys(context.Context) error {
	if len(r.ReadKey("ca.crt")) == 0 {
		return errors.New("the site has not issued its root certificate to this host yet")
	}
	return r.ReadSecrets(openstack.HostSecrets())
}

// requestKeys requests the secrets from the site, and stores only those that this host needs.
func (r *reconciler) requestKeys(ctx context.Context) error {
	material, err := r.Join(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	maps.DeleteFunc(material.Secrets, func(name string, _ []byte) bool {
		return !slices.Contains(openstack.HostSecrets(), name)
	})
	return r.StoreCredentials(material)
}

// controlPlaneSteps returns the steps that wait for the control plane. If a service is unavailable when nova-compute
// starts, it retries only after a minute.
func (r *reconciler) controlPlaneSteps() (steps []component.Step) {
	for _, x := range deployment.AllProjects() {
		if slices.Contains([]string{"keystone", "placement", "glance", "neutron", "nova"}, x.Name) {
			steps = append(steps, r.Throttled(component.Step{Name: "await " + x.Name, Check: r.ProbeAPI(x),
				Limit: 10 * time.Minute}))
		}
	}
	return append(steps, r.Throttled(component.Step{Name: "await conductor", Check: r.hasConductor,
		Limit: 10 * time.Minute}))
}

// hasConductor returns nil if nova-conductor, through which nova-compute accesses the database, is up.
func (r *reconciler) hasConductor(ctx context.Context) error {
	c, err := r.Connect(ctx)
	if err != nil {
		return err
	}
	return c.ServicesUp(ctx, "nova-conductor")
}

// hasNetwork returns nil if neutron reports the agents of this host as alive.
func (r *reconciler) hasNetwork(ctx context.Context) error {
	c, err := r.Connect(ctx)
	if err != nil {
		return err
	}
	var have struct {
		Agents []struct {
			Binary string
			Alive  bool
		}
	}
	network := c.Service("network")
	if _, err := network.Get(ctx, network.ServiceURL("agents")+"?host="+r.NodeName, &have, nil); err != nil {
		return fmt.Errorf("cannot list agents of neutron: %w", err)
	}
	alive := map[string]bool{}
	for _, a := range have.Agents {
		alive[a.Binary] = alive[a.Binary] || a.Alive
	}
	binaries := []string{"ovn-controller", "neutron-ovn-metadata-agent"}
	if r.devices.HasPorts() {
		binaries = append(binaries, "neutron-sriov-nic-agent")
	}
	for _, binary := range binaries {
		if !alive[binary] {
			return notRegistered(binary + " has not reported to neutron yet")
		}
	}
	return nil
}

// hasHypervisor returns nil if nova can schedule VMs here: the hypervisor is up and mapped to a cell.
func (r *reconciler) hasHypervisor(ctx context.Context) error {
	c, err := r.Connect(ctx)
	if err != nil {
		return err
	}
	nodes, err := c.Nodes(ctx)
	isUp := func(n nova.Node) bool { return n.Service.Host == r.NodeName && n.State == "up" }
	if err != nil || slices.ContainsFunc(nodes, isUp) {
		return err
	}
	return notRegistered("this host has not registered as a hypervisor with nova yet")
}

// virsh runs a libvirt command.
func (a *Agent) virsh(ctx context.Context, input string, args ...string) (string, error) {
	out, err := a.Machine.Run(ctx, []byte(input), "virsh", append([]string{"--connect", "qemu:///system", "--quiet"},
		args...)...)
	return strings.TrimSpace(string(out)), err
}

// hasVolumeKey returns nil if libvirt has the key with which VMs access their Ceph volumes. libvirt holds it in
// memory, under the UUID that cinder references.
func (r *reconciler) hasVolumeKey(ctx context.Context) error {
	started, err := r.Machine.UnitStarted(ctx, unitLibvirt) // a restart may lose the key
	if err != nil {
		return err
	}
	want := r.Ceph.Keys["cinder"]
	return r.Throttle.Check("volume key", fmt.Sprint(started, r.Ceph.FSID, want), r.Now, func() error {
		key, err := r.agent.virsh(ctx, "", "secret-get-value", r.Ceph.FSID)
		if err != nil || key != want { // setVolumeKey reports a fault of libvirt
			return errors.New("libvirt does not have the current key for volumes yet")
		}
		return nil
	})
}

func (r *reconciler) setVolumeKey(ctx context.Context) error {
	secret := fmt.Sprintf(
		"<secret ephemeral='yes' private='no'><uuid>%s</uuid><usage type='ceph'><name>volumes</name></usage></secret>",
		r.Ceph.FSID)
	if _, err := r.agent.virsh(ctx, secret, "secret-define", "/dev/stdin"); err != nil {
		return err
	}
	_, err := r.agent.virsh(ctx, r.Ceph.Keys["cinder"], "secret-set-value", r.Ceph.FSID, "--file", "/dev/stdin")
	return err
}
