package provision

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"roost/appliance/lab"
	"roost/appliance/lab/gateway"
)

// install turns a lab with a record into a running site.
func (c *creation) install(ctx context.Context) (*Site, error) {
	for _, step := range []func(context.Context) error{
		c.addMachines, c.initSite, c.startGateway, c.installFirst, c.pushRelease, c.addHosts, c.makeRedundant,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	failed, err := c.failedHosts(ctx)
	if err != nil {
		return nil, err
	}
	text, err := run(c.siteCommand(ctx, "console", "--output", "json"))
	if err != nil {
		return nil, err
	}
	var link struct{ URL string }
	if err := json.Unmarshal(text, &link); err != nil {
		return nil, fmt.Errorf("cannot read the link of the console: %w", err)
	}
	c.step("The site is running.")
	return &Site{
		Hosts: c.plan.hosts, Link: link.URL, Components: len(c.plan.components) > 0,
		VMs: c.plan.runsVMs(), Failed: failed,
	}, nil
}

func (c *creation) addMachines(context.Context) error {
	for i := range c.plan.hosts {
		m, _, err := c.lab.Ensure(c.plan.machine(i, c.record.Root))
		if err != nil {
			return err
		}
		c.machines = append(c.machines, m)
	}
	if len(c.plan.components) > 0 {
		for _, text := range c.lab.Shortages(c.plan.hosts) {
			fmt.Fprintln(c.Progress, "warning:", text)
		}
	}
	return nil
}

func (c *creation) initSite(ctx context.Context) error {
	if own, _ := c.record.context(); own != nil {
		return nil
	}
	first := c.machines[0]
	if _, err := os.Stat(first.ConsoleLog()); err == nil { // it has been on, so it may belong to the former site
		return fmt.Errorf("cannot reach site %s: %s or %s is missing", c.Name, c.record.Context, c.record.siteFile())
	}
	if err := c.record.remove(); err != nil { // what an interruption has left
		return err
	}
	args := append([]string{"site", "init", c.record.Dir, "--name", c.Name}, c.plan.initFlags(first)...)
	_, err := run(c.command(ctx, args...))
	return err
}

func (c *creation) startGateway(context.Context) error {
	if c.console == nil {
		return nil
	}
	return gateway.Start(c.lab, c.User, c.record.Context, c.console)
}

// startInstalled powers on all installed machines, of which the site needs a quorum, and waits for them.
func (c *creation) startInstalled(ctx context.Context) error {
	installed := slices.DeleteFunc(slices.Clone(c.machines), func(m *lab.Machine) bool { return !m.Installed() })
	for _, m := range installed {
		if !m.Running() {
			c.step("Starting %s.", m.Name)
			c.started[m.Name] = time.Now()
		}
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
	}
	return c.awaitHosts(ctx, installed)
}

// pushRelease gives the site the release that further hosts install. It does so once, because an update replaces it.
func (c *creation) pushRelease(ctx context.Context) error {
	if c.record.Pushed {
		return nil
	}
	c.step("Pushing the release to the site.")
	_, err := run(c.siteCommand(ctx, "release", "push", c.record.Depot, "--release", string(c.record.Root.Manifest),
		"--current", "--full"))
	if err != nil {
		return err
	}
	c.record.Pushed = true
	return c.record.save(c.lab)
}
