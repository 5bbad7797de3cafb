package daemon

import (
	"context"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component/volume/health"
	"roost/appliance/component/volume/repair"
	"roost/appliance/linux"
	"roost/appliance/trust"
)

// repairVolumes runs the repairs that the site assigns to this host, if its release has volumes.
func (d *daemon) repairVolumes(ctx context.Context, id *trust.Identity, sibling *client.Client) error {
	if !linux.Exists(filepath.Join(d.root, "usr/bin/volumed")) {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	agent := &repair.Agent{Site: site, Files: health.Files{Root: d.root}, RunUnit: d.machine.RunUnit}
	agent.Ceph = func(ctx context.Context) (*api.Credentials, error) {
		return sibling.Join(ctx, api.Ceph, api.CredentialRequest{Schema: 1})
	}
	return agent.Run(ctx)
}
