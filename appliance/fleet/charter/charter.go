// Package charter signs and verifies the documents of a fleet. It does no I/O.
//
// The fleet key, which stays offline, signs the charter. The charter's admins sign the list of people and the
// admissions of sites. Operators sign orders. The hub signs nothing, so a site, a user and the hub all run the same
// checks against the same pinned key.
//
// Promises: a document is accepted only for its own kind and fleet, only from a signer with the right to sign it, and
// never below a version that was accepted before. No document expires: the hub and each site apply the end date of a
// person by their own clocks. A list of people does not undo a removal or a change that was accepted before, unless its
// signer has named that person again.
//
// # Replacing the fleet key
//
// A succession is the statement of a fleet key that another key may replace it. A charter has the chain of all
// successions, and is valid for a reader whose pinned key is anywhere in that chain. The reader then pins the last key,
// and never returns. A spare key is a succession that was signed in advance, so it works after the fleet key is lost,
// and for a reader that has missed the charter which named it.
//
//   - A stolen hub cannot sign a succession. It can withhold one, and so keep the old key valid at a site. It can
//     also deny having done so; only the site's own membership shows which key it pins.
//   - A replaced key, or a spare key of it, is worthless against a reader that has seen the replacement: a chain from
//     it does not contain the pinned key. Against any other reader it is as good as before, and the first charter to
//     arrive wins. No rule can prevent that, because one charter is enough to move a site to another hub.
//   - A replayed charter is refused by its version, which keeps growing across keys. A replayed succession is useless
//     without the private key that it names. No key may appear twice, because its old successions would count again.
//   - Other documents name the fleet key of their time, and remain valid: they depend on the admins, not on that key.
//   - Release 0.3 refuses a charter with another key. It keeps its link and takes releases, and follows once it is
//     updated. It accepts a charter that only names a spare key. After a rollback it opens what this release has
//     stored, because the stored key has signed the stored charter.
//
// Rejected: a constant ID of the fleet, which would cut a site off after a rollback to 0.3; a list of keys in the
// charter, which a site that was off for a while could not verify.
package charter

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/trust"
)

// Fleet is the verified charter and list of people of a fleet. It is immutable.
type Fleet struct {
	Charter api.Charter
	People  api.People // its list is empty if its signer is no longer an admin
	// Documents has the signed charter and list of people.
	Documents api.FleetDocuments
	// Changes has the changes of all lists that were accepted. Store it with Documents, for [Fleet.Remember].
	Changes api.KeyChanges
	// Outdated has the entries of the signed list that predate one of Changes. They are omitted from People.
	Outdated []api.Person

	Spare string // public spare key; empty if there is none

	hubKey *ecdsa.PublicKey
	keys   []string // all fleet keys, oldest first
}

// Open verifies a charter against a pinned fleet key, which it may replace. A list of people in d must come from
// trusted storage: if the charter no longer has its signer, it grants nothing, but its version remains the lower limit
// for the next one.
func Open(fleetKey string, d api.FleetDocuments) (*Fleet, error) {
	f := &Fleet{Documents: api.FleetDocuments{Charter: d.Charter, People: d.People}}
	if err := read(d.Charter, &f.Charter); err != nil {
		return nil, err
	}
	var err error
	f.keys, f.Spare, err = keysOf(&f.Charter)
	if err != nil {
		return nil, refusal(&f.Charter, err)
	}
	if d.Charter.Key != f.Charter.Fleet || !f.HadKey(fleetKey) {
		return nil, refusal(&f.Charter, errors.New("it is not signed by this fleet's key"))
	}
	f.hubKey, err = validateCharter(&f.Charter)
	if err != nil {
		return nil, refusal(&f.Charter, err)
	}
	if people, err := f.people(d.People); err == nil {
		f.People = *people
	}
	f.People.Version = d.People.Version()
	f.Changes = f.People.Changes
	return f, nil
}

