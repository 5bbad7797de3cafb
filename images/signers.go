package images

import (
	"encoding/pem"
	"errors"
	"fmt"
)

// Signers names the keys of a release. A key is identified by the digest of its DER form: that of the certificate for
// Secure Boot, and that of the public key otherwise.
type Signers struct {
	SecureBoot Digest `json:"secureBoot"` // certificate that signed the UKI, its add-ons and the loader
	// Policy is the PEM public key that signed the UKI's PCR policy. It is set only if the image also has the
	// EncryptionPrograms, and so can open an encrypted state partition.
	Policy  string   `json:"policy,omitempty"`
	Release Digest   `json:"release,omitempty"` // key with which the builder signed the release
	Trusts  []Digest `json:"trusts,omitempty"`  // release keys that the image accepts for updates
}

// SignersPath is the file in an image that repeats its signers as JSON, for a host that has no record of them.
// Its Policy does not depend on the EncryptionPrograms.
const SignersPath = "/usr/lib/roost/trust/signers.json"

// EncryptionPrograms returns the programs that an image needs for an encrypted state partition.
func EncryptionPrograms() []string {
	return []string{"/usr/bin/systemd-cryptsetup", "/usr/bin/systemd-cryptenroll", "/usr/sbin/cryptsetup"}
}

// PolicyID returns the digest of the policy key, or "" if there is none. s may be nil.
func (s *Signers) PolicyID() Digest {
	if s == nil {
		return ""
	}
	block, _ := pem.Decode([]byte(s.Policy))
	if block == nil || block.Type != "PUBLIC KEY" {
		return ""
	}
	return DigestOf(block.Bytes)
}

func (s *Signers) validate() error {
	if s == nil {
		return nil
	}
	if s.Policy != "" && s.PolicyID() == "" {
		return errors.New("policy: want a PEM block PUBLIC KEY")
	}
	ids := append([]Digest{s.SecureBoot}, s.Trusts...)
	if s.Release != "" {
		ids = append(ids, s.Release)
	}
	return validateDigests(ids...)
}

// KeyUpdate appends one certificate to a Secure Boot variable. A host writes it before it arms the release.
type KeyUpdate struct {
	Variable    string `json:"variable"`    // db to trust the certificate, dbx to revoke it; hosts skip others
	Certificate Digest `json:"certificate"` // the appended certificate
	KEK         Digest `json:"kek"`         // certificate that signed the update; hosts without it skip the update
	Data        []byte `json:"data"`        // EFI_VARIABLE_AUTHENTICATION_2 and a signature list (UEFI 2.10, 8.2.6)
}

func validateKeyUpdates(updates []KeyUpdate) error {
	if len(updates) > maxList {
		return fmt.Errorf("%d updates, limit %d", len(updates), maxList)
	}
	for _, u := range updates {
		if err := errors.Join(validateWord(u.Variable), validateDigests(u.Certificate, u.KEK)); err != nil {
			return err
		}
	}
	return nil
}

func validateDigests(list ...Digest) error {
	if len(list) > maxList {
		return fmt.Errorf("%d keys, limit %d", len(list), maxList)
	}
	for _, d := range list {
		if _, err := ParseDigest(string(d)); err != nil {
			return err
		}
	}
	return nil
}
