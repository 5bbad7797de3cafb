package api

import (
	"encoding/json"
	"time"

	"roost/images"
)

// Site is what everyone may know of a site, and its few choices.
type Site struct {
	Schema   int    `json:"schema"` // 1
	Revision int64  `json:"revision,omitempty"`
	Name     string `json:"name"`
	ID       string `json:"id"` // SHA-256 of the root certificate, so two sites of one name differ

	Controllers []string      `json:"controllers"`       // API base URLs
	Root        string        `json:"root"`              // root CA certificate, PEM
	Current     images.Digest `json:"current,omitempty"` // release that new machines get
	// Operators maps the fingerprint of an operator's public key to "name role"; roles are admin, operator, reader.
	Operators map[images.Digest]string `json:"operators,omitempty"`
}

// Headers of responses.
const (
	// RetiredHeader is in every answer of a site that has retired authorities: the fingerprints of their keys, with
	// commas between. Hosts and operators keep them, and believe no controller that shows one.
	RetiredHeader = "Roost-Retired"

	// ControllersHeader is in every answer of a site: the URLs of its controllers and of its own addresses, with
	// commas between. Hosts and operators keep them, and try another one when theirs does not answer.
	ControllersHeader = "Roost-Controllers"

	// StaleHeader is "true" in the response of a controller without quorum. The response is made of that controller's
	// copy of the site's records, which others may have changed since.
	StaleHeader = "Roost-Stale"
)

// Operator is a person who may use the API. The site knows them by their key.
type Operator struct {
	Schema      int           `json:"schema"`      // 1
	Fingerprint images.Digest `json:"fingerprint"` // of their public key
	Name        string        `json:"name"`
	Role        string        `json:"role"` // admin, operator or reader

	Added time.Time `json:"added,omitzero"` // of those whom the site was founded with: not known
	By    string    `json:"by,omitempty"`   // who added them
	// end of their certificate, if the site made it; they are let in after it, too
	Expires     time.Time    `json:"expires,omitzero"`
	Credentials []Credential `json:"credentials,omitempty"`

	// public key, as roost operator key shows it; read when they are added
	Key string `json:"key,omitempty"`
	// read when they are added: other keys of this name are refused from then on
	Replace     bool   `json:"replace,omitempty"`
	Certificate string `json:"certificate,omitempty"` // PEM chain over the key, in the answer to that
}

// Credential is what an operator got to use a component with. It is good there until its end, whatever becomes of the
// operator.
type Credential struct {
	Component string    `json:"component"`
	Issued    time.Time `json:"issued"`
	Expires   time.Time `json:"expires,omitzero"` // zero: it has no end
}

// Record is one line of the audit record: who did what to what, and how it ended. Reads are not recorded.
type Record struct {
	Schema int       `json:"schema"` // 1
	ID     string    `json:"id"`     // grows with time
	Time   time.Time `json:"time"`
	// operator/NAME, host/ID, enrolling/FINGERPRINT, manager/NAME; root: who holds the site's root key
	Actor   string `json:"actor"`
	Source  string `json:"source"`  // address the request came from; empty for managers
	Action  string `json:"action"`  // a verb and a noun: approve host
	Subject string `json:"subject"` // host/ID, update/ID, release/DIGEST
	Result  string `json:"result"`  // ok, or the problem's kind
	Detail  string `json:"detail,omitempty"`
}

// Event is one change of a stored object, as the watch delivers it.
type Event struct {
	Revision int64 `json:"revision"` // resume after this one
	// host, update, site, alarm, event, audit; "resync": list again, older events are gone
	Kind   string          `json:"kind"`
	ID     string          `json:"id"`
	Object json.RawMessage `json:"object,omitempty"` // absent when the object was removed
}

// List is one page of objects.
type List[T any] struct {
	Items []T `json:"items"`
	// value of ?after= (of events: ?before=) for the next page; empty on the last
	Next     string `json:"next,omitempty"`
	Revision int64  `json:"revision"` // watch from here to miss nothing
}
