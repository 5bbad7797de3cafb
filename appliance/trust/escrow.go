package trust

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
)

const escrowPurpose = "disk recovery keys" // frozen: part of the encryption

// Escrow is the copy of a host's recovery keys that the site's root key opens. It names the host and its identity, so
// that another machine cannot have it decrypted.
type Escrow struct {
	Name string `json:"name"`
	api.RecoveryKeys
}

// SealEscrow encrypts an escrow for the key of a root certificate, PEM.
func SealEscrow(e Escrow, root string) ([]byte, error) {
	roots, err := certificate.ParseChain([]byte(root))
	if err != nil || len(roots) != 1 {
		return nil, errors.New("cannot encrypt the recovery key: the site has no root certificate")
	}
	text, _ := json.Marshal(e) // it has only strings
	return Seal(escrowPurpose, text, roots[0].PublicKey)
}

// OpenEscrow decrypts an escrow. Anyone can have created it.
func OpenEscrow(sealed []byte, root *ecdsa.PrivateKey) (e Escrow, err error) {
	text, err := Unseal(escrowPurpose, sealed, root)
	if err != nil || json.Unmarshal(text, &e) != nil {
		return e, errors.New("cannot decrypt the host's recovery key: want the root key of the site that installed it")
	}
	return e, nil
}
