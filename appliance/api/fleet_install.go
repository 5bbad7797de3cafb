package api

import (
	"encoding/json"
	"time"

	"roost/images"
)

// SitePlan describes how a site is installed through its hub. It is part of the site's admission.
type SitePlan struct {
	Serial string `json:"serial,omitempty"` // serial number that the machine must report
	// Address with prefix length; the default is the machine's lease.
	Address     string      `json:"address,omitempty"`
	Gateway     string      `json:"gateway,omitempty"`     // default gateway for that address
	DNS         []string    `json:"dns,omitempty"`         // name servers, unless config has some
	Disk        string      `json:"disk,omitempty"`        // system disk; the default is the smallest that fits
	Wipe        bool        `json:"wipe,omitempty"`        // the disk may be erased if it has data
	Personality Personality `json:"personality,omitempty"` // personality of the first controller
	// Merge patch of the site configuration, without the sections that have passwords.
	Config json.RawMessage `json:"config,omitempty"`

	Key       string        `json:"key,omitempty"`       // public one-time key of the site's newest medium
	Machine   string        `json:"machine,omitempty"`   // public key of the machine that has used it
	Authority images.Digest `json:"authority,omitempty"` // fingerprint of the CA in the last grant
}

// SiteEscrow holds what the restore of a site needs besides its backup. It is part of the site's admission, so the site
// returns it to a hub that has lost it.
type SiteEscrow struct {
	RootKey  map[string][]byte `json:"rootKey"`            // the encrypted root key, by public recovery key
	SiteFile string            `json:"siteFile,omitempty"` // text of the site file
}

// WaitingMachine is a machine that has booted a medium of the fleet, and waits at the hub.
type WaitingMachine struct {
	Key         string `json:"key"`            // its public key
	Fingerprint string `json:"fingerprint"`    // that key as the words on its screen
	Site        string `json:"site,omitempty"` // name of the site whose medium it has booted; absent for a spare
	// That medium has no valid one-time key: another machine has used it, or there is a newer medium.
	Spent  bool      `json:"spent,omitempty"`
	Model  string    `json:"model,omitempty"`  // vendor and product, as the machine states them
	Serial string    `json:"serial,omitempty"` // serial number, likewise
	Source string    `json:"source"`           // IP address from which it connects
	Since  time.Time `json:"since"`            // start of its wait

	Sealed string `json:"sealed,omitempty"` // name of the host whose recovery key it waits for
}
