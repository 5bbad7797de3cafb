package provision

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/appliance/lab"
	"roost/appliance/linux"
)

// stepTimeout limits the installation of the first host, and that of all others.
const stepTimeout = 15 * time.Minute

// addHosts installs the machines after the first, all at the same time.
func (c *creation) addHosts(ctx context.Context) error {
	for _, m := range c.machines[1:] {
		if m.Installed() {
			continue
		}
		c.step("Installing %s from the site.", m.Name)
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
	}
	return c.awaitHosts(ctx, c.machines)
}

// awaitHosts approves those of some machines that wait for it, and returns when all are hosts in service. Their
// components may still be starting.
func (c *creation) awaitHosts(ctx context.Context, machines []*lab.Machine) error {
	pending := machines
	return c.await(ctx, func(ctx context.Context, site *client.Client) (follow.Progress, error) {
		hosts, _, err := site.Hosts(ctx)
		if err != nil {
			return follow.Progress{}, err
		}
		pending = slices.DeleteFunc(slices.Clone(pending), func(m *lab.Machine) bool {
			return isInService(hostOf(m, hosts), c.started[m.Name])
		})
		progress := follow.Progress{Done: len(pending) == 0}
		for _, m := range pending {
			state, err := c.advance(ctx, m, hostOf(m, hosts))
			if err != nil {
				return follow.Failed(err), nil
			}
			progress.Steps = append(progress.Steps, m.Name+": "+state)
		}
		return progress, nil
	})
}

// failedHosts returns the names of the hosts that the site lists as failed.
func (c *creation) failedHosts(ctx context.Context) (names []string, err error) {
	err = c.await(ctx, func(ctx context.Context, site *client.Client) (follow.Progress, error) {
		hosts, _, err := site.Hosts(ctx)
		if err != nil {
			return follow.Progress{}, err
		}
		for _, h := range hosts {
			if h.Availability == api.Failed {
				names = append(names, h.Name)
			}
		}
		return follow.Progress{Done: true}, nil
	})
	return names, err
}

// hostOf returns the host of a machine, or nil. A machine that has restarted before its approval has several records.
func hostOf(m *lab.Machine, hosts []api.Host) (found *api.Host) {
	for i, h := range hosts {
		if slices.Contains(h.MACs, m.MAC()) && (found == nil || found.Availability == api.Offline) {
			found = &hosts[i]
		}
	}
	return found
}

// isInService reports whether a host has reported from its own disk since a time. h may be nil.
func isInService(h *api.Host, since time.Time) bool {
	return h != nil && h.Phase == api.InService && h.LastSeen.After(since) && h.Availability != api.Offline &&
		h.Availability != api.Online
}

// failure returns the reason why a machine does not become a host, if there is one. h may be nil.
func failure(m *lab.Machine, h *api.Host) error {
	switch {
	case !m.Running():
		return fmt.Errorf("cannot start %s: it has powered off; its console is logged in %s", m.Name, m.ConsoleLog())
	case h != nil && h.InstallationFailed():
		return fmt.Errorf("cannot install %s: %s; its console is logged in %s", m.Name, h.Reason, m.ConsoleLog())
	}
	return nil
}

// advance approves a machine if it waits for that, and returns its state. Its host is nil until the site knows it.
func (c *creation) advance(ctx context.Context, m *lab.Machine, h *api.Host) (state string, err error) {
	if err := failure(m, h); err != nil {
		return "", err
	}
	switch {
	case h == nil || h.Availability == api.Offline:
		return "it has not contacted the site", nil
	case h.Phase != api.Discovered:
		return string(h.Phase), nil
	}
	personality := c.plan.personality(slices.Index(c.machines, m))
	args := []string{"host", "approve", h.ID, "--as", m.Name, "--personality", string(personality),
		"--disk", linux.ContainerState} // a controller of release 0.4 could choose the data disk
	if personality.RunsControlPlane() {
		args = append(args, "--root-key", c.record.rootKey())
	}
	_, err = run(c.siteCommand(ctx, args...))
	return string(api.Approved), err
}

// await polls the site. Outages are a normal part of an installation, so only a timeout shows the last state.
func (c *creation) await(
	ctx context.Context, poll func(context.Context, *client.Client) (follow.Progress, error),
) error {
	own, err := c.copyContext()
	if err != nil {
		return err
	}
	site, err := own.Client()
	if err != nil {
		return err
	}
	defer site.Close()
	options := follow.Options{Timeout: stepTimeout}
	return follow.Until(ctx, io.Discard, options, func(ctx context.Context) (follow.Progress, error) {
		return poll(ctx, site)
	})
}

// copyContext returns the site's context without its file, which a client would write as root.
func (c *creation) copyContext() (*client.Context, error) {
	own, _ := c.record.context()
	if own == nil {
		return nil, fmt.Errorf("cannot read %s", c.record.Context)
	}
	return &client.Context{
		Site: own.Site, URL: own.URL, Controllers: own.Controllers, Root: own.Root, Certificate: own.Certificate,
		Key: own.Key, Lab: own.Lab,
	}, nil
}
