package api

import (
	"time"

	"roost/appliance/spec"
	"roost/images"
)

// Enrollment is an unknown machine's request to join the site; it contains only public facts. The TLS connection must
// use the same key as the certificate request.
type Enrollment struct {
	Schema  int    `json:"schema"`  // format version, always 1
	Request string `json:"request"` // certificate signing request of the node key, PEM
	// Certificate signing request of a CA key, PEM; used only if the machine becomes a controller.
	Authority string `json:"authority,omitempty"`
	// 32 random bytes in hexadecimal, new for every boot; the grant repeats them.
	Nonce   string        `json:"nonce"`
	Origin  string        `json:"origin"`            // source of the current boot: disk, network, iso, container
	Release images.Digest `json:"release,omitempty"` // digest of the booted release
	BootMAC string        `json:"bootMAC,omitempty"` // MAC address of the boot interface
	Address string        `json:"address,omitempty"` // IP address of the boot interface
	BootID  string        `json:"bootID,omitempty"`  // boot ID of the running kernel
	// State of Secure Boot.
	SecureBoot string    `json:"secureBoot,omitempty" enum:"enabled,disabled,setup,unsupported"`
	Vitals     *Vitals   `json:"vitals,omitempty"` // memory use and boot times
	Inventory  Inventory `json:"inventory"`        // hardware of the machine

	// Signature of the node key over authority.
	Proof []byte `json:"proof,omitempty"`
	// The machine has booted a medium although its disk has an installation. The site refuses one of its own hosts.
	Installed bool `json:"installed,omitempty"`
}

// Grant is the site's signed response to an enrollment.
type Grant struct {
	Document  []byte `json:"document"`  // JSON of the assignment, byte for byte as signed
	Signature []byte `json:"signature"` // ASN.1 ECDSA over the SHA-256 of a fixed prefix and document
	Chain     string `json:"chain"`     // CA chain, PEM: the signing CA first, without the root
}

// Assignment makes a machine a host of the site. The grant's signature binds node key, nonce, host, disk, release and
// time, so no part can be replayed to another machine or boot.
type Assignment struct {
	// Format version: 1, or 2 with Restore, or 3 with JoinAuthority.
	Schema      int           `json:"schema"`
	Site        string        `json:"site"`
	Root        string        `json:"root"` // root CA certificate, PEM
	Host        string        `json:"host"` // host ID
	Name        string        `json:"name"`
	Personality Personality   `json:"personality"`
	Fingerprint images.Digest `json:"fingerprint"` // fingerprint of the node key
	Nonce       string        `json:"nonce"`
	Disk        string        `json:"disk"`
	Wipe        bool          `json:"wipe,omitempty"`
	Release     images.Digest `json:"release"`
	Repository  string        `json:"repository"` // name of the release, as the registry lists it
	Registry    string        `json:"registry"`   // base URL of the registry that has it
	Controllers []string      `json:"controllers"`
	Certificate string        `json:"certificate"` // PEM chain of the node: leaf first, without the root
	// Intermediate CA certificate of a new controller, for the key that it requested, PEM.
	Authority string `json:"authority,omitempty"`
	// "fingerprint name role"; given to the first controller only
	Operators []string    `json:"operators,omitempty"`
	Config    spec.Config `json:"config"`
	Time      time.Time   `json:"time"`

	Retired []images.Digest `json:"retired,omitempty"` // fingerprints of the CAs of earlier first controllers
	// The controller starts from the site's backup, which it downloads during installation.
	Restore bool `json:"restore,omitempty"`

	// Intermediate CA certificate of a controller that joins others, PEM. It is separate from Authority, with which a
	// controller creates the site.
	JoinAuthority string `json:"joinAuthority,omitempty"`
	Later         bool   `json:"later,omitempty"` // see Host.Later

	Fleet *FleetMembership `json:"fleet,omitempty"` // membership of a first controller that is installed through a hub
}

// Adoption is a host's request for readmission without reinstallation, after the site was restored from a backup that
// is older than the host.
type Adoption struct {
	Schema      int         `json:"schema"`         // format version, always 1
	Name        string      `json:"name"`           // host name
	Personality Personality `json:"personality"`    // role of the host
	Disk        string      `json:"disk,omitempty"` // disk that the host is installed on
	Config      spec.Config `json:"config"`         // committed configuration
	Report      Report      `json:"report"`         // current status, with the inventory
}

// Report is the status that a host sends to the active controller with every heartbeat.
//
// Like [Host], it has a section for each manager.
type Report struct {
	Schema int       `json:"schema"`        // format version, always 1
	Time   time.Time `json:"time,omitzero"` // send time by the host's clock
	Phase  Phase     `json:"phase"`         // lifecycle phase: installing, installed or in-service
	// Release of Roost that the host runs, such as 5 for 0.5; absent up to release 0.4.
	Level images.Level `json:"level,omitempty"`
	// Supports lists the features that depend on the machine or on the recipe of its release, and [Release04Features].
	Supports []string `json:"supports,omitempty"`
	// The committed configuration has none of the settings that release 0.4 does not have. That release may have
	// dropped them, so the site sends the same revision again if that has any.
	NoAddedSettings bool `json:"noAddedSettings,omitempty"`
	// The same for the section firewall. Release 0.4 sends it, also after an update from a release that dropped that.
	NoFirewall bool `json:"noFirewall,omitempty"`
	// Source is the address from which the report arrived. The site sets it.
	Source string `json:"-"`

	HostReport
	ConfigStatus
	ServiceStatus

	Software   Software    `json:"software"`             // observed status; a target in it is ignored
	Components []Component `json:"components,omitempty"` // status of the cloud components that the host runs
	Usage      Usage       `json:"usage,omitempty"`      // current values of the host's gauges, by name
	// Values of the gauges of its VMs, by UUID. Each measurement is sent once.
	VMUsage map[string]Usage `json:"vmUsage,omitempty"`
	// Counters of all its running VMs, by UUID. Each measurement is sent once, also an empty one.
	VMSamples map[string]VMSample `json:"vmSamples,omitzero"`
	// Observations of the clusters that it coordinates. Each is sent once.
	Clusters *ClusterSample `json:"clusters,omitempty"`
}