// With returns the fleet with the charter and the list of people in d. Either may be absent or the present one.
func (f *Fleet) With(d api.FleetDocuments) (next *Fleet, err error) {
	next = f
	if d.Charter != nil && !Same(d.Charter, f.Documents.Charter) {
		next, err = Open(f.Charter.Fleet, api.FleetDocuments{Charter: d.Charter, People: f.Documents.People})
		if err != nil {
			return nil, err
		}
		if err := newer(&next.Charter, next.Charter.Version, f.Charter.Version); err != nil {
			return nil, err
		}
		next = next.Remember(f.Changes)
	}
	if d.People == nil || Same(d.People, f.Documents.People) {
		return next, nil
	}
	people, err := next.people(d.People)
	if err == nil {
		err = newer(people, people.Version, f.People.Version)
	}
	if err != nil {
		return nil, err
	}
	changed := *next
	changed.People = *people
	changed.Documents.People = d.People
	changed.Outdated = nil
	return changed.Remember(people.Changes), nil
}

// Same reports whether two documents have the same content.
func Same(a, b *api.SignedDocument) bool {
	return a != nil && b != nil && a.Key == b.Key && slices.Equal(a.Document, b.Document)
}

// Link returns the configuration of a link to the fleet's hub.
func (f *Fleet) Link(route link.Route, own *tls.Certificate) link.Config {
	return link.Config{Route: route, URLs: f.Charter.URLs, Key: f.hubKey, Certificate: own}
}

// Everyone returns the charter's admins, followed by the other people.
func (f *Fleet) Everyone() []api.Person {
	out := slices.Clone(f.Charter.Admins)
	for _, p := range f.People.People {
		if !slices.ContainsFunc(f.Charter.Admins, func(a api.Person) bool {
			return a.Key == p.Key ||
				a.Name == p.Name
		}) {
			out = append(out, p)
		}
	}
	return out
}

// Person returns the person with a key, or nil.
func (f *Fleet) Person(key string) *api.Person {
	for _, p := range f.Everyone() {
		if p.Key == key {
			return &p
		}
	}
	return nil
}

// Header returns the header of a document that follows one with the given version. Its serial is the time, unless
// that is too low, so that versions are not reused after the hub was restored from a backup.
func (f *Fleet) Header(after api.DocumentVersion, now time.Time) api.DocumentHeader {
	serial := now.Unix()
	if after.Charter == f.Charter.Version.Charter {
		serial = max(serial, after.Serial+1)
	}
	return api.DocumentHeader{
		Fleet: f.Charter.Fleet, Version: api.DocumentVersion{Charter: f.Charter.Version.Charter, Serial: serial},
	}
}

// Admission verifies an admission whose version is above after.
func (f *Fleet) Admission(d *api.SignedDocument, after api.DocumentVersion) (*api.Admission, error) {
	a := &api.Admission{}
	if err := f.readFromAdmin(d, a, &a.DocumentHeader); err != nil {
		return nil, err
	}
	if err := validateAdmission(a); err != nil {
		return nil, refusal(a, err)
	}
	return a, newer(a, a.Version, after)
}

// Order verifies an order for a site whose version is above after, and returns it with its signer.
func (f *Fleet) Order(
	d *api.SignedDocument, site *api.Admission, after api.DocumentVersion,
) (*api.SiteOrder, *api.Person, error) {
	o := &api.SiteOrder{}
	if err := f.read(d, o, &o.DocumentHeader); err != nil {
		return nil, nil, err
	}
	signer := f.Person(d.Key)
	switch {
	case signer == nil || api.RoleRank(signer.Role) < api.RoleRank("operator") || !signer.Covers(site.Group):
		return nil, nil, refusal(o, fmt.Errorf("its signer is not an operator of group %s", site.Group))
	case !signer.Until.IsZero(): // the order would remain valid
		return nil, nil, refusal(o, errors.New("the access of its signer has an end date; ask another operator"))
	case o.Site != site.Site:
		return nil, nil, refusal(o, errors.New("it is for another site"))
	case o.Name != site.Name || o.Group != site.Group:
		return nil, nil, refusal(o, errors.New("it was made for another name or group of the site"))
	case len(o.Config)+len(o.Sealed) > api.MaxOrderBytes:
		return nil, nil, refusal(o, fmt.Errorf("it is larger than %d bytes", api.MaxOrderBytes))
	}
	return o, signer, newer(o, o.Version, after)
}

