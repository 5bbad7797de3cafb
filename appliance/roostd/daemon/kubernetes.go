package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/kubernetes/metrics"
	"roost/appliance/component/kubernetes/networkpolicy"
	"roost/appliance/component/registry"
)

// apiFailoverTimeout covers an election of the store, and a request that was waiting for the lost leader.
const apiFailoverTimeout = 15 * time.Second

func newKubernetes(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys("kubernetes")
	if err != nil {
		return nil, nil, err
	}
	enforcer := &networkpolicy.Enforcer{Root: env.root, Firewall: env.machine, Routes: env.machine, Log: env.log}
	a := env.assignment
	host := &kubernetes.Agent{
		Root: env.root, Machine: env.machine, Keys: keys, Enforcer: enforcer, Node: a.Name,
		ID: a.Host, Placement: env.services.Placement, FailoverTimeout: apiFailoverTimeout,
		RunsWorkloads: a.Personality.RunsWorkloads(), Witness: a.Personality == "witness",
		Image: env.image, Now: time.Now, Log: env.log, Join: env.join("kubernetes"), Ceph: env.join("ceph"),
		Storage: env.storage, EpochOf: env.services.EpochOf, Complete: env.services.Complete,
		RootHash: env.boot.RootHash,
		CheckPull: func(ctx context.Context, image string, hasSecret bool) (string, error) {
			return registry.CheckPull(ctx, env.site.MultiplexedTransport(), env.site.URL(), image, hasSecret)
		},
	}
	if !a.Personality.RunsControlPlane() {
		return host, enforcer.Run, nil
	}
	host.Store = storePort{}
	host.Metrics = metrics.NewServer(env.log)
	return host, func(ctx context.Context) error {
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() { host.Metrics.Run(ctx) })
		return enforcer.Run(ctx)
	}, nil
}

// Proxy forwards connections to the API servers of Kubernetes until ctx ends. path is the file with its routes.
func Proxy(ctx context.Context, path string, log *slog.Logger) error {
	return kubernetes.RunProxy(ctx, path, os.Getenv("CREDENTIALS_DIRECTORY"), log)
}

// storePort is the local port on which the control plane exposes the site's store to Kubernetes.
type storePort struct{}

func (storePort) address() string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(kubernetes.StorePort))
}

// Opened returns nil when the port is open.
func (p storePort) Opened() error {
	conn, err := net.DialTimeout("tcp", p.address(), time.Second)
	if err != nil {
		return fmt.Errorf("the site's store is not open to Kubernetes yet: %w", err)
	}
	return conn.Close()
}

// Open does nothing: the control plane reads the same configuration, and opens the port itself.
func (storePort) Open(context.Context) error { return nil }
