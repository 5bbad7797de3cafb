package control

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/leases"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images/sleep"
	"roost/pxe"
)

// provisioner runs a controller's boot server, and restarts it when the host's configuration changes. Nothing depends
// on it, so a failure is only reported and retried.
type provisioner struct {
	open func(*provisioning) (bootServer, error) // returns nil if the boot server is disabled
	log  *slog.Logger

	mu      sync.Mutex // guards the fields below
	desired provisioning
	changed context.CancelFunc // stops the boot server of the previous configuration
	server  bootServer         // nil if none is running
	err     error              // why none is running
}

// provisioning holds the boot server's settings.
type provisioning struct {
	spec.Config                       // only the fields that Configure copies
	fixed       map[string]netip.Addr // the hosts' static addresses, by MAC address
	url         string                // URL of the API in a separate provisioning subnet, if there is one
}

// bootServer abstracts pxe.Server, which needs a real network.
type bootServer interface {
	Run(context.Context) error
	Err() error
}

// ipxePath is the path in the image of the boot loader for machines with BIOS firmware.
const ipxePath = "usr/lib/ipxe/undionly.kpxe"

const provisionRetry = 10 * time.Second // pause after a failure of the boot server

// newProvisioner prepares the boot server of the controller whose machine is below root.
func newProvisioner(root string, control *Control, a *api.Assignment, log *slog.Logger) (*provisioner, error) {
	fingerprint, err := trust.RootFingerprint(a.Root)
	if err != nil {
		return nil, err
	}
	base := pxe.Config{
		Assigner: control.Assigner(), Catalog: control.Releases(), WaitForPorts: true,
		Site:   pxe.Site{Name: a.Site, Controller: control.config.Registry, CAFingerprint: string(fingerprint)},
		Leases: filepath.Join(root, linux.ControlDir, "leases"), Records: leases.New(control.store, log), Log: log,
	}
	base.IPXE, err = os.ReadFile(filepath.Join("/", root, ipxePath))
	if err != nil {
		log.Warn("machines with BIOS firmware cannot be discovered", "error", err)
	}
	open := func(desired *provisioning) (bootServer, error) {
		if desired.Provisioning == "" || desired.PXE == "" || desired.PXE == "off" {
			return nil, nil
		}
		nic, err := bootInterface(desired)
		if err != nil {
			return nil, err
		}
		config := base
		config.Site.Controller = cmp.Or(desired.url, base.Site.Controller)
		config.Interfaces = []pxe.Interface{*nic}
		server, err := pxe.New(config)
		if err != nil {
			return nil, err
		}
		return server, nil
	}
	return &provisioner{open: open, log: log}, nil
}

// Configure applies new settings, and restarts the boot server if they differ.
func (p *provisioner) Configure(c *spec.Config, fixed map[string]netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	flat := c.Flat()
	next := provisioning{
		spec.Config{Provisioning: flat.Provisioning, PXE: flat.PXE, Range: flat.Range, Interfaces: flat.Interfaces},
		fixed, api.ProvisioningURL(c),
	}
	if c.OpenStack.HasExternalDHCP() { // unlike hosts, VMs have no other source of name servers
		next.DNS = c.DNS
	}
	if reflect.DeepEqual(next, p.desired) {
		return
	}
	p.desired = next
	if p.changed != nil {
		p.changed()
	}
}

// lastError returns the reason why an enabled boot server is not serving, or nil.
func (p *provisioner) lastError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.server == nil {
		return p.err
	}
	return p.server.Err()
}

// run serves until ctx ends.
func (p *provisioner) run(ctx context.Context) error {
	for ctx.Err() == nil {
		p.mu.Lock()
		current, stop := context.WithCancel(ctx)
		desired := p.desired
		p.changed = stop
		p.mu.Unlock()
		if err := p.serve(current, &desired); err != nil {
			p.setState(nil, fmt.Errorf("new machines are not served: %w", err))
			p.log.Warn("cannot serve new machines for now", "error", err)
			sleep.For(current, provisionRetry)
		}
		stop()
	}
	return nil
}

// serve runs the boot server of one configuration until ctx ends.
func (p *provisioner) serve(ctx context.Context, desired *provisioning) error {
	server, err := p.open(desired)
	if err != nil {
		return err
	}
	p.setState(server, nil)
	if server == nil {
		<-ctx.Done()
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() { awaitMove(ctx, desired); stop() })
	return server.Run(ctx)
}

// awaitMove returns when the provisioning address is on another link, as after a new bond or its rollback.
func awaitMove(ctx context.Context, desired *provisioning) {
	link := func() (name string) {
		if i, err := bootInterface(desired); err == nil && i.MAC == "" {
			name = i.Name
		}
		return name
	}
	for first := link(); sleep.For(ctx, provisionRetry) && link() == first; {
	}
}

func (p *provisioner) setState(server bootServer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server = server
	p.err = err
}

// bootInterface derives the boot server's settings for the provisioning interface.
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
	address := c.Provisioning
	if n := slices.IndexFunc(c.Interfaces, func(i spec.Interface) bool { return i.Name == address }); n >= 0 {
		address = c.Interfaces[n].Addresses[0] // a bond, its members and its VLANs share their MAC address
		out.MAC = ""
		out.Name = linux.LinkWith(address)
	}
	for _, i := range c.Interfaces {
		if i.Bridge != "" && len(i.Addresses) > 0 && strings.EqualFold(i.MAC, c.Provisioning) {
			address = i.Addresses[0] // likewise a NIC and its bridge
			out.MAC = ""
			out.Name = linux.LinkWith(address)
		}
	}
	if out.Name == "" {
		return nil, fmt.Errorf("cannot find provisioning interface: no interface has the address %s", address)
	}
	for _, i := range c.Interfaces {
		if !strings.EqualFold(i.ID(), c.Provisioning) || len(i.Addresses) == 0 {
			continue
		}
		prefix, err := netip.ParsePrefix(i.Addresses[0])
		if err != nil {
			return nil, fmt.Errorf("cannot serve on %s: %w", out.Name, err)
		}
		out.Address = prefix.Addr()
		out.Network.Prefix = prefix.Masked()
		if i.Gateway != "" {
			out.Network.Router, err = netip.ParseAddr(i.Gateway)
			if err != nil {
				return nil, fmt.Errorf("cannot serve on %s: %w", out.Name, err)
			}
		}
	}
	if c.PXE != "dhcp" {
		out.Network = pxe.Network{}
		return out, nil
	}
	out.Mode = pxe.Own
	for _, server := range c.DNS {
		if a, _ := netip.ParseAddr(server); a.Is4() && a.IsGlobalUnicast() {
			out.Network.DNS = append(out.Network.DNS, a)
		}
	}
	out.Network.Reservations = map[string]netip.Addr{}
	for mac, address := range c.fixed {
		if out.Network.Prefix.Contains(address) {
			out.Network.Reservations[mac] = address
		}
	}
	out.Network.First, out.Network.Last, err = c.DHCPRange()
	return out, err
}
