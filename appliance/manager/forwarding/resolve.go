package forwarding

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/access"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/session"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/tunnel"
)

const (
	httpsPort = 443  // port of Horizon, and of the web interface of a BMC
	noVNCPort = 6080 // port of the screens in Horizon
)

// openStackPorts returns the ports of OpenStack that are for its users. Each authenticates its clients.
func openStackPorts() []uint16 {
	return []uint16{
		httpsPort, access.KeystonePort, noVNCPort, session.NovaPort, session.CinderPort, session.PlacementPort,
		session.GlancePort, session.NeutronPort,
	}
}

// resolve returns the destination of a request.
func (m *Manager) resolve(ctx context.Context, r Request) (*destination, error) {
	if err := r.Target.Validate(); err != nil {
		return nil, api.Invalid.Wrap(err)
	}
	allow, err := m.otherMachines(ctx)
	if err != nil {
		return nil, err
	}
	switch r.Target.Kind {
	case tunnel.VM:
		return m.resolveVM(ctx, r.Target, allow)
	case tunnel.Service:
		return m.resolveService(ctx, r, allow)
	case tunnel.BMC:
		return m.resolveBMC(ctx, r.Target, allow)
	}
	return m.resolveOpenStack(ctx, cmp.Or(r.Target.Port, access.KeystonePort))
}

// otherMachines returns a check that also refuses the other hosts, whose firewalls trust this one.
func (m *Manager) otherMachines(ctx context.Context) (allow func(netip.Addr) error, err error) {
	var hosts []netip.Prefix
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		hosts = m.config.Hosts(tx)
		return nil
	})
	base := m.config.Allow
	if base == nil {
		base = egress.RequireRemote
	}
	return func(address netip.Addr) error {
		address = address.Unmap().WithZone("")
		if slices.ContainsFunc(hosts, func(p netip.Prefix) bool { return p.Contains(address) }) {
			return fmt.Errorf("%s belongs to a host of the site, and is %w", address, egress.ErrForbidden)
		}
		return base(address)
	}, err
}

func (m *Manager) resolveService(ctx context.Context, r Request, allow func(netip.Addr) error) (*destination, error) {
	t := r.Target
	query := kubernetes.BackendQuery{Namespace: t.Namespace, Name: t.Name, Port: t.Port}
	var self *spec.Config
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		query.Operator = store.Operator(tx, store.Sites().Get(tx, "site"), r.Key)
		self = m.config.Self(tx)
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case query.Operator == nil:
		return nil, api.Denied.Errorf("this key is not one of the site's operators")
	case self == nil || self.Kubernetes == nil:
		return nil, conflict("the active controller does not run Kubernetes", "run roost site status")
	}
	query.Pods, _ = netip.ParsePrefix(self.Kubernetes.Defaults().Pods) // validated
	backend, err := m.config.Pod(ctx, query)
	if err != nil {
		return nil, err
	}
	return &destination{
		subject: "service/" + t.Namespace + "/" + t.Name, name: "pod " + backend.Pod, allow: allow,
		peers: []peer{{host: backend.Address.Addr().String(), port: backend.Address.Port()}},
		hint:  "check that the pod listens on that port, and that no NetworkPolicy blocks the active controller",
	}, nil
}

func (m *Manager) resolveBMC(ctx context.Context, t tunnel.Target, allow func(netip.Addr) error) (*destination, error) {
	b, err := m.config.BMC(ctx, t.Name)
	if err != nil {
		return nil, described{err}
	}
	hint := "run roost host bmc " + api.Sanitize(t.Name, 100) + " --check"
	if b.State == api.BMCWrongMachine || b.State == api.BMCNewCertificate {
		return nil, conflict("another machine may have the BMC's address: "+b.Problem, hint)
	}
	u, err := url.Parse(b.Address)
	if err != nil {
		return nil, fmt.Errorf("cannot read the address of the BMC: %w", err)
	}
	web := uint16(httpsPort)
	if port, err := tunnel.ParsePort(u.Port()); err == nil && u.Scheme == "https" {
		web = port
	}
	if address, err := netip.ParseAddr(u.Hostname()); err == nil { // a name is checked when it is dialed
		if err := allow(address); err != nil {
			return nil, conflict(err.Error(), hint)
		}
	}
	return &destination{
		subject: "host/" + b.Host, allow: allow, hint: hint,
		peers: []peer{{host: u.Hostname(), port: cmp.Or(t.Port, web)}},
	}, nil
}

func (m *Manager) resolveOpenStack(ctx context.Context, port uint16) (*destination, error) {
	if !slices.Contains(openStackPorts(), port) {
		return nil, api.Invalid.Errorf("want one of the ports of its APIs, %v", openStackPorts())
	}
	var address string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx)
		for _, in := range p.OpenStack { // it names a host even if the site has no OpenStack
			if config := store.Configs().Peek(tx, in.Host); config != nil && config.OpenStack != nil {
				address = p.CloudAddress()
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	const hint = "run roost site status"
	if address == "" {
		return nil, conflict("the site does not run OpenStack", hint)
	}
	return &destination{
		subject: "component/openstack", allow: egress.RequireRoutable, hint: hint,
		peers: []peer{{host: address, port: port}},
	}, nil
}
