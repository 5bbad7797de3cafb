package command

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

// testFence drains a host and cycles its power. A new boot shows that the BMC really switches this host.
func testFence(c *cobra.Command, site *client.Client, name string) error {
	ctx := c.Context()
	wait := &cli.Wait{On: true, Timeout: 30 * time.Minute}
	checked, err := site.Power(ctx, name, api.PowerRequest{Action: api.PowerReset, DryRun: true})
	if err != nil {
		return err
	}
	before := checked.Host
	if len(checked.Blockers) > 0 { // the test has no --force
		return fmt.Errorf("cannot test host %s: %s", before.Name, api.Reasons(checked.Blockers))
	}
	if _, err := site.Lock(ctx, before.ID, api.AdminRequest{}); err != nil {
		return err
	}
	_, err = awaitHost(c, wait, site, before, isLocked)
	if err == nil {
		_, err = site.Power(ctx, before.ID, api.PowerRequest{Action: api.PowerReset})
	}
	if err == nil {
		_, err = awaitHost(c, wait, site, before, func(h *api.Host) follow.Progress {
			return follow.Progress{Done: h.BootID != before.BootID}
		})
	}
	if err == nil && before.Lock == nil {
		_, err = site.Unlock(ctx, before.ID, api.AdminRequest{})
	}
	if err != nil {
		return fmt.Errorf("%w; the host remains locked until you run roost host unlock %s", err, before.Name)
	}
	fmt.Fprintf(c.ErrOrStderr(), "The BMC powered %s off and on, and the host is back.\n", before.Name)
	return nil
}