// HostReport is the host manager's section of a [Report].
type HostReport struct {
	BootID string `json:"bootID"`           // boot ID of the running kernel
	Origin string `json:"origin,omitempty"` // source of the current boot: disk, network, iso, container
	// State of Secure Boot.
	SecureBoot string   `json:"secureBoot,omitempty" enum:"enabled,disabled,setup,unsupported"`
	Addresses  []string `json:"addresses,omitempty"` // IP addresses
	PublicKey  []byte   `json:"publicKey,omitempty"` // node key in PKIX form, if the host can read encrypted records

	Healthy bool `json:"healthy"` // all health gates pass
	// Every failing health gate belongs to a component that is still in service.
	Serving   bool       `json:"serves,omitempty"`
	Reason    string     `json:"reason,omitempty"`    // the failing health gate, or another problem
	Findings  []Finding  `json:"findings,omitempty"`  // failed health gates, failed units and disk problems
	Vitals    *Vitals    `json:"vitals,omitempty"`    // memory use and boot times
	Inventory *Inventory `json:"inventory,omitempty"` // sent with the first heartbeat of a boot and after a change

	// ReasonCode is the code of the reason. The site sets it.
	ReasonCode Code `json:"-"`

	Approved      time.Time `json:"approved,omitzero"`       // time of the approval that an installer carries out
	InstallFailed bool      `json:"installFailed,omitempty"` // the reason is the error of the last installation attempt

	Stop      *RestartImpact `json:"stop,omitempty"`      // current impact of a restart
	Restarted string         `json:"restarted,omitempty"` // ID of the last completed restart request
	Locked    string         `json:"locked,omitempty"`    // ID of the lock in effect
	Left      []string       `json:"left,omitempty"`      // workloads that remain on the host despite the lock

	// Encryption of the state partition; absent if it is not supported.
	Encryption *Encryption `json:"encryption,omitempty"`
	ResetArmed bool        `json:"resetArmed,omitempty"` // the host erases its disks once the site has forgotten it

	// Last stage of a shutdown of the site that the host has completed in this boot.
	ShutdownStage ShutdownStage `json:"shutdownStage,omitempty" enum:"stop-workloads,power-off-workers,power-off-all"`
}

// AddReason appends a sentence to Reason.
func (r *Report) AddReason(text string) {
	if r.Reason != "" {
		text = r.Reason + "; " + text
	}
	r.Reason = text
}

// Peer is another host of the site that was seen recently.
type Peer struct {
	Host      string   `json:"host"`      // host ID
	Name      string   `json:"name"`      // host name
	Addresses []string `json:"addresses"` // IP addresses
}

// Orders is the desired state of one host, sent in response to its report. It is declarative, so a lost or repeated
// response is harmless.
//
// Like [Host], it has a section for each manager.
type Orders struct {
	Schema          int    `json:"schema"` // format version, always 1
	Host            string `json:"host"`   // host ID
	HeartbeatMillis int    `json:"beat"`   // milliseconds until the next report is due
	// Epoch is the epoch of the responding controller. A host ignores orders with an epoch below the highest it has
	// seen.
	Epoch int64 `json:"epoch,omitempty"`

	HostOrders
	Target

	Config *spec.Config `json:"config,omitempty"` // latest configuration, if the host reported another revision
	Peers  []Peer       `json:"peers,omitempty"`  // hosts to probe for reachability
	// Name of the host that must confirm its configuration before this one tries a change of its network section.
	NetworkAfter string `json:"networkAfter,omitempty"`

	// Limit for downloads of releases, in bytes per second; absent if there is none.
	UpdateRate int64 `json:"updateRate,omitempty"`
	// Release keys that an admin has added or revoked.
	ReleaseKeys []*ReleaseKey `json:"releaseKeys,omitempty"`

	Placement *Placement `json:"placement,omitempty"` // current placement, if the host reported another revision
}

// HostOrders is the host manager's section of [Orders].
type HostOrders struct {
	Restart  *Restart `json:"restart,omitempty"`  // restart request; the host acts once on each ID
	Shutdown *Restart `json:"shutdown,omitempty"` // shutdown request; the host acts once on each ID
	Lock     *Lock    `json:"lock,omitempty"`     // administrative lock; absent if workloads may run
	Renew    bool     `json:"renew,omitempty"`    // request a new certificate now

	SiteShutdown *ShutdownOrder `json:"siteShutdown,omitempty"` // present while the site is shutting down

	Encryption *EncryptionRequest `json:"encryption,omitempty"` // the host acts once on each ID
}
