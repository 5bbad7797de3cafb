package daemon

import (
	"context"
	"io"
	"slices"

	"roost/appliance/backup/dump"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/trust"
)

// sendDumps uploads the dumps of OpenStack's databases that the site requests, until ctx ends. It returns at once if
// the release does not have the control plane.
func (d *daemon) sendDumps(
	ctx context.Context, id *trust.Identity, sibling *client.Client, components *component.Agent,
) error {
	agent := &dump.Agent{Config: d.inUse.Load}
	for _, c := range components.Components {
		if source, ok := c.(dump.Source); ok && slices.Contains(components.Image, c.Name()) {
			agent.Source = source
		}
	}
	if agent.Source == nil || !id.Assignment.Personality.RunsControlPlane() {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	agent.Site = site
	agent.Upload = func(ctx context.Context, request string, content io.Reader) error {
		own, err := d.poller(id, sibling) // a connection of its own, so that it does not delay reports
		if err != nil {
			return err
		}
		defer own.Site.Close()
		return own.Site.UploadDump(ctx, request, content)
	}
	return agent.Run(ctx)
}