// people verifies a list of people. The result has those with limits among the others.
func (f *Fleet) people(d *api.SignedDocument) (*api.People, error) {
	p := &api.People{}
	if err := f.readFromAdmin(d, p, &p.DocumentHeader); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.People, isLimited) {
		return nil, refusal(p, errors.New("it lists a person with limits where release 0.4 would ignore them"))
	}
	p.People = append(p.People, p.Limited...)
	p.Limited = nil
	return p, refusal(p, errors.Join(validatePeople(p.People), validateChanges(p)))
}

func (f *Fleet) readFromAdmin(d *api.SignedDocument, into any, header *api.DocumentHeader) error {
	if err := f.read(d, into, header); err != nil {
		return err
	}
	if !slices.ContainsFunc(f.Charter.Admins, func(a api.Person) bool { return a.Key == d.Key }) {
		return refusal(into, errors.New("its signer is not an admin in the fleet's charter"))
	}
	return nil
}

// read is the function read, for a document that must belong to this fleet. header is that of into.
func (f *Fleet) read(d *api.SignedDocument, into any, header *api.DocumentHeader) error {
	if err := read(d, into); err != nil {
		return err
	}
	switch {
	case !f.HadKey(header.Fleet):
		return refusal(into, errors.New("it belongs to another fleet"))
	case header.Version.Charter > f.Charter.Version.Charter:
		return refusal(into, errors.New("it was signed under a newer charter than the present one"))
	}
	return nil
}

// read checks that the key in a document has signed it as the kind of into, and decodes it.
func read(d *api.SignedDocument, into any) error {
	if d == nil {
		return refusal(into, errors.New("it is missing"))
	}
	key, err := trust.ReadKey(d.Key)
	if err != nil || !ecdsa.VerifyASN1(key, trust.Statement(kindOf(into), d.Document), d.Signature) {
		return refusal(into, errors.New("its signature is missing or wrong"))
	}
	return refusal(into, json.Unmarshal(d.Document, into))
}

// Sign signs a pointer to a charter, a succession, a list of people, an admission or an order.
func Sign(document any, key *ecdsa.PrivateKey) (*api.SignedDocument, error) {
	text, err := json.Marshal(document)
	if err != nil {
		return nil, fmt.Errorf("cannot sign %s: %w", kindOf(document), err)
	}
	signature, err := ecdsa.SignASN1(rand.Reader, key, trust.Statement(kindOf(document), text))
	return &api.SignedDocument{Document: text, Key: trust.ShowKey(&key.PublicKey), Signature: signature}, err
}

// Content decodes a document without verifying it. It is for documents that were verified before they were stored.
func Content[T any](d *api.SignedDocument) (out T) {
	if d != nil {
		_ = json.Unmarshal(d.Document, &out) // the zero value grants nothing
	}
	return out
}

// kindOf returns the name under which a document is signed. It must never change.
func kindOf(document any) string {
	switch document.(type) {
	case *api.Charter:
		return "charter"
	case *api.Succession:
		return "succession"
	case *api.People:
		return "list of people"
	case *api.Admission:
		return "admission"
	case *api.SiteOrder:
		return "order"
	}
	panic(fmt.Sprintf("%T is not a document of a fleet", document))
}

func refusal(document any, err error) error {
	if err == nil {
		return nil
	}
	return api.Invalid.Errorf("cannot accept %s: %v", kindOf(document), err)
}

func newer(document any, version, present api.DocumentVersion) error {
	if version.Compare(present) > 0 {
		return nil
	}
	return api.Conflict.Errorf("cannot accept %s: it is not newer than the present one", kindOf(document))
}

// CheckURL validates the base URL of a hub.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || text != "https://"+u.Host {
		return fmt.Errorf("cannot use %.100q as the hub's URL: want https://HOST or https://HOST:PORT", text)
	}
	return nil
}
