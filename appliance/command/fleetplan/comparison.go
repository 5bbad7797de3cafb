package fleetplan

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"unique"

	"roost/appliance/api"
	"roost/appliance/command/display"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/tree"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec/patch"
	"roost/appliance/trust"
)

// line is a line of a plan. Thousands of sites may have the same long one, so each is stored once.
type line = unique.Handle[string]

func linesOf(texts ...string) (lines []line) {
	for _, text := range texts {
		lines = append(lines, unique.Make(text))
	}
	return lines
}

// comparison is the difference between an order and the files of its site.
type comparison struct {
	changes  []line
	warnings []line
	err      error // prevents a new order

	applications applicationChanges
}

// target is what the files make of a site's configuration.
type target struct {
	size int   // bytes of its order's configuration, with an entire sealed copy
	err  error // result of the validation
}

// site is a selected site. It holds no configuration, because its files and its orders may be large.
type site struct {
	api.FleetSite
	target
	admission *api.Admission
	recipient charter.Recipient
	tooOld    bool                // it cannot unseal the credentials in a URL of its files
	tag       []byte              // tag of the passwords in its files
	version   api.DocumentVersion // version of its last order
	sealer    string              // another person whose passwords are all that may differ from the last order

	release04       bool // it or its hub runs release 0.4
	hasApplications bool // its files name a package

	last     comparison
	previous *comparison // comparison after an abort of its campaign; nil if it has begun
}

// comparer compares sites with a directory. It does the work once for all sites with the same files and order.
type comparer struct {
	hub      *hubclient.Client
	files    tree.Tree
	targets  map[string]target // targets by [tree.Tree.Sources]
	compared map[comparisonKey]comparison

	now     bool                    // see [api.SiteOrder]
	version func(ref string) string // describes a package
}

type comparisonKey struct {
	sources   string
	config    [sha256.Size]byte // digest of the order's configuration
	sealed    bool
	release04 bool
}

func newComparer(hub *hubclient.Client, files tree.Tree) *comparer {
	return &comparer{hub: hub, files: files, targets: map[string]target{}, compared: map[comparisonKey]comparison{}}
}

// site verifies the documents of a site, and compares its orders with its files.
func (c *comparer) site(listed *hubclient.SiteOrders) (s *site, err error) {
	s = &site{FleetSite: listed.Site}
	s.admission, err = c.hub.Admission(&s.FleetSite, s.Name) // otherwise the hub could choose the files
	if err != nil {
		return nil, err
	}
	if s.admission.Plan != nil { // it gets no order, and its admission has a configuration
		s.admission.Plan.Config = nil
		s.Documents.Admission = nil
	}
	s.release04 = listed.SealingKey != nil && !listed.SealedURLs
	want := s.patch(c.files)
	s.hasApplications = namesPackage(want)
	_, passwords := charter.Redact(want)
	s.tag, err = charter.PasswordTag(c.hub.Key, s.admission.Site, passwords)
	if err != nil {
		return nil, err
	}
	s.recipient = charter.Recipient{
		Key: listed.SealingKey, Admission: s.admission, Retired: s.Retired, ShortForm: listed.SealedURLs,
	}
	s.tooOld = charter.HasSecretURL(want) && s.release04
	s.target = c.target(s, want)
	last, signer := c.verify(s, listed.Order)
	s.version = last.Version
	s.last = c.compare(s, want, last)
	if len(s.last.changes) == 0 && s.tag != nil && last.PasswordTag != nil &&
		listed.Order.Key != trust.ShowKey(&c.hub.Key.PublicKey) {
		s.sealer = signer.Name
	}
	s.last = s.last.withPasswords(last, s.tag)
	if listed.Pending {
		previous, _ := c.verify(s, listed.Previous)
		s.previous = new(c.compare(s, want, previous).withPasswords(previous, s.tag))
	}
	if listed.Pending && c.now && !last.Now && s.hasApplications { // the campaign must be replaced
		s.last.changes = slices.Concat(s.last.changes, linesOf("no longer waits for the update window"))
	}
	return s, nil
}

// patch returns the patch of the site's order. Release 0.4 would refuse one that only removes applications.
func (s *site) patch(files tree.Tree) patch.Object {
	want := files.For(s.admission.Group, s.Name)
	if s.release04 && !namesPackage(want) {
		delete(want, applicationsField)
	}
	return want
}

// verify returns an order and its signer. It takes a missing or forged order for an empty one, because a forged one
// could hide changes, or choose the next serial.
func (c *comparer) verify(s *site, signed *api.SignedDocument) (*api.SiteOrder, *api.Person) {
	order, signer, err := c.hub.Fleet.Order(signed, s.admission, api.DocumentVersion{})
	if err != nil {
		return &api.SiteOrder{}, nil
	}
	return order, signer
}

func (c *comparer) target(s *site, want patch.Object) target {
	sources := c.files.Sources(s.admission.Group, s.Name)
	t, known := c.targets[sources]
	if known {
		return t
	}
	public, passwords := charter.Redact(want)
	readable, _ := json.Marshal(public) // it was decoded from JSON
	t = target{size: len(readable), err: tree.Validate(want)}
	if len(passwords) > 0 {
		sealed, _ := json.Marshal(want)
		t.size += len(sealed)
	}
	c.targets[sources] = t
	return t
}

// compare compares an order with the files of a site, without the passwords.
func (c *comparer) compare(s *site, want patch.Object, order *api.SiteOrder) comparison {
	key := comparisonKey{
		c.files.Sources(s.admission.Group, s.Name), sha256.Sum256(order.Config), len(order.Sealed) > 0, s.release04,
	}
	if known, found := c.compared[key]; found {
		return known
	}
	before, _ := patch.Parse(charter.Readable(order)) // empty without an order
	before, _ = charter.Redact(before)                // release 0.4 has left the credentials in URLs readable
	public, _ := charter.Redact(want)
	warnings, err := c.files.CheckBareKeys(s.admission.Group, s.Name, before)
	applications, changes := compareApplications(before, public, tree.Changes(before, public), c.version)
	c.compared[key] = comparison{
		changes: linesOf(changes...), warnings: linesOf(display.Lines(warnings, display.Warning)...),
		err: cmp.Or(err, checkRemoval(want)), applications: applications,
	}
	return c.compared[key]
}

// withPasswords adds how the passwords with a tag differ from those of an order.
func (c comparison) withPasswords(order *api.SiteOrder, tag []byte) comparison {
	c.changes = slices.Concat(c.changes, linesOf(passwordChanges(order, tag)...))
	return c
}

// check returns an error if a site cannot get an order for its files.
func (t target) check(skipValidation bool) error {
	if t.err != nil && !skipValidation {
		return t.err
	}
	if t.size > api.MaxOrderBytes {
		return fmt.Errorf("its order is larger than %d bytes; with passwords, its files count twice", api.MaxOrderBytes)
	}
	return nil
}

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
