package api

import (
	"time"

	"roost/images"
)

// ReleaseSigners names the keys of a release, each by the SHA-256 of its certificate or public key in DER.
type ReleaseSigners struct {
	Release    images.Digest `json:"release,omitempty"` // key that signed the release
	SecureBoot images.Digest `json:"secureBoot"`        // certificate that signed its UKI, add-ons and boot loader
	// Key that signed its PCR policy; absent if the release cannot open an encrypted state partition.
	Policy images.Digest   `json:"policy,omitempty"`
	Trusts []images.Digest `json:"trusts,omitempty"` // release keys that its image accepts for updates
}

// SignersOf converts the signers of a release document. It returns nil for nil.
func SignersOf(s *images.Signers) *ReleaseSigners {
	if s == nil {
		return nil
	}
	return &ReleaseSigners{Release: s.Release, SecureBoot: s.SecureBoot, Policy: s.PolicyID(), Trusts: s.Trusts}
}

// HostKeys lists the keys that a host trusts, and the signers of its boot files.
type HostKeys struct {
	Release []images.Digest `json:"release,omitempty"` // release keys that it accepts for updates

	Enforced bool            `json:"enforced,omitempty"` // the firmware enforces Secure Boot
	KEK      []images.Digest `json:"kek,omitempty"`      // certificates that may change db and dbx
	DB       []images.Digest `json:"db,omitempty"`       // certificates in db
	DBX      []images.Digest `json:"dbx,omitempty"`      // certificates in dbx, which overrides db and shim's list
	MOK      []images.Digest `json:"mok,omitempty"`      // certificates that shim trusts

	Loaders []images.Digest `json:"loaders,omitempty"` // signers of the boot loaders on the first EFI system partition
	Kernels []images.Digest `json:"kernels,omitempty"` // signers of the UKIs and add-ons on that partition
	Rescue  []images.Digest `json:"rescue,omitempty"`  // signers of the files on the second EFI system partition

	Error string `json:"error,omitempty"` // why the firmware's keys or the boot files could not be read
}

// States of a [ReleaseKey].
const (
	KeyBuiltIn = "built-in" // the image of the active controller trusts it
	KeyTrusted = "trusted"  // an admin has added it
	KeyExpired = "expired"  // an admin had added it
	KeyRevoked = "revoked"  // an admin has revoked it, which overrides the images
)

// ReleaseKey is a key that signs releases, and whether a site and its hosts accept it.
type ReleaseKey struct {
	ID images.Digest `json:"id,omitempty"` // SHA-256 of the public key in DER; set by the server
	// Whether and why the site accepts it; set by the server.
	State     string    `json:"state,omitempty" enum:"built-in,trusted,expired,revoked"`
	PublicKey string    `json:"publicKey,omitempty"` // ECDSA P-256 key in PEM
	Expires   time.Time `json:"expires,omitzero"`    // end of the trust that an admin has added
	// Signature of the ID and the expiry by the site's root key. Each host verifies it.
	Endorsement []byte    `json:"endorsement,omitempty"`
	By          string    `json:"by,omitempty"`  // admin who added or revoked it; set by the server
	Time        time.Time `json:"time,omitzero"` // time of that change; set by the server
}

// KeyRevocation is a request to revoke a release key.
type KeyRevocation struct {
	Force bool `json:"force,omitempty"` // revoke it although it signed a release in a host's slot, or the current one
}
