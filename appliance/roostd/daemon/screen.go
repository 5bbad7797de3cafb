package daemon

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/manager/host"
)

// screen returns the part that shows this host's state on its screen. It must follow the part that reports the health.
func (d *daemon) screen(a *api.Assignment, site *client.Client) host.Facts {
	var shown []string
	return func(_ context.Context, r *api.Report) error {
		state := "healthy"
		if d.replaced.Load() {
			state = replacedState
		} else if !r.Healthy {
			state = cmp.Or(api.Sanitize(r.Reason, 300), "starting")
		}
		lines := []string{
			"State        " + state,
			"Address      " + cmp.Or(strings.Join(r.Addresses[:min(len(r.Addresses), 3)], ", "), "none"),
			"Console      " + site.URL() + " (sign in with roost console)",
			"Key          " + a.Fingerprint.Hex(),
		}
		if shown == nil {
			d.machine.Console("roost: the site's console is at " + site.URL())
		}
		if !slices.Equal(lines, shown) {
			d.machine.Screen(append([]string{"Roost host " + a.Name + " of site " + a.Site, ""}, lines...))
			shown = lines
		}
		return nil
	}
}
