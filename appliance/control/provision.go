package control

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/leases"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/pxe"
)

// provisioner runs the boot server of a controller as the host's configuration wants it, also after a change. Nothing
// depends on it: one that cannot serve says so on the host and tries again.
type provisioner struct {
	open func(*provisioning) (bootServer, error) // nil when none is wanted
	log  *slog.Logger

	mu      sync.Mutex // guards the fields below
	wanted  provisioning
	changed context.CancelFunc // stops the boot server of the configuration before
	server  bootServer         // that runs
	err     error              // why none runs
}

// provisioning is all that a boot server depends on.
type provisioning struct {
	spec.Config                       // these fields of it
	fixed       map[string]netip.Addr // addresses that hosts are configured with, by MAC address
}

// bootServer is a pxe.Server, which needs the network.
type bootServer interface {
	Run(context.Context) error
	Trouble() error
}

// ipxePath is what machines with BIOS firmware start first, in the image.
const ipxePath = "usr/lib/ipxe/undionly.kpxe"

const provisionAgain = 10 * time.Second // after a boot server failed

// newProvisioner prepares the boot server of the controller whose machine is below root.
func newProvisioner(root string, control *Control, a *api.Assignment, log *slog.Logger) (*provisioner, error) {
	fingerprint, err := trust.RootFingerprint(a.Root)
	if err != nil {
		return nil, err
	}
	base := pxe.Config{
		Assigner: control.Assigner(), Shelf: control.Releases(), Patient: true,
		Site:   pxe.Site{Name: a.Site, Controller: control.config.Registry, CAFingerprint: string(fingerprint)},
		Leases: filepath.Join(root, linux.ControlDir, "leases"), Records: leases.New(control.store, log), Log: log,
	}
	if base.IPXE, err = os.ReadFile(filepath.Join("/", root, ipxePath)); err != nil {
		log.Warn("machines with BIOS firmware cannot be discovered", "error", err)
	}
	open := func(wanted *provisioning) (bootServer, error) {
		if wanted.Provisioning == "" || wanted.PXE == "" || wanted.PXE == "off" {
			return nil, nil
		}
		nic, err := bootInterface(wanted)
		if err != nil {
			return nil, err
		}
		config := base
		config.Interfaces = []pxe.Interface{*nic}
		server, err := pxe.New(config)
		if err != nil {
			return nil, err
		}
		return server, nil
	}
	return &provisioner{open: open, log: log}, nil
}

// Configure changes how new machines are served.
func (p *provisioner) Configure(c *spec.Config, fixed map[string]netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := provisioning{
		spec.Config{Provisioning: c.Provisioning, PXE: c.PXE, Range: c.Range, Interfaces: c.Interfaces}, fixed,
	}
	if reflect.DeepEqual(next, p.wanted) {
		return
	}
	p.wanted = next
	if p.changed != nil {
		p.changed()
	}
}

// Trouble returns why new machines are not served although they should be, nil when they are.
func (p *provisioner) Trouble() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.server == nil {
		return p.err
	}
	return p.server.Trouble()
}

// run serves until ctx ends.
func (p *provisioner) run(ctx context.Context) error {
	for ctx.Err() == nil {
		p.mu.Lock()
		current, stop := context.WithCancel(ctx)
		wanted := p.wanted
		p.changed = stop
		p.mu.Unlock()
		if err := p.serve(current, &wanted); err != nil {
			p.tell(nil, fmt.Errorf("new machines are not served: %w", err))
			p.log.Warn("cannot serve new machines for now", "error", err)
			linux.Sleep(current, provisionAgain)
		}
		stop()
	}
	return nil
}

// serve runs the boot server of one configuration until ctx ends.
func (p *provisioner) serve(ctx context.Context, wanted *provisioning) error {
	server, err := p.open(wanted)
	if err != nil {
		return err
	}
	p.tell(server, nil)
	if server == nil {
		<-ctx.Done()
		return nil
	}
	return server.Run(ctx)
}

func (p *provisioner) tell(server bootServer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server, p.err = server, err
}

// bootInterface derives how to serve the provisioning interface.
func bootInterface(c *provisioning) (*pxe.Interface, error) {
	out := &pxe.Interface{MAC: c.Provisioning, Mode: pxe.Proxy}
	list, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("cannot find provisioning interface: %w", err)
	}
	for _, i := range list {
		if strings.EqualFold(i.HardwareAddr.String(), c.Provisioning) {
			out.Name = i.Name
		}
	}
	if out.Name == "" {
		return nil, fmt.Errorf("cannot find provisioning interface: no interface has the address %s", c.Provisioning)
	}
	for _, i := range c.Interfaces {
		if !strings.EqualFold(i.MAC, c.Provisioning) || len(i.Addresses) == 0 {
			continue
		}
		prefix, err := netip.ParsePrefix(i.Addresses[0])
		if err != nil {
			return nil, fmt.Errorf("cannot serve on %s: %w", out.Name, err)
		}
		out.Address = prefix.Addr()
		out.Network.Prefix = prefix.Masked()
		if i.Gateway != "" {
			if out.Network.Router, err = netip.ParseAddr(i.Gateway); err != nil {
				return nil, fmt.Errorf("cannot serve on %s: %w", out.Name, err)
			}
		}
	}
	if c.PXE != "dhcp" {
		out.Network = pxe.Network{}
		return out, nil
	}
	out.Mode = pxe.Own
	out.Network.Reservations = map[string]netip.Addr{}
	for mac, address := range c.fixed {
		if out.Network.Prefix.Contains(address) {
			out.Network.Reservations[mac] = address
		}
	}
	out.Network.First, out.Network.Last, err = c.HandsOut()
	return out, err
}
