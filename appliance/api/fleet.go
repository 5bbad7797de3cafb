package api

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
	"roost/images"
)

// SignedDocument is a document of a fleet with its signature. It is stored and forwarded byte for byte.
type SignedDocument struct {
	Document  []byte `json:"document"`  // the document, JSON
	Key       string `json:"key"`       // public key of the signer, as printed by roost operator key
	Signature []byte `json:"signature"` // ASN.1 ECDSA over SHA-256 of the kind and the document
}

// DocumentVersion orders the documents of one kind. A new charter supersedes every serial that was signed before it.
type DocumentVersion struct {
	Charter int64 `json:"charter"` // serial of the charter under which the document was signed
	Serial  int64 `json:"serial"`  // increases with each document
}

// Compare returns -1, 0 or 1 if v is older than, equal to or newer than w.
func (v DocumentVersion) Compare(w DocumentVersion) int {
	return cmp.Or(cmp.Compare(v.Charter, w.Charter), cmp.Compare(v.Serial, w.Serial))
}

// DocumentHeader is the start of every document of a fleet.
type DocumentHeader struct {
	Fleet   string          `json:"fleet"`   // public fleet key
	Version DocumentVersion `json:"version"` // version of the document
}

// Charter names the hub and the admins of a fleet. The fleet key signs it.
type Charter struct {
	DocumentHeader
	Name   string   `json:"name"`   // name of the fleet
	URLs   []string `json:"urls"`   // base URLs of the hub, in the order in which sites try them
	HubKey string   `json:"hubKey"` // public key of the hub
	Admins []Person `json:"admins"` // people who sign the list of people and admissions

	// The replacements of the fleet key, oldest first. Each names the signer of the next, and the last the fleet key.
	Successions []SignedDocument `json:"successions,omitempty"`
	// A succession by the fleet key that has not been used yet. It names the spare key.
	Spare *SignedDocument `json:"spare,omitempty"`

	RecoveryKeys []string `json:"recoveryKeys,omitempty"` // public keys for which the sites' root keys are encrypted
}

// Succession lets a key replace the fleet key that signs it.
type Succession struct {
	Next string `json:"next"` // public key
}

// Person is a user of a fleet, identified by a public key.
type Person struct {
	Name string `json:"name"`          // unique name
	Key  string `json:"key,omitempty"` // public key, as printed by roost operator key
	// Role in the groups.
	Role   string   `json:"role" enum:"reader,operator,admin,vm-operator"`
	Groups []string `json:"groups,omitempty"` // groups of sites; the default is all

	VMs   []FleetVM `json:"vms,omitempty"`  // the only VMs that the role vm-operator may use; it has no groups
	Until time.Time `json:"until,omitzero"` // end of their access; an admin has none
}

// FleetVM is a VM of a site that a person with the role vm-operator may use.
type FleetVM struct {
	Site     string `json:"site"`     // site ID, which alone identifies the site
	SiteName string `json:"siteName"` // name of the site at the time of the grant
	GrantedVM
}

// Rights returns the person's role with its limits, and with the VMs of all sites.
func (p *Person) Rights() Rights {
	out := Rights{Role: p.Role, Until: p.Until}
	for _, vm := range p.VMs {
		out.VMs = append(out.VMs, vm.GrantedVM)
	}
	return out
}

// Reaches reports whether the person has their role or a VM at the site with an ID and a group.
func (p *Person) Reaches(site, group string) bool {
	return p.Covers(group) || slices.ContainsFunc(p.VMs, func(vm FleetVM) bool { return vm.Site == site })
}

// VMNames returns the person's VMs in the form SITE/VM.
func (p *Person) VMNames() (names []string) {
	for _, vm := range p.VMs {
		names = append(names, vm.SiteName+"/"+vm.Name)
	}
	return names
}

// RoleRank orders roles from 1 (reader) to 3 (admin). It returns 0 for vm-operator, and for an unknown one.
func RoleRank(role string) int {
	return slices.Index([]string{"reader", "operator", "admin"}, role) + 1
}

// Covers reports whether the person has their role in a group. An operator of single VMs has it in none.
func (p *Person) Covers(group string) bool {
	return p.Role != RoleVMOperator && (len(p.Groups) == 0 || slices.Contains(p.Groups, group))
}

// CoversAll is like Covers for several groups. The empty list means all groups.
func (p *Person) CoversAll(groups []string) bool {
	return p.Role != RoleVMOperator && len(p.Groups) == 0 ||
		len(groups) > 0 && !slices.ContainsFunc(groups, func(group string) bool { return !p.Covers(group) })
}

