package api

import (
	"encoding/json"
	"time"

	"roost/images"
)

// Site is the public record of a site.
type Site struct {
	Schema   int    `json:"schema"`             // format version, always 1
	Revision int64  `json:"revision,omitempty"` // store revision of the last change
	Name     string `json:"name"`               // name of the site
	// SHA-256 of the root certificate, which distinguishes sites with the same name.
	ID string `json:"id"`

	Controllers []string      `json:"controllers"`       // API base URLs of the controllers
	Root        string        `json:"root"`              // root CA certificate, PEM
	Current     images.Digest `json:"current,omitempty"` // digest of the release that new machines install
	// "NAME ROLE" of each operator, by the fingerprint of their public key. An end date and single VMs follow the role
	// after a question mark.
	Operators map[images.Digest]string `json:"operators,omitempty"`
}

// Response headers.
const (
	// RetiredHeader lists the key fingerprints of retired controller CAs, separated by commas. It is in every response
	// of a site that has any. Hosts and operators store them, and reject controllers that present one.
	RetiredHeader = "Roost-Retired"

	// ControllersHeader lists the URLs of the controllers and of the site addresses, separated by commas. It is in
	// every response of a controller with quorum. Hosts and operators store them for failover.
	ControllersHeader = "Roost-Controllers"

	// StaleHeader is "true" in the response of a controller without quorum. The response comes from that controller's
	// copy of the store, which may be out of date.
	StaleHeader = "Roost-Stale"
)

// Operator is a user of the API, identified by a public key.
type Operator struct {
	Schema      int           `json:"schema"`      // format version, always 1
	Fingerprint images.Digest `json:"fingerprint"` // fingerprint of the public key
	Name        string        `json:"name"`        // unique name
	// Role, which determines the allowed operations.
	Role string `json:"role" enum:"reader,operator,admin,vm-operator"`
	// The only VMs that the role vm-operator may use.
	VMs []GrantedVM `json:"vms,omitempty"`
	// End of their access; an admin has none. A request without it keeps the end date that this name has.
	Until time.Time `json:"until,omitzero"`
	Ended bool      `json:"ended,omitempty"` // the end date has passed; computed on read

	// Time at which they were added; absent for the initial operators.
	Added time.Time `json:"added,omitzero"`
	By    string    `json:"by,omitempty"` // actor who added them
	// Expiry of their certificate, if the site issued it; access does not end with it.
	Expires     time.Time    `json:"expires,omitzero"`
	Credentials []Credential `json:"credentials,omitempty"` // component credentials that earlier releases issued
	// Time at which their personal credentials for Ceph and OpenStack were last replaced.
	Rotated time.Time `json:"rotated,omitzero"`
	// In a list, their removal, demotion or rotation would also retire the credentials that all operators of a role
	// share. In the response to a change, it has done so.
	RetiresShared bool `json:"retiresShared,omitempty"`

	// Public key as printed by roost operator key; required to add an operator.
	Key string `json:"key,omitempty"`
	// Revoke any other key with this name; read when adding an operator.
	Replace bool `json:"replace,omitempty"`
	// Remove the end date; read when changing an operator.
	Permanent bool `json:"permanent,omitempty"`
	// Certificate chain for the key, PEM; only in the response to a request with a key.
	Certificate string `json:"certificate,omitempty"`
}

// Credential records that an operator was issued credentials that stay valid if the operator is removed. Those of
// Kubernetes expire; the shared ones of Ceph and OpenStack last until an admin retires them.
type Credential struct {
	Component string    `json:"component"`        // name of the component
	Issued    time.Time `json:"issued"`           // time of issue
	Expires   time.Time `json:"expires,omitzero"` // expiry; absent if the credentials never expire
}

// Record is an entry of the audit log. Changes and access to secrets are recorded; ordinary reads are not.
type Record struct {
	Schema int       `json:"schema"` // format version, always 1
	ID     string    `json:"id"`     // sorts by time
	Time   time.Time `json:"time"`   // time of the action
	// operator/NAME, host/ID, enrolling/FINGERPRINT, manager/NAME, or root for the holder of the site's root key.
	Actor  string `json:"actor"`
	Source string `json:"source"` // IP address of the request; empty for managers
	// Verb and noun, such as "approve host"; the value is stable across releases.
	Action  string `json:"action"`
	Subject string `json:"subject"`          // affected object, such as host/ID or update/ID
	Result  string `json:"result"`           // "ok", or the kind of error
	Detail  string `json:"detail,omitempty"` // human-readable details

	HostName string `json:"hostName,omitempty"` // name that the affected host had at the time
	Epoch    int64  `json:"epoch,omitempty"`    // epoch that a failover, switchover or new quorum began
}

// Event is a change of a stored object, as delivered by a watch.
type Event struct {
	Revision int64 `json:"revision"` // store revision; resume the watch after it
	// Kind of the object; resync means that changes were lost and the client must list again.
	Kind   string          `json:"kind" enum:"site,host,inventory,alarm,event,update,service,audit,resync"`
	ID     string          `json:"id"`               // ID of the object
	Object json.RawMessage `json:"object,omitempty"` // the object after the change; absent if it was deleted
}

// List is one page of objects.
type List[T any] struct {
	Items []T `json:"items"` // objects of this page
	// Cursor of the next page, for the parameter after (for events, before); absent on the last page.
	Next     string `json:"next,omitempty"`
	Revision int64  `json:"revision"` // store revision; start a watch from it
}
