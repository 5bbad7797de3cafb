package command

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// recovered reports whether a host is back in service. A host that was unhealthy before the restart may still be
// degraded.
func recovered(before, h *api.Host) bool {
	return h.Availability == api.Available ||
		h.Availability == api.Degraded && (before.Availability == api.Degraded || before.Availability == api.Failed)
}

// permanentError is an error that further waiting cannot resolve.
type permanentError struct{ error }

func (g *permanentError) Unwrap() error { return g.error }

// awaitBoot polls a host until done returns nil or a permanentError, and prints each change of its state. It tolerates
// an unreachable site, because the host may be the site's controller.
func awaitBoot(
	c *cobra.Command, w *cli.Wait, site *client.Client, before *api.Host, done func(*api.Host) error,
) (*api.Host, error) {
	ctx, cancel := w.WithTimeout(c.Context())
	defer cancel()
	last := ""
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		h, err := site.Host(ctx, before.ID)
		step := before.Name + ": the site is unreachable"
		switch {
		case err == nil:
			step = strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", h.Name, h.Availability, h.Reason), ": ")
		case api.NotFound.In(err), api.Denied.In(err):
			return nil, err
		}
		if step != last && ctx.Err() == nil {
			last = step
			fmt.Fprintln(c.ErrOrStderr(), step)
		}
		if err == nil {
			var permanent *permanentError
			if err = done(h); err == nil || errors.As(err, &permanent) {
				return h, err
			}
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
			continue
		}
		if c.Context().Err() != nil {
			fmt.Fprintf(c.ErrOrStderr(), "Host %s continues without this command; roost host list%s shows its state.\n",
				before.Name, siteFlag(c))
			return nil, c.Context().Err()
		}
		return nil, fmt.Errorf("timed out after %s; last known state: %s", w.Timeout, last)
	}
}
