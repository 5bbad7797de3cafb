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

func makeKubernetes(p *place) (component.Component, func(context.Context) error, error) {
	keys, err := p.keys("kubernetes")
	if err != nil {
		return nil, nil, err
	}
	enforcer := &kubernetes.Enforcer{Root: p.root, Firewall: p.machine, Routes: p.machine, Log: p.log}
	a := p.assignment
	host := &kubernetes.Host{
		Root: p.root, Machine: p.machine, Keys: keys, Enforcer: enforcer, Node: a.Name, Control: a.HoldsComponents(),
		RunsWorkloads: a.Personality.RunsWorkloads(), Controllers: a.Controllers,
		Image: p.image, Now: time.Now, Log: p.log, Join: p.join("kubernetes"), Ceph: p.join("ceph"), Storage: p.storage,
	}
	if !a.HoldsComponents() {
		return host, enforcer.Run, nil
	}
	host.Store, host.Meter = storePort{}, kubernetes.NewMeter(p.log)
	return host, func(ctx context.Context) error {
		var group sync.WaitGroup
		defer group.Wait()
		group.Go(func() { host.Meter.Run(ctx) })
		return enforcer.Run(ctx)
	}, nil
}

// storePort is the site's store as Kubernetes on this host sees it: a port that the control plane opens.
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

// Open has nothing to do: the control plane goes by the same configuration as this host.
func (storePort) Open(context.Context) error { return nil }
