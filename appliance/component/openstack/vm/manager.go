package vm

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll/call"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// Config configures a [Manager]. Store and SignIn are required, and imports also need Staging and OpenVolume.
type Config struct {
	Store *store.Store
	// SignIn is [openstack.Sessions.SignIn].
	SignIn func(ctx context.Context, address string) (*session.Session, error)
	Pause  time.Duration // pause between the queries of a wait; 0: two seconds

	Idle    time.Duration     // time for which an import waits for the next request; 0: an hour
	Staging *vmimage.Importer // keeps and converts the files of imported disks
	// OpenVolume returns the data of a volume in cinder. Its writes are durable once it is closed.
	OpenVolume func(ctx context.Context, id string) (Volume, error)

	// Leases returns the current leases of the site's boot server by MAC address. It may be nil.
	Leases func(*store.Tx) map[string][]api.VMLease
	// Sample returns the counters of a VM on the host with an ID and the time of their arrival, or nil unless they are
	// current. It may be nil.
	Sample func(host, vm string) (*api.VMSample, time.Time)
}

// Manager serves the requests for VMs, and runs their operations.
type Manager struct {
	config  Config
	runner  *operation.Runner
	imports sync.Map // by ID, the *importation of each operation whose steps have not ended
	// restores has, by the ID of its lock, the *operation.Handle of each restore whose steps have not ended.
	restores sync.Map
	// copying is held during the copy of an image. Each takes two of glance's four threads, so that several would
	// wait for each other.
	copying sync.Mutex
	// grouping is held while Roost's security group is looked up and created. Neutron would accept a second one.
	grouping sync.Mutex

	hypervisors *call.Caller[string, struct{}] // powers off the VM with a UUID
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Pause == 0 {
		config.Pause = 2 * time.Second
	}
	m := &Manager{config: config, hypervisors: call.NewCaller[string, struct{}](openstack.PowerOffTopic)}
	m.runner = operation.NewRunner(config.Store, m.operationKind())
	return m
}

// checkTimeout limits a read, or the checks of a request.
const checkTimeout = time.Minute

// connect returns a client of the site's OpenStack.
func (m *Manager) connect(ctx context.Context) (*client, error) {
	c := &client{pause: m.config.Pause, copying: &m.copying, grouping: &m.grouping}
	var address string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx)
		for _, in := range p.OpenStack {
			if config := store.Configs().Get(tx, in.Host); config != nil && config.OpenStack != nil {
				address = p.CloudAddress()
				c.shared = p.Cloud.HasCeph()
				hasDrivers := store.Hosts().Get(tx, in.Host).Cloud().Ceph
				c.volumes = config.Ceph != nil && (c.shared || p.Cloud == nil && hasDrivers)
				return nil
			}
		}
		return conflict("run a release that has it, such as one of the recipe openstack, and add openstack: {} with "+
			"roost site config --edit", "the site does not run OpenStack")
	})
	if err != nil {
		return nil, err
	}
	c.site, err = m.config.SignIn(ctx, address)
	if err != nil {
		return nil, outage{err}
	}
	return c, nil
}

// List returns all VMs.
func (m *Manager) List(ctx context.Context) (out *api.VMs, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	defer func() { err = cannot("list VMs", err) }()
	running, err := m.running(ctx) // first, so that a creation that ends meanwhile is not missed
	if err != nil {
		return nil, err
	}
	c, err := m.connect(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := c.servers(ctx, "")
	if err != nil {
		return nil, err
	}
	nics, err := m.nics(ctx, c, "project_id="+c.site.Project())
	if err != nil {
		return nil, err
	}
	out = &api.VMs{Items: []api.VM{}}
	for _, s := range servers {
		out.Items = append(out.Items, s.view(nics[s.ID], running))
	}
	for _, op := range running {
		if op.Action == ActionCreate && !slices.ContainsFunc(servers, func(s *server) bool { return s.has(op) }) {
			out.Items = append(out.Items, planned(op))
		}
	}
	slices.SortStableFunc(out.Items, func(a, b api.VM) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

// planned returns the VM of a creation that has no server yet.
func planned(op *api.VMOperation) api.VM {
	return api.VM{Name: op.Name, State: api.VMCreating, Created: op.Started, Operation: op}
}

// Show returns a VM with its disks, snapshots and traffic. Here and in the other methods, ref is its name or UUID.
func (m *Manager) Show(ctx context.Context, ref string) (out *api.VM, err error) {
	running, err := m.running(ctx)
	if err != nil {
		return nil, err
	}
	err = m.with(ctx, "show VM", ref, func(ctx context.Context, c *client, s *server) error {
		nics, err := m.nics(ctx, c, "device_id="+s.ID)
		out = new(s.view(nics[s.ID], running))
		if err == nil {
			err = m.examineNICs(ctx, s, out)
		}
		if err == nil {
			out.Disks, err = c.disks(ctx, s)
		}
		if err != nil {
			return err
		}
		snapshots, err := c.snapshots(ctx, s)
		for _, i := range snapshots {
			out.Snapshots = append(out.Snapshots, api.VMSnapshot{Name: i.Snapshot, Image: i.ID, Created: i.Created})
		}
		return err
	})
	for _, op := range running {
		if api.NotFound.In(err) && op.Action == ActionCreate && op.Name == ref {
			return new(planned(op)), nil
		}
	}
	return out, err
}

// Log returns the end of a VM's serial log.
func (m *Manager) Log(ctx context.Context, ref string) (*api.VMLog, error) {
	var response struct{ Output string }
	err := m.with(ctx, "read the log of VM", ref, func(ctx context.Context, c *client, s *server) error {
		return c.post(ctx, nova, s.path("action"), object{"os-getConsoleOutput": object{}}, &response)
	})
	return &api.VMLog{Text: response.Output}, err
}

// ID returns the UUID of a VM. It does not query nova if ref is one.
func (m *Manager) ID(ctx context.Context, ref string) (id string, err error) {
	if uuid.MatchString(ref) {
		return ref, nil
	}
	err = m.with(ctx, "find VM", ref, func(_ context.Context, _ *client, s *server) error {
		id = s.ID
		return nil
	})
	return id, err
}

// with calls f with a VM.
func (m *Manager) with(
	ctx context.Context, action, ref string, f func(context.Context, *client, *server) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var s *server
	c, err := m.connect(ctx)
	if err == nil {
		s, err = c.find(ctx, ref)
	}
	if err == nil {
		err = f(ctx, c, s)
	}
	return cannot(action+" "+api.Sanitize(ref, maxName), err)
}

// change starts an operation on an existing VM. prepare checks the request, and adds the steps to the job.
func (m *Manager) change(
	ctx context.Context, by store.Actor, action, ref string, prepare func(context.Context, *job, *server) error,
) (op *api.VMOperation, err error) {
	err = m.with(ctx, action, ref, func(ctx context.Context, c *client, s *server) error {
		op = &api.VMOperation{Action: action, Name: s.name(), VM: s.ID}
		if err := m.config.Store.View(ctx, func(tx *store.Tx) error { return checkIdle(tx, op) }); err != nil {
			return err // before the errors that the other operation would cause
		}
		j := newJob(c)
		if err := prepare(ctx, j, s); err != nil {
			return err
		}
		return m.begin(ctx, by, op, j)
	})
	return op, err
}
