// Package ledger is this computer's record of what it has signed for sites: their admissions to a fleet, and the grants
// of their first controllers.
//
// Promises: an admission is recorded before the hub gets it; a hub cannot bring back one that is older than the record.
package ledger

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/jsonfile"
	"roost/appliance/command/rootkey"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// Entry is this computer's record of a site. A stolen or restored hub could otherwise present the admission from
// before the site's one-time key was spent.
type Entry struct {
	Admission *api.SignedDocument `json:"admission"`         // the last one that this computer has signed
	RootKey   string              `json:"rootKey,omitempty"` // PEM; only until the site is installed
}

// Dir returns the directory of the ledger.
func Dir() (string, error) {
	key, err := client.KeyPath()
	return filepath.Join(filepath.Dir(key), "hub", "sites"), err
}

// readEntry reads a file of the ledger, unless it is missing.
func readEntry(name string, into *Entry) error {
	dir, err := Dir()
	if err == nil {
		err = jsonfile.Read(filepath.Join(dir, name+".json"), into)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// LastSigned returns the last admission with a name that this computer has signed for the fleet, or nil.
func LastSigned(hub *hubclient.Client, name string) (*api.Admission, error) {
	var entry Entry
	err := readEntry("name-"+name, &entry)
	if a := charter.Content[api.Admission](entry.Admission); err == nil && hub.Fleet.HadKey(a.Fleet) {
		return &a, nil
	}
	return nil, err
}

// Site is a site of the fleet with its newest known admission.
type Site struct {
	*api.Admission
	Hub    *hubclient.Client
	Listed api.FleetSite // the hub's record, which is not trusted
	Entry  Entry
}

// CheckCharterAdmin returns an error unless the user can sign admissions.
func CheckCharterAdmin(hub *hubclient.Client) error {
	if !charter.IsAdmin(hub.Fleet.Charter, trust.ShowKey(&hub.Key.PublicKey)) {
		return errors.New("cannot do this: it needs an admin of the fleet's charter; roost hub charter lists them")
	}
	return nil
}

// Find returns a site whose admission the user is about to change.
func Find(ctx context.Context, hub *hubclient.Client, name string) (*Site, error) {
	if err := CheckCharterAdmin(hub); err != nil {
		return nil, err
	}
	listed, err := hubclient.Get[api.FleetSite](ctx, hub, hubclient.SitePath(name))
	if err != nil {
		return nil, err
	}
	return Open(hub, listed, name)
}

// Open verifies the hub's record of a site, and prefers the ledger's admission if that is newer.
func Open(hub *hubclient.Client, listed api.FleetSite, name string) (s *Site, err error) {
	s = &Site{Hub: hub, Listed: listed}
	s.Admission, err = hub.Admission(&listed, name)
	if err != nil {
		return nil, err
	}
	last, err := LastSigned(hub, name)
	if err = errors.Join(err, readEntry(s.Site, &s.Entry)); err != nil {
		return nil, err
	}
	// Admissions of two sites have equal versions if they were signed in the same second.
	if last != nil && last.Site != s.Site && last.Version.Compare(s.Version) >= 0 {
		return nil, fmt.Errorf("cannot trust the hub's record of site %s: it is that of an earlier site of this name; "+
			"remove it with roost fleet remove", name)
	}
	own := charter.Content[api.Admission](s.Entry.Admission)
	if own.Version.Compare(s.Version) > 0 && hub.Fleet.HadKey(own.Fleet) {
		s.Admission = &own
	} else {
		s.Entry.Admission = listed.Documents.Admission
		if own.Site != "" && own.Plan == nil {
			s.Plan = nil // another admin may have been made to sign an old admission again
		}
	}
	return s, nil
}

// Reload reads the site again, and reports whether another command has changed its admission. A save would undo that.
func (s *Site) Reload(ctx context.Context) (changed bool, err error) {
	next, err := Find(ctx, s.Hub, s.Name)
	if err != nil {
		return false, err
	}
	if next.Site != s.Site || (next.Plan == nil) != (s.Plan == nil) {
		return true, fmt.Errorf("cannot continue with site %s: another command has installed or removed it", s.Name)
	}
	changed = next.Version != s.Version
	*s = *next
	return changed, nil
}

// Save is [Writer.Save] for a single site.
func (s *Site) Save(ctx context.Context) error { return NewWriter().Save(ctx, s) }

// Documents returns the fleet's documents with the site's admission.
func (s *Site) Documents() api.FleetDocuments {
	d := s.Hub.Fleet.Documents
	d.Admission = s.Entry.Admission
	if s.Hub.Fleet.People.Fleet == "" { // its signer is no longer an admin
		d.People = nil
	}
	return d
}

// Membership returns the membership for the grant of the site's controller.
func (s *Site) Membership() *api.FleetMembership {
	return &api.FleetMembership{Fleet: s.Hub.Fleet.Charter.Fleet, Allow: api.HubPermissions(), Documents: s.Documents()}
}

// Connect returns a client that reaches the site through the hub.
func (s *Site) Connect(ctx context.Context) (*client.Client, error) {
	listed, err := hubclient.Get[api.FleetSite](ctx, s.Hub, hubclient.SitePath(s.Name))
	if err != nil {
		return nil, err
	}
	if listed.State != api.SiteConnected { // the hub would audit each refused call
		return nil, errors.New("it has not connected to the hub")
	}
	own, err := s.Hub.Site(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	own.Root = s.Root
	own.Retired = append(own.Retired, s.Retired...)
	return own.Client()
}

// OpenRoot returns the site's root, with the key from a file, from the admission, or else from the ledger.
func (s *Site) OpenRoot(
	c *cobra.Command, rootKey, recoveryKey string,
) (root *trust.Authority, key *ecdsa.PrivateKey, err error) {
	switch {
	case rootKey != "":
		key, _, err = rootkey.Read(c, rootKey)
	case recoveryKey != "":
		key, err = rootkey.ReadFleetKey(recoveryKey)
		if err == nil {
			key, err = charter.RootKey(s.Admission, key)
		}
	case s.Entry.RootKey != "":
		key, err = trust.ParseKey([]byte(s.Entry.RootKey))
	default:
		err = fmt.Errorf("cannot find the root key of site %s on this computer; add --recovery-key", s.Name)
	}
	if err != nil {
		return nil, nil, err
	}
	root, err = trust.OpenAuthority([]byte(s.Root), key)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot use the root key: it is not that of site %s", s.Name)
	}
	return root, key, nil
}
