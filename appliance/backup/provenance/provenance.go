// Package provenance proves which site a repository of data backups belongs to.
//
// A repository's password is sealed for the site's root key, which anybody can do with a password of their own. A
// controller therefore signs the password. The password authenticates everything else in the repository.
//
// Promises:
//   - The root key suffices to verify a signature.
//   - A signature is useless in a repository with another password, and does not reveal its own.
//   - Removing a signature gains nothing but a question to the operator. The recovery kit has the password itself, so
//     with the kit there is no such question, and a substituted repository does not open.
//
// A signature does not prove that the repository is recent: write access to the target is enough to delete backups, or
// to put an earlier copy back. It is also no defense against a stolen controller, which has the password.
package provenance

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"

	"roost/appliance/api/certificate"
	"roost/appliance/trust"
	"roost/images"
)

const signatureKind = "repository owner" // frozen: part of the format

// proof is a signature, with the certificate that a reader without the site does not have.
type proof struct {
	trust.Signature
	Root string `json:"root"` // PEM
}

// Sign returns the signature of a password.
func Sign(password string, by *trust.Authority) ([]byte, error) {
	signature, err := by.Sign(signatureKind, []byte(password))
	if err != nil {
		return nil, err
	}
	return json.Marshal(proof{Signature: *signature, Root: by.RootPEM()})
}

// Verify checks that a CA of the site with a root key has signed a password, and returns its [Signers].
func Verify(signature []byte, password string, root *ecdsa.PublicKey) ([]images.Digest, error) {
	var p proof
	if json.Unmarshal(signature, &p) != nil {
		return nil, errors.New("its signature is damaged")
	}
	if err := p.VerifyWithKey(signatureKind, []byte(password), p.Root, root); err != nil {
		return nil, err
	}
	return Signers(p.Signature), nil
}

// Signers returns the fingerprints of the CA that has made a verified signature, and of its issuers below the root.
// All of them count, because a controller can issue a further CA.
func Signers(s trust.Signature) (signers []images.Digest) {
	chain, _ := certificate.ParseChain([]byte(s.Chain)) // the verification has parsed it
	for _, ca := range chain {
		signers = append(signers, trust.Fingerprint(ca.PublicKey))
	}
	return signers
}
