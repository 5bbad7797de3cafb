package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host"
	"roost/appliance/manager/software"
	"roost/images"
	"roost/images/durable"
)

// addons returns the agent for this host's kernel add-ons, and connects it to updates and restarts.
func (d *daemon) addons(a *api.Assignment, p *parts, restarts *host.Restarts) (*software.AddonAgent, error) {
	addons := &p.engine.Addons
	path := filepath.Join("/", d.root, images.AddonsPath)
	if _, err := durable.ReadJSON(os.ReadFile, path, &addons.Available); err != nil {
		return nil, fmt.Errorf("cannot read the image's kernel add-ons: %w", err)
	}
	if len(addons.Available) > 0 && !d.boot.Contained() {
		line, err := os.ReadFile(filepath.Join("/", d.root, "proc/cmdline"))
		if err != nil {
			return nil, fmt.Errorf("cannot read the kernel command line: %w", err)
		}
		addons.CommandLine = string(line)
	}
	addons.Selected = func() ([]string, error) {
		c, err := config.Committed(d.state.Read)
		if c == nil {
			return nil, errors.Join(errors.New("this host has no usable configuration"), err)
		}
		return c.Addons(), nil
	}
	p.engine.Declaration.Addons = addons.Available.Names() // the software agent reports the same declaration
	agent := &software.AddonAgent{
		Engine: p.engine, Restart: p.host.Restart, Reconcile: d.faults.Reconcile,
		Host: a.Host, Name: a.Name, Log: d.log,
		Reach: func(ctx context.Context) error {
			controller, err := p.site.CheckPath(ctx)
			if err != nil {
				return err
			}
			return checkReceives(controller)
		},
	}
	restarts.Reboot = agent.Before(restarts.Reboot)
	restarts.PowerOff = agent.Before(restarts.PowerOff)
	return agent, nil
}

// checkReceives fails if the address is on an interface of this host that has never received a packet. A controller
// reaches its own address even if its NIC does not work.
func checkReceives(address netip.Addr) error {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	i := slices.IndexFunc(list, func(a netlink.Addr) bool { return a.IP.Equal(address.AsSlice()) })
	if err != nil || i < 0 {
		return err
	}
	link, err := netlink.LinkByIndex(list[i].LinkIndex)
	if err != nil {
		return err
	}
	if a := link.Attrs(); a.Statistics != nil && a.Statistics.RxPackets == 0 {
		return fmt.Errorf("interface %s has received no packet", a.Name)
	}
	return nil
}
