package daemon

import (
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/backup/dump"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/hypervisor"
	"roost/appliance/component/openstack/tlsproxy"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/linux"
	"roost/appliance/linux/device"
	"roost/appliance/linux/egress"
	"roost/appliance/linux/vip"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/durable"
	"roost/updater"
)

var _ dump.Source = (*controlplane.Agent)(nil)

func newOpenStack(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys(openstack.Name)
	if err != nil {
		return nil, nil, err
	}
	c := &controlplane.Agent{
		Part: openstackPart(env, keys), Placed: env.hasOpenStack,
		HasGroup: func() bool { return env.groups.Active(spec.CloudGroup) },
		BootID:   env.bootID, Fetch: env.site.DownloadDump,

		RunsWorkloads: env.assignment.Personality.RunsWorkloads(),
		Images: &vmimage.Importer{
			Dir: filepath.Join("/", env.root, linux.StateDir, "vm-images"),
			Egress: &egress.Policy{Root: env.root,
				Config: func() (*spec.Config, error) { return env.inUse.Load(), nil }},
		},
	}
	if !slices.ContainsFunc(env.image, func(part images.Component) bool { return part.Name == c.Name() }) {
		return c, nil, nil
	}
	return c, func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { return c.Run(ctx, env.log) })
		group.Go(func() error { return c.PlaceGateways(ctx, env.log) })
		return group.Wait()
	}, nil
}

// componentGate returns the health gate of the components, which includes the trial of OpenStack's control plane.
func (d *daemon) componentGate(agent *component.Agent, host string, engine *updater.Updater) func(string) error {
	onTrial := func() bool {
		s := engine.Status()
		uncommitted := []updater.Phase{updater.Armed, updater.Trial, updater.Healthy, updater.RollingBack}
		return s.Target != nil && s.Target.RootHash == d.boot.RootHash && slices.Contains(uncommitted, s.Phase)
	}
	var cloud *controlplane.Agent
	for _, c := range agent.Components {
		switch c := c.(type) {
		case *controlplane.Agent:
			cloud = c
			c.OnTrial = onTrial
		case *hypervisor.Agent:
			c.OnTrial = onTrial
			c.Restart = agent.Restart
		case *ceph.Agent:
			c.OnTrial = onTrial
		}
	}
	return func(name string) error {
		if name != cloud.Name() || !cloud.OnTrial() {
			return agent.Ready(name)
		}
		// A standby inherits the faults of the cloud, such as a resource that cannot be created.
		if err := cloud.Trial(host); err != nil || d.services.Placement().Cloud.FailsOver() && agent.Serves(name) {
			return err
		}
		return agent.Ready(name)
	}
}

const computeKeys = "openstack-compute"

func newCompute(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys(computeKeys)
	if err != nil {
		return nil, nil, err
	}
	local := client.Local{Socket: filepath.Join(env.root, api.NoticeSocket)}
	c := &hypervisor.Agent{
		Part:          openstackPart(env, keys),
		Placed:        env.hasOpenStack,
		RunsWorkloads: env.assignment.Personality.RunsWorkloads(),
		Locked:        func() bool { return env.locks.Locked() || env.replaced.Load() },
		Cordoned:      env.locks.Cordoned,
		Functions:     env.cloudFunctions,

		RunsControlPlane: env.assignment.Personality.RunsControlPlane(),
		MovesDisks:       env.locks.MovesDisks,
		BootID:           env.bootID,
		Claim:            env.site.Claim,
		Notify:           func(ctx context.Context, n api.Notice) error { _, err := local.Notify(ctx, n); return err },
	}
	if images.Declare(env.image).Of(images.OpenStack) == nil {
		return c, nil, nil
	}
	return c, func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		// OpenStack's services call each other at the site's address.
		group.Go(func() error { return vip.AbortConnections(ctx, env.log) })
		group.Go(func() error { return c.PublishGateway(ctx) })
		if slices.ContainsFunc(env.image, func(part images.Component) bool { return part.Name == c.Name() }) {
			group.Go(func() error { return c.Run(ctx, env.log) })
		}
		return group.Wait()
	}, nil
}

// VMHook asks the daemon whether libvirt may perform an operation on the domain whose XML it reads.
func VMHook(ctx context.Context, operation string, domain io.Reader) error {
	return hypervisor.Hook(ctx, "/", operation, domain)
}

// StopVMs shuts the VMs of this host down. It also works after the daemon has stopped.
func StopVMs(ctx context.Context) error {
	keys := lateDir(filepath.Join("/", linux.StateDir, computeKeys))
	h := &hypervisor.Agent{Part: deployment.Part{Root: "/", Machine: linux.Machine{Root: "/"}, Keys: keys,
		Now: time.Now}}
	return h.ShutDownGuests(ctx)
}

// lateDir is a directory that is opened only for a write, so that a failed disk cannot keep VMs from shutting down.
type lateDir string

func (d lateDir) Read(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(string(d), name))
}

func (d lateDir) Write(name string, b []byte) error {
	dir, err := durable.Open(string(d), 0o600)
	if err != nil {
		return err
	}
	return dir.Write(name, b)
}

func (env *componentEnv) cloudFunctions(c *spec.Config, owner spec.Owner) (list []deployment.Function, err error) {
	bound, err := device.Bound(env.root, c, owner)
	for _, f := range bound {
		list = append(list, deployment.Function{Device: f.Entry, Address: f.Address, Group: f.Group, Netdev: f.Netdev})
	}
	return list, err
}

func (env *componentEnv) hasOpenStack() bool {
	return env.services.Placement().OpenStack.Has(env.assignment.Host)
}

func openstackPart(env *componentEnv, keys component.Files) deployment.Part {
	return deployment.Part{Root: env.root, Machine: env.machine, Keys: keys, Join: env.join(openstack.Name),
		JoinCeph: env.join("ceph"), Image: env.image, Monitors: func() string {
			return env.services.Placement().MonHost()
		},
		Node: env.assignment.Name, Controllers: env.assignment.Controllers, Storage: env.storage, Now: time.Now,
		Placement: env.services.Placement, RunsCeph: func(c *spec.Config) bool {
			p := env.services.Placement()
			a := env.assignment
			return p.Monitors.Has(a.Host) || p.Managers.Has(a.Host) || len(c.Ceph.On(a.Name)) > 0
		}}
}

// Front terminates TLS for OpenStack until ctx ends. path is the file with its routes.
func Front(ctx context.Context, path string, log *slog.Logger) error {
	front, err := tlsproxy.OpenFront(path, log)
	if err != nil {
		return err
	}
	front.Ready = func() error { return linux.Machine{}.Notify(true, "serving OpenStack") }
	return front.Run(ctx)
}

// Relay connects OpenStack's hosts until ctx ends. path is the file with its routes.
func Relay(ctx context.Context, path string, log *slog.Logger) error {
	relay, err := tlsproxy.OpenRelay(path, log)
	if err != nil {
		return err
	}
	return relay.Run(ctx)
}
