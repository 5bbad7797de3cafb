package daemon

import (
	"context"
	"time"

	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/manager/service/verify"
	"roost/appliance/trust"
)

// verify runs this host's tasks for roost site verify.
func (d *daemon) verify(
	ctx context.Context, id *trust.Identity, sibling *client.Client, components *component.Agent,
) error {
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	return (&verify.Agent{
		Site: site, Root: d.root, Host: id.Assignment.Host, BootID: d.bootID, State: d.state, Machine: d.machine,
		Now: time.Now, Config: d.inUse.Load, Components: byFamily[verify.Component](components),
	}).Run(ctx)
}

// Latency measures this host's scheduling latency for the daemon.
func Latency(ctx context.Context) error { return verify.RecordLatency(ctx, "/") }
