package console

import (
	"net/http"

	"roost/appliance/api"
	"roost/images"
)

func releaseActions() []action {
	return []action{
		{
			path: "/releases/{digest}/use", title: "Install {release} on new machines", back: "/updates",
			verb: "roost release use {release}", call: "/v1/site/current", method: http.MethodPut, effect: useEffect,
			body: func(p *page) any { return map[string]string{"release": p.request.PathValue("digest")} },
		},
		{
			path: "/releases/prune", title: "Delete unused releases", verb: "roost release prune", back: "/updates",
			body: emptyBody, effect: pruneEffect,
		},
		{
			path: "/release-keys/{signer}/revoke", title: "Revoke release key {signer}", back: "/updates",
			verb: "roost release key revoke {signer}", role: "admin", body: emptyBody, effect: revokeKeyEffect,
		},
	}
}

// ReleaseKeys returns the keys that the site trusts or has revoked.
func (p *page) ReleaseKeys() ([]api.ReleaseKey, error) {
	return list[api.ReleaseKey](p, "/v1/release-keys")
}

func revokeKeyEffect(*page) (*effect, error) {
	return &effect{
		Effects: []string{"the site and its hosts refuse all releases of this key"},
		Stays:   []string{"the releases that hosts have installed"},
		Undo:    "Run roost release key trust, which needs the site's root key.",
	}, nil
}

func useEffect(p *page) (*effect, error) {
	releases, err := list[api.Release](p, "/v1/releases")
	if err != nil {
		return nil, err
	}
	for _, r := range releases {
		if r.Digest == images.Digest(p.request.PathValue("digest")) {
			p.request.SetPathValue("release", r.Name+":"+string(r.Version))
			return &effect{
				Effects: []string{"machines that are approved from now on get " + version(&r)},
				Stays:   []string{"the releases of existing hosts"}, Undo: "Choose another release at any time.",
			}, nil
		}
	}
	return nil, api.NotFound.Errorf("cannot find this release; the Updates page lists all")
}

func pruneEffect(p *page) (*effect, error) {
	var plan api.Prune
	if err := p.post("/v1/releases/prune", api.Prune{DryRun: true}, &plan); err != nil {
		return nil, err
	}
	e := &effect{Stays: []string{
		"releases that a host runs, can fall back to or is being updated to",
		"the newest " + plural(plan.Keep, "release") + " of each name, and those pushed in the last 24 hours",
	}}
	for _, r := range plan.Removed {
		e.Lost = append(e.Lost, "the release "+version(&r))
		e.Undo = "Push them again with roost release push."
	}
	if len(e.Lost) == 0 {
		e.Blockers = []string{"no release can be deleted"}
	}
	return e, nil
}
