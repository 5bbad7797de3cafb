package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/hpke"
	"errors"
	"fmt"
)

// Seal encrypts a short secret (RFC 9180) for the holder of a key: a host, or the owner of the site's root key. The
// purpose provides domain separation.
//
// The keys of a site are also used for signing. Using one P-256 key for both is sound (Degabriele et al., "On the
// Joint Security of Encryption and Signature in EMV", 2012).
func Seal(purpose string, secret []byte, to crypto.PublicKey) ([]byte, error) {
	public, ok := to.(*ecdsa.PublicKey)
	if !ok {
		return nil, errors.New("cannot seal a secret: the key of its recipient is not an ECDSA key")
	}
	point, err := public.ECDH()
	if err != nil {
		return nil, fmt.Errorf("cannot seal a secret: %w", err)
	}
	key, err := hpke.NewDHKEMPublicKey(point)
	if err != nil {
		return nil, fmt.Errorf("cannot seal a secret: %w", err)
	}
	sealed, err := hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES256GCM(), sealInfo(purpose), secret)
	if err != nil {
		return nil, fmt.Errorf("cannot seal a secret: %w", err)
	}
	return sealed, nil
}

// Unseal decrypts what [Seal] encrypted for this key.
func Unseal(purpose string, sealed []byte, own *ecdsa.PrivateKey) ([]byte, error) {
	scalar, err := own.ECDH()
	if err != nil {
		return nil, fmt.Errorf("cannot open a sealed secret: %w", err)
	}
	key, err := hpke.NewDHKEMPrivateKey(scalar)
	if err != nil {
		return nil, fmt.Errorf("cannot open a sealed secret: %w", err)
	}
	secret, err := hpke.Open(key, hpke.HKDFSHA256(), hpke.AES256GCM(), sealInfo(purpose), sealed)
	if err != nil {
		return nil, fmt.Errorf("cannot open a sealed secret: %w", err)
	}
	return secret, nil
}

func sealInfo(purpose string) []byte { return []byte("roost " + purpose + " v1") }
