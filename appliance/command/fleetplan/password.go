package fleetplan

import (
	"bytes"
	"context"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec/patch"
)

// passwordChanges describes how the passwords with a tag differ from those of the last order.
func passwordChanges(last *api.SiteOrder, tag []byte) []string {
	switch {
	case bytes.Equal(last.PasswordTag, tag):
		return nil
	case tag == nil:
		return []string{"passwords: no longer owned; the site keeps their values"}
	case last.PasswordTag == nil:
		return []string{"passwords: sealed for the site"}
	}
	return []string{"passwords: changed, or last sealed by another person"}
}

// sealPasswords adds the entire patch to an order that has passwords, encrypted for the key in the site's report.
func sealPasswords(
	ctx context.Context, hub *hubclient.Client, order *api.SiteOrder, admission *api.Admission, want patch.Object,
) error {
	if order.PasswordTag == nil {
		return nil
	}
	site, err := hubclient.Get[api.FleetSite](ctx, hub, hubclient.SitePath(admission.Name))
	if err != nil {
		return err
	}
	var key *api.SealingKey
	if site.Report != nil {
		key = site.Report.SealingKey
	}
	return charter.Seal(order, want, key, admission, site.Retired)
}

// refusesURLs reports whether a patch has credentials in a URL that a site could not unseal. [sealPasswords] reports a
// site that has no key at all.
func refusesURLs(ctx context.Context, hub *hubclient.Client, name string, want patch.Object) (bool, error) {
	if !charter.HasSecretURL(want) {
		return false, nil
	}
	site, err := hubclient.Get[api.FleetSite](ctx, hub, hubclient.SitePath(name))
	if err != nil {
		return false, err
	}
	return site.Report != nil && site.Report.SealingKey != nil && !site.Report.SealedURLs, nil
}
