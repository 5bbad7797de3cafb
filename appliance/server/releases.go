package server

import (
	"net/http"
	"sort"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

func (s *Server) releaseRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/releases", reader, "listTheReleasesInTheSite'sDepot", s.releases),
		on(http.MethodGet, "/v1/releases/{digest}/packages", reader, "listPackagesOfRelease", s.packages),
		on(http.MethodPost, "/v1/releases/prune", operator, "pruneReleases", submit(s.config.Software.Prune)).
			audited("prune releases").optionalBody().withDryRun(),
		on(http.MethodGet, "/v1/release-keys", reader, "listReleaseKeys", s.releaseKeys).watched("signing-key"),
		on(http.MethodPost, "/v1/release-keys", admin, "trustReleaseKey", submit(s.config.Software.TrustKey)).
			audited("trust release key"),
		on(http.MethodPost, "/v1/release-keys/{signer}/revoke", admin, "revokeReleaseKey",
			change("signer", s.config.Software.RevokeKey)).audited("revoke release key").optionalBody(),
	}
}

func (s *Server) releases(c *call, _ *nothing) (*api.List[api.Release], error) {
	releases, err := s.config.Depot.Releases(c.ctx)
	if err != nil {
		return nil, err
	}
	out := &api.List[api.Release]{Items: releases}
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		out.Revision = tx.Revision()
		site := store.Sites().Get(tx, "site")
		for i := range out.Items {
			r := &out.Items[i]
			r.Current = site != nil && r.Digest == site.Current
			if recorded := store.Releases().Get(tx, string(r.Digest)); recorded != nil {
				r.Controllers = recorded.Controllers
			}
		}
		return nil
	})
	sort.SliceStable(out.Items, func(i, j int) bool { return out.Items[i].Version.Compare(out.Items[j].Version) > 0 })
	return out, err
}

func (s *Server) releaseKeys(c *call, _ *nothing) (*api.List[api.ReleaseKey], error) {
	return s.config.Software.ReleaseKeys(c.ctx)
}

func (s *Server) packages(c *call, _ *nothing) (*api.List[api.ReleasePackage], error) {
	digest, err := images.ParseDigest(c.path("digest"))
	if err != nil || s.config.Packages == nil {
		return nil, api.NotFound.Errorf("cannot find release %.80q: want a digest that roost release list shows",
			c.path("digest"))
	}
	packages, err := s.config.Packages(c.ctx, digest)
	return &api.List[api.ReleasePackage]{Items: packages}, err
}
