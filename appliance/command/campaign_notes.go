package command

import (
	"context"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/hub/hubclient"
	"roost/images"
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
	selected, err := hubclient.Get[api.FleetStatus](ctx, hub, "/v1/status?select="+url.QueryEscape(request.Select))
	if err != nil {
		return "" // the campaign is refused too
	}
	if !mayMigrate(request.Version, releases, selected.Releases) {
		return ""
	}
	return migrationNote
}

// mayMigrate reports whether an update from the running releases to a version may take a site to this release of
// Roost. A level is unknown if the depot does not have the release, or the hub runs release 0.4.
func mayMigrate(to images.Version, releases []api.HubRelease, running []api.ReleaseCount) bool {
	levels := map[api.ReleaseRef]images.Level{}
	for _, r := range releases {
		levels[r.ReleaseRef] = r.Level
	}
	mayBeCurrent := func(r api.HubRelease) bool {
		return r.Version == to && (r.Level == 0 || r.Level >= images.CurrentLevel)
	}
	mayBeEarlier := func(r api.ReleaseCount) bool { return levels[r.ReleaseRef] < images.CurrentLevel }
	return slices.ContainsFunc(releases, mayBeCurrent) && slices.ContainsFunc(running, mayBeEarlier)
}