// People lists the users of a fleet besides the admins of its charter. One of those admins signs it.
type People struct {
	DocumentHeader
	Replaces DocumentVersion `json:"replaces"` // version that the signer edited
	People   []Person        `json:"people"`   // users
	// Users with single VMs or an end date. Release 0.4 ignores them here; in people, it would ignore their limits.
	Limited []Person `json:"limited,omitempty"`
	// The last change of each key, including the keys that were removed.
	Changes KeyChanges `json:"changes,omitempty"`
}

// KeyChanges maps public keys to the version of the list of people that last added, changed or removed them.
type KeyChanges map[string]DocumentVersion

// Admission binds the root certificate of a site to a name and a group. An admin of the charter signs it.
type Admission struct {
	DocumentHeader
	Site  string `json:"site"`  // site ID: SHA-256 of the root certificate
	Name  string `json:"name"`  // name of the site, unique in the fleet
	Group string `json:"group"` // group, which determines who has access
	Root  string `json:"root"`  // root certificate, PEM
	// Fingerprints of the site's retired controller CAs at the time of signing.
	Retired []images.Digest `json:"retired,omitempty"`

	Plan   *SitePlan   `json:"plan,omitempty"`   // how to install the site; absent once it is installed
	Escrow *SiteEscrow `json:"escrow,omitempty"` // absent unless the fleet keeps the site's root key
	// No person has verified that the installed machine is the intended one, so its orders may have no passwords.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// SiteOrder is the configuration that one site is to have. An operator of the site's group signs it.
type SiteOrder struct {
	DocumentHeader
	Site      string          `json:"site"`                // site ID
	Name      string          `json:"name"`                // name of the site, which has selected the files
	Group     string          `json:"group"`               // group of the site, likewise
	Config    json.RawMessage `json:"config"`              // merge patch (RFC 7386) of the site configuration
	Overwrite bool            `json:"overwrite,omitempty"` // apply it even if the site has drifted from its last order
	Now       bool            `json:"now,omitempty"`       // change applications outside the site's update window, too

	// The patch with its passwords, encrypted for the site's sealing key; absent if it has none. With it, config
	// has the field sealedPasswords, which is not a setting.
	Sealed []byte `json:"sealed,omitempty"`
	// HMAC of those passwords under the signer's private key.
	PasswordTag []byte `json:"passwordTag,omitempty"`
}

// SealingKey is the public key for which the passwords in a site's orders are encrypted.
type SealingKey struct {
	Key       string `json:"key"`       // the key, in the format of roost operator key
	Signature []byte `json:"signature"` // signature of a site CA
	Chain     string `json:"chain"`     // certificate of that CA, PEM
}

// SealingKeySignature is the kind of document under which a site signs its [SealingKey].
const SealingKeySignature = "sealing key"

// FleetDocuments is a set of signed documents.
type FleetDocuments struct {
	Charter   *SignedDocument `json:"charter,omitempty"`   // hub and admins of the fleet
	People    *SignedDocument `json:"people,omitempty"`    // other users of the fleet
	Admission *SignedDocument `json:"admission,omitempty"` // name and group of one site
	Order     *SignedDocument `json:"order,omitempty"`     // configuration of that site
}

// DocumentVersions has the versions of a set of documents.
type DocumentVersions struct {
	Charter   DocumentVersion `json:"charter,omitzero"`   // version of the charter
	People    DocumentVersion `json:"people,omitzero"`    // version of the list of people
	Admission DocumentVersion `json:"admission,omitzero"` // version of the admission
	Order     DocumentVersion `json:"order,omitzero"`     // version of the order
}

// Version returns the version that a document states, without verifying it. It is zero for nil.
func (d *SignedDocument) Version() DocumentVersion {
	var header DocumentHeader
	if d != nil && json.Unmarshal(d.Document, &header) != nil {
		return DocumentVersion{}
	}
	return header.Version
}

// Versions returns the versions that the documents state.
func (d FleetDocuments) Versions() DocumentVersions {
	return DocumentVersions{d.Charter.Version(), d.People.Version(), d.Admission.Version(), d.Order.Version()}
}

// NewerThan returns the documents whose own versions are above those of a peer.
func (d FleetDocuments) NewerThan(own, peer DocumentVersions) FleetDocuments {
	pick := func(document *SignedDocument, own, peer DocumentVersion) *SignedDocument {
		if own.Compare(peer) > 0 {
			return document
		}
		return nil
	}
	return FleetDocuments{
		pick(d.Charter, own.Charter, peer.Charter), pick(d.People, own.People, peer.People),
		pick(d.Admission, own.Admission, peer.Admission), pick(d.Order, own.Order, peer.Order),
	}
}

// Permissions that a site can give its hub.
const (
	AllowUpdate    = "update"    // start a newer signed release of the same recipe
	AllowConfigure = "configure" // deliver signed orders
	AllowPeople    = "people"    // deliver the signed list of people, who are then operators of the site
	AllowReach     = "reach"     // open calls
	AllowBackup    = "backup"    // store encrypted backups
)

// HubPermissions returns all permissions.
func HubPermissions() []string {
	return []string{AllowUpdate, AllowConfigure, AllowPeople, AllowReach, AllowBackup}
}

// FleetMembership connects a site to a fleet, and states what the hub may do. Reports are always sent.
type FleetMembership struct {
	Fleet     string         `json:"fleet"`     // public fleet key, which the site pins
	Documents FleetDocuments `json:"documents"` // the newest documents that the site has accepted
	// Permissions of the hub.
	Allow []string `json:"allow,omitempty" enum:"update,configure,people,reach,backup"`
	// Interval of heartbeats, from 10 to 600; the default is 60.
	HeartbeatSeconds int `json:"heartbeatSeconds,omitempty"`
	// Bandwidth limit for releases, packages and backups, such as 2Mbit; the default is none.
	Rate    spec.Rate `json:"rate,omitempty"`
	Offline bool      `json:"offline,omitempty"` // the site has no link; orders and reports travel as files
	// URLs of earlier charters, which the site tries until one of the present charter has worked; set by the site.
	FormerURLs []string `json:"formerURLs,omitempty"`

	Connected bool   `json:"connected,omitempty"` // the link is up; computed on read
	Problem   string `json:"problem,omitempty"`   // why the link is down; computed on read
	// Code of that problem, if programs can act on it; computed on read.
	ProblemCode Code `json:"problemCode,omitempty" enum:"controller-retired"`
	// Changed settings that the site undoes unless it reaches the hub with them; computed on read.
	Trial []string `json:"trial,omitempty"`
	// The last change that the site has undone, and why; computed on read.
	Undone string `json:"undone,omitempty"`
	// Name of the fleet that the site is trying to move to; computed on read.
	MovingTo string `json:"movingTo,omitempty"`
	// Why that move has not succeeded yet, or why the site has given up the last one; computed on read.
	MoveProblem string `json:"moveProblem,omitempty"`
}

// Allows reports whether the hub has a permission.
func (m *FleetMembership) Allows(permission string) bool { return slices.Contains(m.Allow, permission) }

// ClosesPath reports whether a change to next ends the access of people through the hub.
func (m *FleetMembership) ClosesPath(next *FleetMembership) bool {
	drops := func(permission string) bool { return m.Allows(permission) && !next.Allows(permission) }
	return next.Offline && !m.Offline || drops(AllowReach) || drops(AllowPeople)
}

// HeartbeatInterval returns the interval for a number of seconds that a site has stated.
func HeartbeatInterval(seconds int) time.Duration {
	return time.Duration(min(max(cmp.Or(seconds, 60), 10), 600)) * time.Second
}

// FleetOperatorPrefix starts the name of each operator of a site who comes from the fleet's documents. The name of a
// site's own operator cannot contain the colon.
const FleetOperatorPrefix = "fleet:"

// OperatorEntry returns a value of [Site.Operators]. The role of an operator from the fleet has the prefix, too.
func OperatorEntry(name, role string) string {
	if strings.HasPrefix(name, FleetOperatorPrefix) {
		role = FleetOperatorPrefix + role
	}
	return name + " " + role
}

// ParseOperatorEntry is the inverse of [OperatorEntry]. The role includes its limits; see [DecodeRights].
func ParseOperatorEntry(entry string) (name, role string, ok bool) {
	i := strings.LastIndex(entry, " ") // a name may contain spaces
	if i < 0 {
		return "", "", false
	}
	return entry[:i], strings.TrimPrefix(entry[i+1:], FleetOperatorPrefix), true
}

// HubSource is the source address of requests that arrive through the hub, and the actor of the hub's changes.
const HubSource = "hub"

// SignedReport is a report that travels as a file.
type SignedReport struct {
	Report    []byte         `json:"report"`    // the report, JSON
	Time      time.Time      `json:"time"`      // time of the report; it is signed, too
	Signature []byte         `json:"signature"` // signature of a site CA
	Chain     string         `json:"chain"`     // certificate of that CA, PEM
	Documents FleetDocuments `json:"documents"` // the site's documents
}

// ReportSignature is the kind of document under which a site signs a report.
const ReportSignature = "report"

// Statement returns the bytes that the site signs.
func (r *SignedReport) Statement() []byte {
	return append([]byte(r.Time.UTC().Format(time.RFC3339Nano)+"\n"), r.Report...)
}
