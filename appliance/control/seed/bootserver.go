package seed

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/control"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/sleep"
	"roost/pxe"
)

// BootServer is a boot server on an operator's computer. With a seed, it also enrolls and approves the first
// controller of a site; without one, it only serves a release.
type BootServer struct {
	PXE     pxe.Config    // only Interfaces, Leases, Ports and OnEvent are used
	Depot   string        // OCI layout directory
	Release images.Digest // served to every machine
	Seed    *Config       // Depot, Release and Address are filled in
	Log     *slog.Logger
}

// Run serves until ctx ends. With a seed, it also returns nil once the site's first controller has taken over, because
// both would lease the same addresses.
func (b *BootServer) Run(ctx context.Context) error {
	if b.Seed == nil {
		d, err := depot.Open(ctx, "oci:"+b.Depot, depot.Options{})
		if err != nil {
			return err
		}
		defer d.Close()
		return b.serve(ctx, pxe.AssignAll(b.Release), control.NewDepot(d, b.Depot, nil))
	}
	address, err := ownAddress(b.PXE.Interfaces)
	if err != nil {
		return err
	}
	seed := *b.Seed
	seed.Depot = b.Depot
	seed.Release = b.Release
	seed.Log = b.Log
	seed.Address = net.JoinHostPort(address.String(), strconv.Itoa(api.Port))
	if seed.Site.Controller == "https://"+seed.Address {
		return fmt.Errorf("cannot seed site %s: this computer has %s, the address of its first controller",
			seed.Site.Name, address)
	}
	fingerprint, err := trust.RootFingerprint(seed.Site.Root)
	if err != nil {
		return err
	}
	if seed.Restore != "" {
		if err := seed.checkRestore(ctx); err != nil {
			return err
		}
		if b.Log != nil {
			b.Log.Warn("operators and hosts that were removed after the backup regain access; " +
				"the alarm access-restored lists them once the controller runs")
		}
	}
	b.PXE.Site = pxe.Site{
		Name: seed.Site.Name, Controller: "https://" + seed.Address, CAFingerprint: string(fingerprint),
	}
	control, err := open(ctx, &seed)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", seed.Address)
	if err != nil {
		control.Close()
		return fmt.Errorf("cannot serve API: %w", err)
	}
	ctx, done := context.WithCancel(ctx)
	defer done()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer done()
		return AwaitController(ctx, seed.Site)
	})
	group.Go(func() error { return seed.run(ctx, control, listener) })
	group.Go(func() error { return b.serve(ctx, control.Assigner(), control.Releases()) })
	return group.Wait()
}

// AwaitController returns when the first controller of a site responds, or when ctx ends. It cannot be impersonated:
// only it has a certificate under the site's root.
func AwaitController(ctx context.Context, site *trust.SiteFile) error {
	controller, err := client.New(client.Config{URL: site.Controller, Root: []byte(site.Root)})
	if err != nil {
		return err
	}
	defer controller.Close()
	for {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		_, err := controller.Site(attempt)
		cancel()
		if err == nil || !sleep.For(ctx, time.Second) {
			return nil
		}
	}
}

func (b *BootServer) serve(ctx context.Context, assigner pxe.Assigner, shelf pxe.Catalog) error {
	config := b.PXE
	config.Assigner = assigner
	config.Catalog = shelf
	config.Log = b.Log
	server, err := pxe.New(config)
	if err != nil {
		return err
	}
	return server.Run(ctx)
}

// ownAddress returns the address at which machines on the first interface reach this computer.
func ownAddress(interfaces []pxe.Interface) (net.IP, error) {
	for _, i := range interfaces {
		if i.Address.IsValid() {
			return i.Address.AsSlice(), nil
		}
		link, err := net.InterfaceByName(i.Name)
		if err != nil {
			return nil, fmt.Errorf("cannot serve on %s: %w", strconv.Quote(i.Name), err)
		}
		addresses, err := link.Addrs()
		if err != nil {
			return nil, fmt.Errorf("cannot serve on %s: %w", i.Name, err)
		}
		for _, a := range addresses {
			if own, err := netip.ParsePrefix(a.String()); err == nil && i.CanUse(own) {
				return own.Addr().AsSlice(), nil
			}
		}
		if i.IPv6() {
			return nil, fmt.Errorf("cannot serve on %s: it has no address in the subnet of %s; give it one",
				i.Name, i.Network.First)
		}
	}
	return nil, fmt.Errorf("cannot serve: no interface with an IPv4 address was given; " +
		"for IPv6, set --mode dhcp and --range")
}
