package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const (
	// graceFile has the time that VMs get to shut down. Their unit cannot have it, because a change would restart that.
	graceFile = deployment.RunDir + "/shutdown-grace"
	// powerOffsFile has a line for each VM that was powered off, until the daemon logs it. That may be after a boot.
	powerOffsFile = "power-offs"

	shutdownRepeat = 10 * time.Second // a guest misses the power button while it boots or sleeps
	// powerOffGrace is the most that VMs get once the host is powering off. The power is cut after two minutes, and the
	// databases and Ceph must stop before that.
	powerOffGrace = time.Minute
)

// ShutDownGuests shuts all VMs of this host down, and powers off those that exceed the grace period.
func (a *Agent) ShutDownGuests(ctx context.Context) error {
	text, _ := os.ReadFile(filepath.Join("/", a.Root, graceFile)) // without it, the default applies
	grace := spec.OpenStack{ShutdownGracePeriod: strings.TrimSpace(string(text))}.Grace()
	return a.shutDown(ctx, grace, func(guest) bool { return true })
}

// shutDown asks the selected VMs to shut down, all at once and repeatedly, and powers off those that remain.
func (a *Agent) shutDown(ctx context.Context, grace time.Duration, selected func(guest) bool) error {
	var asked time.Time
	for end := time.Now().Add(grace); ; {
		left, err := a.guests()
		if err != nil {
			return err
		}
		left = slices.DeleteFunc(left, func(g guest) bool { return !selected(g) })
		if !time.Now().Before(end) || !slices.ContainsFunc(left, func(g guest) bool { return !g.paused }) {
			return a.powerOff(ctx, left)
		}
		if time.Since(asked) >= shutdownRepeat {
			asked = time.Now()
			if time.Until(end) > powerOffGrace && a.isPoweringOff(ctx) {
				end = asked.Add(powerOffGrace)
			}
			_ = a.forEach(ctx, left, shutdownRepeat, "shutdown") // the next round repeats it
		}
		if !sleep.For(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// isPoweringOff reports whether the deadline of a power-off is running.
func (a *Agent) isPoweringOff(ctx context.Context) bool {
	out, _ := a.Machine.Run(ctx, nil, "systemctl", "list-units", "--no-legend", "--state=active,activating",
		"roost-poweroff@*.service") // on failure, the VMs keep their time
	return strings.Contains(string(out), "roost-poweroff@")
}

// forEach runs a command of libvirt for VMs in parallel, so that one that hangs delays no other.
func (a *Agent) forEach(ctx context.Context, list []guest, timeout time.Duration, command string) error {
	var group errgroup.Group
	group.SetLimit(16) // libvirtd has 20 workers
	for _, g := range list {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			if _, err := a.virsh(ctx, "", command, g.id); err != nil && a.runs(g.id) {
				return err
			}
			return nil
		})
	}
	return group.Wait()
}

// powerOff destroys VMs, and leaves an event for each.
func (a *Agent) powerOff(ctx context.Context, list []guest) error {
	if len(list) == 0 {
		return nil
	}
	events, _ := a.Keys.Read(powerOffsFile) // it is missing until the first
	for _, g := range list {
		why := "it had not shut down"
		if g.paused {
			why = "it was paused"
		}
		events = fmt.Appendf(events, "virtual machine %s was powered off at %s, because %s\n",
			api.Sanitize(g.name, 255), a.Now().UTC().Format(time.RFC3339), why)
	}
	return errors.Join(a.Keys.Write(powerOffsFile, events), a.forEach(ctx, list, destroyTimeout, "destroy"))
}

func (a *Agent) logPowerOffs(ctx context.Context, _ *spec.Config) error {
	events, _ := a.Keys.Read(powerOffsFile) // likewise
	if len(events) == 0 {
		return nil
	}
	for line := range strings.Lines(string(events)) {
		if err := a.event(ctx, api.Minor, "Virtual machine powered off", strings.TrimSpace(line)); err != nil {
			return err
		}
	}
	return a.Keys.Write(powerOffsFile, nil)
}
