package command

import (
	"context"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/images"
	"roost/images/depot"
)

const migrationNote = "a site that runs Roost 0.4 may change its defaults with this update: it gets a firewall, " +
	"encrypts new hosts and disks, answers 503 for an Ingress that it cannot protect, and reserves memory. To list " +
	"the changes of one site, run roost update start DEPOT --dry-run --site hub:NAME"

// campaignNote returns [migrationNote], unless the hub's depot shows that no selected site migrates its defaults.
func campaignNote(ctx context.Context, hub *hubclient.Client, request api.CampaignRequest) string {
	releases, err := hubclient.List[api.HubRelease](ctx, hub, "/v1/releases", nil)
	if err != nil {
		return migrationNote
	}
	sites, err := hubclient.List[api.FleetSite](ctx, hub, "/v1/sites", url.Values{"select": {request.Select}})
	if err != nil {
		return "" // the campaign is refused too
	}
	registry, err := depot.Open(ctx, "docker://"+link.Host, depot.Options{Transport: hub.Transport()})
	if err != nil {
		return migrationNote
	}
	defer registry.Close()
	if !mayMigrate(request.Version, releases, sites, func(r api.ReleaseRef) (images.Level, bool) {
		release, err := registry.Get(ctx, r.Name+":"+string(r.Version))
		if err != nil || release.Manifest.Digest != r.Digest {
			return 0, false
		}
		return release.Document.Declaration.BuiltBy(), true
	}) {
		return ""
	}
	return migrationNote
}

// mayMigrate reports whether an update to a version may take one of the sites to this release of Roost.
func mayMigrate(
	to images.Version, releases []api.HubRelease, sites []api.FleetSite,
	levelOf func(api.ReleaseRef) (level images.Level, known bool),
) bool {
	running := map[api.ReleaseRef]bool{}
	for _, s := range sites {
		for _, r := range s.Releases {
			running[r] = true
		}
	}
	mayBeCurrent := func(r api.HubRelease) bool {
		if r.Version != to {
			return false
		}
		level, known := levelOf(r.ReleaseRef)
		return !known || level >= images.CurrentLevel
	}
	if !slices.ContainsFunc(releases, mayBeCurrent) {
		return false
	}
	for r := range running {
		if level, known := levelOf(r); !known || level < images.CurrentLevel {
			return true
		}
	}
	return false
}
