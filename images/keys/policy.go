package keys

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"path/filepath"

	"roost/images"
)

const policyKey = "policy.key"

// Policy returns the key that signs PCR policies (RSA-2048), or nil for a set of release 0.3 or earlier.
func (s *Set) Policy() crypto.Signer { return s.policy }

// AddPolicy adds a policy key to a set that has none.
func AddPolicy(dir string) error {
	s, err := Open(dir)
	if err != nil {
		return err
	}
	if s.policy != nil {
		return fmt.Errorf("cannot add a policy key: %s already has one", dir)
	}
	key, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return err
	}
	private, err := marshalPrivate(key)
	if err != nil {
		return err
	}
	return errors.Join(writeNew(filepath.Join(dir, policyKey), private, 0o600), syncDir(dir))
}

// Signers returns the keys of the releases that the set signs.
func (s *Set) Signers() images.Signers {
	public, _ := s.ReleasePublicPEM() // Open has checked the key types
	der, _ := decode(public, publicBlock)
	id := images.DigestOf(der)
	signers := images.Signers{SecureBoot: images.DigestOf(s.boot[DB].cert.Raw), Release: id, Trusts: []images.Digest{id}}
	if s.policy != nil {
		public, _ = marshalPublic(s.policy.Public())
		signers.Policy = string(public)
	}
	return signers
}
