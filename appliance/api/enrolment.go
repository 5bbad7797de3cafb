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

// Report is what a host tells its controller at every beat.
type Report struct {
	Schema     int       `json:"schema"`        // 1
	Time       time.Time `json:"time,omitzero"` // by the host's clock, when it was sent
	Phase      Phase     `json:"phase"`         // Installing, Installed or InService
	BootID     string    `json:"bootID"`
	Origin     string    `json:"origin,omitempty"`
	SecureBoot string    `json:"secureBoot,omitempty"`
	Addresses  []string  `json:"addresses,omitempty"`
	Healthy    bool      `json:"healthy"` // every gate holds
	// those that do not are of components that do their work all the same
	Serves    bool       `json:"serves,omitempty"`
	Reason    string     `json:"reason,omitempty"` // which gate does not, or what else does not work
	Vitals    *Vitals    `json:"vitals,omitempty"`
	Software  Software   `json:"software"`            // facts only; a target in it is ignored
	Inventory *Inventory `json:"inventory,omitempty"` // at the first beat of a boot and on change
	Config    int64      `json:"config,omitempty"`    // revision of the committed configuration

	ConfigError string `json:"configError,omitempty"` // as in Host; Reason has it, too, for earlier releases

	Components []Component `json:"components,omitempty"`

	Stop      *Stop  `json:"stop,omitempty"`      // what a restart means now
	Restarted string `json:"restarted,omitempty"` // id of the last requested restart that was done

	Findings []Finding `json:"findings,omitempty"` // failed gates and units, and disks in trouble

	Supports  []string `json:"supports,omitempty"`  // requests that this release knows: lock, shutdown
	PublicKey []byte   `json:"publicKey,omitempty"` // as in Host

	Locked string   `json:"locked,omitempty"` // id of the lock that keeps loads away
	Left   []string `json:"left,omitempty"`   // loads that are on the host despite the lock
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

// Orders are the desired state of one host, in answer to its report. They say what should be, never what to do next,
// so a lost or repeated answer does no harm.
type Orders struct {
	Schema   int             `json:"schema"` // 1
	Host     string          `json:"host"`
	Wanted   *Release        `json:"wanted,omitempty"`   // run this; nil: stay
	Force    bool            `json:"force,omitempty"`    // though it is older
	Attempt  string          `json:"attempt,omitempty"`  // names this target; the host acts on each name once
	Rollback string          `json:"rollback,omitempty"` // id of a request to leave the running release
	Restart  *Restart        `json:"restart,omitempty"`  // restart once; a host acts on each id once
	Shutdown *Restart        `json:"shutdown,omitempty"` // shut down once, likewise
	Lock     *Lock           `json:"lock,omitempty"`     // run no loads; nil: they may run
	Cleared  []images.Digest `json:"cleared,omitempty"`  // failures the operator cleared
	Config   *spec.Config    `json:"config,omitempty"`   // when the reported revision is not the newest
	Renew    bool            `json:"renew,omitempty"`    // ask for a new certificate now
	Peers    []Peer          `json:"peers,omitempty"`    // some hosts that this one is to reach
	Beat     int             `json:"beat"`               // milliseconds until the next report is due

	ChangeRecipe bool `json:"changeRecipe,omitempty"` // Wanted may be of another recipe

	// of the controller that answers; a host obeys none with a lower one than it has heard. 0: from before there were
	// epochs
	Epoch int64 `json:"epoch,omitempty"`
}
