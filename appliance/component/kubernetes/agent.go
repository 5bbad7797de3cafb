package kubernetes

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/metrics"
	"roost/appliance/component/kubernetes/networkpolicy"
	"roost/appliance/spec"
	"roost/images"
)

// Machine is the host interface that Kubernetes needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	networkpolicy.Firewall
	Reload(ctx context.Context, unit string) error // the unit must be running
	Containers(ctx context.Context) ([]string, error)
	ImportContainers(ctx context.Context, archives, names []string) error
	UnpinContainers(ctx context.Context, names []string) error
	Memory() (int64, error) // bytes
	Space() (int64, error)  // size of the state partition, bytes
}

// Store is the site's store on a controller, which serves Kubernetes through a gateway.
type Store interface {
	Opened() error
	Open(context.Context) error
}

// Agent runs Kubernetes on this host.
type Agent struct {
	Root    string // root directory; / outside of tests
	Machine Machine
	Keys    component.Files // the directory var/lib/roost/kubernetes
	Join    func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	// Ceph is like Join, for the site's Ceph.
	Ceph          func(context.Context, api.CredentialRequest) (*api.Credentials, error)
	Enforcer      *networkpolicy.Enforcer
	Metrics       *metrics.Server // only a controller serves metrics
	Store         Store           // only a controller has a store
	ID, Node      string          // ID and name of this host
	Placement     func() *api.Placement
	EpochOf       func(*api.Placement) int64               // the site's epoch in which a placement arrived
	Complete      func(api.Isolation)                      // reports that the work of a stage is done
	Witness       bool                                     // its personality is witness
	RunsWorkloads bool                                     // the host runs VMs, if the site has OpenStack
	Storage       func(c *spec.Config, memory int64) int64 // bytes of memory that Ceph needs on this host; nil: none
	Image         []images.Component                       // components of the running release
	RootHash      string                                   // root hash of the running release
	Now           func() time.Time
	Log           *slog.Logger
	// FailoverTimeout is how long a step of a running host waits for an unavailable API before it reports that.
	FailoverTimeout time.Duration
	// CheckPull returns why a node could not pull an image now, or ""; nil: evictions do not depend on images.
	CheckPull func(ctx context.Context, image string, hasSecret bool) (obstacle string, err error)
	// Dial connects to the API server; nil outside of tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	sanRenewal component.SANRenewal
	binding    component.Binding
	turn       string // UID of the Lease that this server holds; only the steps use it
	move       move
	throttle   component.Throttle
	samples    samples
	clients    sync.Map // *sharedClient, by the name of its certificate

	mu      sync.Mutex // guards the fields below
	blocked blockedEvictions
	status  api.KubernetesStatus // status that the steps last observed

	protectionRoom roomVerdict // result of checkRoom
	cephRoom       roomVerdict // result of checkCephRoom

	stranded blockedEvictions // evictions found by the last CheckStop
	verdicts map[pullRequest]pullVerdict
}

// Name returns the name of the component.
func (a *Agent) Name() string { return name }

// Wanted reports whether Kubernetes is configured for this host. A witness runs no pods, so its release need not have
// Kubernetes.
func (a *Agent) Wanted(c *spec.Config) bool {
	return c.Kubernetes != nil && (!a.Witness || a.inImage())
}

func (a *Agent) inImage() bool {
	return slices.ContainsFunc(a.Image, func(part images.Component) bool { return part.Name == name })
}

// plan derives the plan of this host from its configuration.
func (a *Agent) plan(c *spec.Config) (plan, error) {
	memory, err := a.Machine.Memory()
	if err != nil {
		return plan{}, err
	}
	p := a.configured(c, memory)
	p.place(a.Placement(), a.ID, a.Store != nil)
	p.setSafeguards(a.resolve(c.Kubernetes))
	p.witness = a.Witness
	p.tasks = a.maxTasks()
	address, err := component.Address(c, a.Machine)
	if err != nil {
		return p, err
	}
	p.address = address.String()
	p.localDriver = a.runsLocalDriver(c.Kubernetes)
	p.space, err = a.Machine.Space()
	if err != nil {
		return p, err
	}
	p.runtime, err = a.runtimeSettings(p.spec)
	if err != nil {
		return p, err
	}
	p.ingress = p.control && a.hasIngress(c.Kubernetes)
	p.aligned = p.aligned && a.canAlign()
	p.ingressAddress = a.ingressAddressOf(c.Kubernetes)
	_, err = a.Keys.Read(cpuLayoutFile)
	p.cpuManaged = p.reservedCPUs != "" || err == nil
	dns, err := nth(p.spec.Services, 10)
	if err != nil {
		return p, err
	}
	p.dns = dns.String()
	return p, nil
}

// configured returns the part of the plan that depends only on the configuration and the host's memory in bytes.
func (a *Agent) configured(c *spec.Config, memory int64) plan {
	p := plan{spec: c.Kubernetes.Defaults(), stored: c.Kubernetes, host: a.ID, node: a.Node,
		reserved: a.reserve(c, memory), siteAddresses: component.SiteAddresses(c), reservedCPUs: string(c.CPU.Platform),
		volumes: a.hasVolumes(c), shared: a.hasVolumes(c) && c.Ceph.Files,
		snapshots: a.hasVolumes(c) && a.hasPart(snapshotsPart), aligned: len(c.Devices.For(spec.ForPods)) > 0}
	p.protection = a.protectionOf(c, memory)
	p.egress = egressEnvironment(c)
	p.entireCores = c.CPU.Isolate
	if machines := string(c.CPU.Machines); c.OpenStack != nil && a.RunsWorkloads && machines != "" {
		p.reservedCPUs += "," + machines
		p.strictCPUs = true
	}
	return p
}

// platformMemory is the memory of the control plane and the system's services without Ceph, in MiB.
const platformMemory = 1024

// reserve returns the memory in MiB that is not available to pods, even without protectHosts. Without VMs it is at most
// half of the total, so that small hosts can run pods too.
func (a *Agent) reserve(c *spec.Config, total int64) int {
	storage := 0
	if a.Storage != nil {
		storage = int(a.Storage(c, total) >> 20)
	}
	all := int(total >> 20)
	switch {
	case c.OpenStack != nil && a.RunsWorkloads:
		_, pods := c.Memory.Shares(all, storage)
		return all - pods
	case storage > 0:
		return min(storage+platformMemory, all/2)
	}
	return 0
}
