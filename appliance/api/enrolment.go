package api

import (
	"time"

	"roost/appliance/spec"
	"roost/images"
)

// Enrolment is what an unknown machine tells the site: public facts only. The TLS connection that carries it is made
// with the same key as the request for a certificate.
type Enrolment struct {
	Schema  int    `json:"schema"`  // 1
	Request string `json:"request"` // certificate request of the node key, PEM
	// certificate request of another key, PEM; used only if the machine becomes a controller
	Authority string `json:"authority,omitempty"`
	// 32 random bytes in hexadecimal, fresh for every boot; the grant repeats it
	Nonce      string        `json:"nonce"`
	Origin     string        `json:"origin"`
	Release    images.Digest `json:"release,omitempty"` // what it booted
	BootMAC    string        `json:"bootMAC,omitempty"`
	Address    string        `json:"address,omitempty"`
	BootID     string        `json:"bootID,omitempty"`
	SecureBoot string        `json:"secureBoot,omitempty"`
	Vitals     *Vitals       `json:"vitals,omitempty"`
	Inventory  Inventory     `json:"inventory"`

	// signature of the node key over Authority; releases that cannot join other controllers give none
	Proof []byte `json:"proof,omitempty"`
}

// Grant is the site's signed answer to an enrolment. Document is the JSON of an [Assignment], byte for byte as signed.
type Grant struct {
	Document  []byte `json:"document"`
	Signature []byte `json:"signature"` // ASN.1 ECDSA over SHA-256 of a fixed prefix and Document
	Chain     string `json:"chain"`     // PEM: the signing CA first, up to but without the root
}

// Assignment makes a machine a host of the site. Node key, nonce, host, disk, release and time are bound by the grant's
// signature, so no part can be replayed to another machine or another boot.
type Assignment struct {
	// 1; 2 with Restore, 3 with JoinAuthority: earlier releases would pass over them
	Schema      int           `json:"schema"`
	Site        string        `json:"site"`
	Root        string        `json:"root"` // root CA certificate, PEM
	Host        string        `json:"host"` // id
	Name        string        `json:"name"`
	Personality Personality   `json:"personality"`
	Fingerprint images.Digest `json:"fingerprint"` // of the node key
	Nonce       string        `json:"nonce"`
	Disk        string        `json:"disk"`
	Wipe        bool          `json:"wipe,omitempty"`
	Release     images.Digest `json:"release"`
	Repository  string        `json:"repository"` // name of the release, as the registry lists it
	Registry    string        `json:"registry"`   // base URL of the registry that has it
	Controllers []string      `json:"controllers"`
	Certificate string        `json:"certificate"` // PEM chain of the node: leaf first, without the root
	// PEM: the intermediate CA of a new controller, over the key it asked for
	Authority string `json:"authority,omitempty"`
	// "fingerprint name role"; given to the first controller only
	Operators []string    `json:"operators,omitempty"`
	Config    spec.Config `json:"config"`
	Time      time.Time   `json:"time"`

	// authorities of the first controllers before this one, by fingerprint
	Retired []images.Digest `json:"retired,omitempty"`
	// the controller begins with the site's backup, which it fetches while it is installed
	Restore bool `json:"restore,omitempty"`

	// PEM: the intermediate CA of a controller that joins others. It is not in Authority, because a release that knows
	// one controller only would found another site with that.
	JoinAuthority string `json:"joinAuthority,omitempty"`
	Later         bool   `json:"later,omitempty"` // see Host.Later
}

// HoldsComponents reports whether the machine runs the control planes of the site's components.
func (a *Assignment) HoldsComponents() bool { return a.Personality.RunsControlPlane() && !a.Later }

// Adoption is how a host asks a site to take it back as it is. The site was restored from a backup that is older than
// the host.
type Adoption struct {
	Schema      int         `json:"schema"` // 1
	Name        string      `json:"name"`
	Personality Personality `json:"personality"`
	Disk        string      `json:"disk,omitempty"` // that it was installed to
	Config      spec.Config `json:"config"`         // the committed one
	Report      Report      `json:"report"`         // with the inventory
}

// Report is the status that a host sends to the active controller with every heartbeat. Like [Host], it has a section
// for each manager.
type Report struct {
	Schema int       `json:"schema"`        // always 1
	Time   time.Time `json:"time,omitzero"` // send time by the host's clock
	Phase  Phase     `json:"phase"`         // Installing, Installed or InService
	// Supports lists the features of the running release, such as lock and shutdown. Each agent adds its own.
	Supports []string `json:"supports,omitempty"`

	HostReport
	ConfigStatus

	Software   Software    `json:"software"`             // observed status; a target in it is ignored
	Components []Component `json:"components,omitempty"` // status of the cloud components that the host runs
}

// HostReport is the host manager's section of a [Report].
type HostReport struct {
	BootID     string   `json:"bootID"`               // boot ID of the running kernel
	Origin     string   `json:"origin,omitempty"`     // source of the current boot: disk, network, iso, container
	SecureBoot string   `json:"secureBoot,omitempty"` // enabled, disabled, setup, unsupported
	Addresses  []string `json:"addresses,omitempty"`  // IP addresses
	PublicKey  []byte   `json:"publicKey,omitempty"`  // node key in PKIX form, if the host can read encrypted records

	Healthy bool `json:"healthy"` // all health gates pass
	// Serves is true if every failing health gate belongs to a component that is still in service.
	Serves    bool       `json:"serves,omitempty"`
	Reason    string     `json:"reason,omitempty"`    // the failing health gate, or another problem
	Findings  []Finding  `json:"findings,omitempty"`  // failed health gates, failed units and disk problems
	Vitals    *Vitals    `json:"vitals,omitempty"`    // memory use and boot times
	Inventory *Inventory `json:"inventory,omitempty"` // sent with the first heartbeat of a boot and after a change

	Stop      *Stop    `json:"stop,omitempty"`      // current impact of a restart
	Restarted string   `json:"restarted,omitempty"` // ID of the last completed restart request
	Locked    string   `json:"locked,omitempty"`    // ID of the lock in effect
	Left      []string `json:"left,omitempty"`      // workloads that remain on the host despite the lock
}

// AddReason adds a sentence to what does not work.
func (r *Report) AddReason(text string) {
	if r.Reason != "" {
		text = r.Reason + "; " + text
	}
	r.Reason = text
}

// Peer is another host of the site, which reported a moment ago.
type Peer struct {
	Host      string   `json:"host"` // id
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
}

// Orders is the desired state of one host, sent in response to its [Report]. It is declarative, so a lost or repeated
// response is harmless. Like [Host], it has a section for each manager.
type Orders struct {
	Schema int    `json:"schema"` // always 1
	Host   string `json:"host"`   // host ID
	Beat   int    `json:"beat"`   // milliseconds until the next report is due
	// Epoch is the epoch of the responding controller. A host ignores orders with an epoch below the highest it has
	// seen. Releases without epochs send 0.
	Epoch int64 `json:"epoch,omitempty"`

	HostOrders
	Target

	Config *spec.Config `json:"config,omitempty"` // latest configuration, if the host reported another revision
	Peers  []Peer       `json:"peers,omitempty"`  // hosts to probe for reachability
}

// HostOrders is the host manager's section of [Orders].
type HostOrders struct {
	Restart  *Restart `json:"restart,omitempty"`  // restart request; the host acts once on each ID
	Shutdown *Restart `json:"shutdown,omitempty"` // shutdown request; the host acts once on each ID
	Lock     *Lock    `json:"lock,omitempty"`     // administrative lock; nil if workloads may run
	Renew    bool     `json:"renew,omitempty"`    // request a new certificate now
}
