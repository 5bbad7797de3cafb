package command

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
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// ledgerEntry is this computer's record of a site. A stolen or restored hub could otherwise present the admission from
// before the site's one-time key was spent.
type ledgerEntry struct {
	Admission *api.SignedDocument `json:"admission"`         // the last one that this computer has signed
	RootKey   string              `json:"rootKey,omitempty"` // PEM; only until the site is installed
}

func ledgerDir() (string, error) {
	key, err := client.KeyPath()
	return filepath.Join(filepath.Dir(key), "hub", "sites"), err
}

// readLedger reads a file of the ledger, unless it is missing.
func readLedger(name string, into *ledgerEntry) error {
	dir, err := ledgerDir()
	if err == nil {
		err = readJSON(filepath.Join(dir, name+".json"), into)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// lastSigned returns the last admission with a name that this computer has signed for the fleet, or nil.
func lastSigned(hub *hubclient.Client, name string) (*api.Admission, error) {
	var entry ledgerEntry
	err := readLedger("name-"+name, &entry)
	if a := charter.Content[api.Admission](entry.Admission); err == nil && hub.Fleet.HadKey(a.Fleet) {
		return &a, nil
	}
	return nil, err
}

// admittedSite is a site of the fleet with its newest known admission.
type admittedSite struct {
	*api.Admission
	hub    *hubclient.Client
	listed api.FleetSite // the hub's record, which is not trusted
	entry  ledgerEntry
}

// checkCharterAdmin returns an error unless the user can sign admissions.
func checkCharterAdmin(hub *hubclient.Client) error {
	if !isAdmin(hub.Fleet.Charter, trust.ShowKey(&hub.Key.PublicKey)) {
		return errors.New("cannot do this: it needs an admin of the fleet's charter; roost hub charter lists them")
	}
	return nil
}

// findAdmitted returns a site whose admission the user is about to change.
func findAdmitted(ctx context.Context, hub *hubclient.Client, name string) (*admittedSite, error) {
	if err := checkCharterAdmin(hub); err != nil {
		return nil, err
	}
	listed, err := hubclient.Get[api.FleetSite](ctx, hub, sitePath(name))
	if err != nil {
		return nil, err
	}
	return openAdmitted(hub, listed, name)
}

func openAdmitted(hub *hubclient.Client, listed api.FleetSite, name string) (s *admittedSite, err error) {
	s = &admittedSite{hub: hub, listed: listed}
	if s.Admission, err = hub.Admission(&listed, name); err != nil {
		return nil, err
	}
	last, err := lastSigned(hub, name)
	if err = errors.Join(err, readLedger(s.Site, &s.entry)); err != nil {
		return nil, err
	}
	if last != nil && last.Site != s.Site && last.Version.Compare(s.Version) > 0 {
		return nil, fmt.Errorf("cannot trust the hub's record of site %s: it is that of an earlier site of this name; "+
			"remove it with roost fleet remove", name)
	}
	own := charter.Content[api.Admission](s.entry.Admission)
	if own.Version.Compare(s.Version) > 0 && hub.Fleet.HadKey(own.Fleet) {
		s.Admission = &own
	} else if s.entry.Admission = listed.Documents.Admission; own.Site != "" && own.Plan == nil {
		s.Plan = nil // another admin may have been made to sign an old admission again
	}
	return s, nil
}

// reload reads the site again, and reports whether another command has changed its admission. A save would undo that.
func (s *admittedSite) reload(ctx context.Context) (changed bool, err error) {
	next, err := findAdmitted(ctx, s.hub, s.Name)
	if err != nil {
		return false, err
	}
	if next.Site != s.Site || (next.Plan == nil) != (s.Plan == nil) {
		return true, fmt.Errorf("cannot continue with site %s: another command has installed or removed it", s.Name)
	}
	changed, *s = next.Version != s.Version, *next
	return changed, nil
}

// save signs the changed admission, records it, and then sends it to the hub.
func (s *admittedSite) save(ctx context.Context) (err error) {
	if s.entry.Admission, err = s.hub.SignAdmission(*s.Admission, s.Version); err != nil {
		return err
	}
	if *s.Admission = charter.Content[api.Admission](s.entry.Admission); s.Plan == nil {
		s.entry.RootKey = ""
	}
	dir, err := ledgerDir()
	if err == nil {
		err = errors.Join(writeJSON(dir, s.Site+".json", s.entry),
			writeJSON(dir, "name-"+s.Name+".json", ledgerEntry{Admission: s.entry.Admission}))
	}
	if err != nil {
		return fmt.Errorf("cannot record site %s: %w", s.Name, err)
	}
	return s.hub.SendAdmission(ctx, s.entry.Admission)
}

// documents returns the fleet's documents with the site's admission.
func (s *admittedSite) documents() api.FleetDocuments {
	d := s.hub.Fleet.Documents
	if d.Admission = s.entry.Admission; s.hub.Fleet.People.Fleet == "" { // its signer is no longer an admin
		d.People = nil
	}
	return d
}

// membership returns the membership for the grant of the site's controller.
func (s *admittedSite) membership() *api.FleetMembership {
	return &api.FleetMembership{Fleet: s.hub.Fleet.Charter.Fleet, Allow: api.HubPermissions(), Documents: s.documents()}
}

// connect returns a client that reaches the site through the hub.
func (s *admittedSite) connect(ctx context.Context) (*client.Client, error) {
	listed, err := hubclient.Get[api.FleetSite](ctx, s.hub, sitePath(s.Name))
	if err != nil {
		return nil, err
	}
	if listed.State != api.SiteConnected { // the hub would audit each refused call
		return nil, errors.New("it has not connected to the hub")
	}
	own, err := s.hub.Site(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	own.Root, own.Retired = s.Root, append(own.Retired, s.Retired...)
	return own.Client()
}

// openRoot returns the site's root, with the key from a file, from the admission, or else from the ledger.
func (s *admittedSite) openRoot(
	c *cobra.Command, rootKey, recoveryKey string,
) (root *trust.Authority, key *ecdsa.PrivateKey, err error) {
	switch {
	case rootKey != "":
		key, _, err = readRootKey(c, rootKey)
	case recoveryKey != "":
		if key, err = readFleetKey(recoveryKey); err == nil {
			key, err = charter.RootKey(s.Admission, key)
		}
	case s.entry.RootKey != "":
		key, err = trust.ParseKey([]byte(s.entry.RootKey))
	default:
		err = fmt.Errorf("cannot find the root key of site %s on this computer; add --recovery-key", s.Name)
	}
	if err != nil {
		return nil, nil, err
	}
	if root, err = trust.OpenAuthority([]byte(s.Root), key); err != nil {
		return nil, nil, fmt.Errorf("cannot use the root key: it is not that of site %s", s.Name)
	}
	return root, key, nil
}
