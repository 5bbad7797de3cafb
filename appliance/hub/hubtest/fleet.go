// Package hubtest creates fleets of simulated sites, thousands in one process.
//
// Each site runs the real package fleet with its own root and link. Its store, hosts, depot, registry, applications
// and configuration are simulated.
package hubtest

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/directory"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

// Fleet holds the keys of a fleet whose charter has the admin ann.
type Fleet struct {
	Key, Admin, HubKey *ecdsa.PrivateKey
	Charter            *charter.Fleet
	Timing             fleet.Timing // timing of new sites
}

// New creates a fleet, and the directory of its hub.
func New(dir string, urls ...string) (*Fleet, error) {
	key, err1 := certificate.NewKey()
	admin, err2 := certificate.NewKey()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	f := &Fleet{Key: key, Admin: admin}
	return f, f.NewHub(dir, urls...)
}

// NewHub signs a charter with a new hub key, and creates that hub's directory.
func (f *Fleet) NewHub(dir string, urls ...string) (err error) {
	f.HubKey, err = certificate.NewKey()
	if err != nil {
		return err
	}
	next := &api.Charter{
		Name: "test", URLs: urls, HubKey: trust.ShowKey(&f.HubKey.PublicKey),
		Admins: []api.Person{{Name: "ann", Key: trust.ShowKey(&f.Admin.PublicKey), Role: "admin"}},
	}
	serial := time.Now().UnixNano()
	next.Fleet = trust.ShowKey(&f.Key.PublicKey)
	next.Version = api.DocumentVersion{Charter: serial, Serial: serial}
	signed, err := charter.Sign(next, f.Key)
	if err == nil {
		f.Charter, err = charter.Open(next.Fleet, api.FleetDocuments{Charter: signed})
	}
	if err != nil {
		return err
	}
	return directory.Create(dir, directory.Identity{Key: f.HubKey, Charter: signed})
}

// Connect connects to the hub as the person with a key.
func (f *Fleet) Connect(ctx context.Context, key *ecdsa.PrivateKey) (*hubclient.Client, error) {
	login := &hubclient.Login{Fleet: f.Charter.Charter.Fleet, Documents: f.Charter.Documents}
	c, _, err := hubclient.Connect(ctx, login, key, link.Route{})
	return c, err
}

// NewSite returns a site with one controller that runs a release. It is a member with all permissions, but is neither
// running nor known to the hub.
func (f *Fleet) NewSite(ctx context.Context, name, group string, running api.ReleaseRef) (*Site, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	s := &Site{Name: name, state: State{Running: running, Configs: []spec.SiteConfig{{Schema: 1, Revision: 1}}}}
	s.Authority, err = trust.NewRoot(name, key, time.Now())
	if err != nil {
		return nil, err
	}
	s.ID = images.DigestOf(s.Authority.Root().Raw).Hex()
	s.Admission, err = charter.Sign(&api.Admission{
		DocumentHeader: f.Charter.Header(api.DocumentVersion{}, time.Now()), Site: s.ID, Name: name, Group: group,
		Root: s.Authority.RootPEM(),
	}, f.Admin)
	if err != nil {
		return nil, err
	}
	s.init(f.Timing)
	_, err = s.Manager.Join(ctx, fleet.Actor{}, &api.FleetMembership{
		Fleet: f.Charter.Charter.Fleet, Allow: api.HubPermissions(),
		Documents: api.FleetDocuments{Charter: f.Charter.Documents.Charter, Admission: s.Admission},
	})
	return s, err
}
