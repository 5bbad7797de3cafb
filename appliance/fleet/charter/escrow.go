package charter

import (
	"crypto/ecdsa"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/trust"
)

const escrowPurpose = "root key" // frozen: part of the encryption

// SealRootKey encrypts the root key of a site for each recovery key of the charter. The fleet key is not among them,
// because each repair would bring it online.
func (f *Fleet) SealRootKey(root *ecdsa.PrivateKey) (map[string][]byte, error) {
	if len(f.Charter.RecoveryKeys) == 0 {
		return nil, errors.New("cannot store a root key: the fleet has no recovery key; create one with roost hub " +
			"charter --fleet-key FILE --add-recovery-key recovery.key")
	}
	text, err := trust.EncodeKey(root)
	if err != nil {
		return nil, err
	}
	sealed := map[string][]byte{}
	for _, name := range f.Charter.RecoveryKeys {
		key, err := trust.ReadKey(name)
		if err != nil {
			return nil, err
		}
		sealed[name], err = trust.Seal(escrowPurpose, text, key)
		if err != nil {
			return nil, err
		}
	}
	return sealed, nil
}

// RootKey decrypts the root key in a verified admission.
func RootKey(a *api.Admission, recovery *ecdsa.PrivateKey) (*ecdsa.PrivateKey, error) {
	if a.Escrow == nil {
		return nil, fmt.Errorf("cannot find the root key of site %s: the fleet does not keep it; add it with roost "+
			"fleet root-key store", a.Name)
	}
	text, err := trust.Unseal(escrowPurpose, a.Escrow.RootKey[trust.ShowKey(&recovery.PublicKey)], recovery)
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt the root key of site %s: want one of the recovery keys that the fleet "+
			"had when it was stored", a.Name)
	}
	return trust.ParseKey(text)
}
