package daemon

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes"
)

func newKubernetes(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys("kubernetes")
	if err != nil {
		return nil, nil, err
	}
	enforcer := &kubernetes.Enforcer{Root: env.root, Firewall: env.machine, Routes: env.machine, Log: env.log}
	a := env.assignment
	host := &kubernetes.Host{
		Root: env.root, Machine: env.machine, Keys: keys, Enforcer: enforcer, Node: a.Name,
		Control: a.HoldsComponents(), RunsWorkloads: a.Personality.RunsWorkloads(), Controllers: a.Controllers,
		Image: env.image, Now: time.Now, Log: env.log, Join: env.join("kubernetes"), Ceph: env.join("ceph"),
		Storage: env.storage,
	}
	if !a.HoldsComponents() {
		return host, enforcer.Run, nil
	}
	host.Store, host.Metrics = storePort{}, kubernetes.NewMetricsServer(env.log)
	return host, func(ctx context.Context) error {
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() { host.Metrics.Run(ctx) })
		return enforcer.Run(ctx)
	}, nil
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
