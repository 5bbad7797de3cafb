package trust

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/images"
	"roost/images/release"
)

const releaseKeyKind = "release key" // frozen: part of the signed statement

// parseReleaseKey returns the public key, and the document that its endorsement signs.
func parseReleaseKey(k *api.ReleaseKey) (*ecdsa.PublicKey, []byte, error) {
	keys, err := release.ParseKeys([]byte(k.PublicKey))
	if err != nil || len(keys) != 1 {
		return nil, nil, errors.New("want one public ECDSA P-256 key in PEM, such as release.pub of a key set")
	}
	return keys[0], fmt.Appendf(nil, "%s %d", release.KeyID(keys[0]), k.Expires.Unix()), nil
}

// EndorseReleaseKey signs a release key with the site's root. Hosts do not accept the signature of a controller, which
// could otherwise make them run any code.
func (a *Authority) EndorseReleaseKey(publicKey []byte, expires time.Time) (*api.ReleaseKey, error) {
	k := &api.ReleaseKey{PublicKey: string(publicKey), Expires: expires.UTC().Truncate(time.Second)}
	_, document, err := parseReleaseKey(k)
	if err != nil {
		return nil, err
	}
	signature, err := a.Sign(releaseKeyKind, document)
	if err != nil {
		return nil, err
	}
	k.Endorsement = signature.Signature
	return k, nil
}

// VerifyReleaseKey returns the public key if the root, which is in PEM, has endorsed it for this time.
func VerifyReleaseKey(k *api.ReleaseKey, root string, now time.Time) (*ecdsa.PublicKey, error) {
	key, document, err := parseReleaseKey(k)
	if err != nil {
		return nil, err
	}
	roots, _ := certificate.ParseChain([]byte(root))
	if len(roots) == 0 || (&Signature{Signature: k.Endorsement}).Verify(releaseKeyKind, document, roots[0]) != nil {
		return nil, errors.New("the site's root key has not endorsed it")
	}
	if !now.Before(k.Expires) {
		return nil, errors.New("its endorsement has expired")
	}
	return key, nil
}

// ReleaseKeys returns the keys of an image, with the additions and revocations of the site's admins.
func ReleaseKeys(image []*ecdsa.PublicKey, changes []*api.ReleaseKey, root string, now time.Time) []*ecdsa.PublicKey {
	keys := slices.Clone(image)
	for _, k := range changes {
		same := func(key *ecdsa.PublicKey) bool { return images.Digest(release.KeyID(key)) == k.ID }
		switch {
		case k == nil:
		case k.State == api.KeyRevoked:
			keys = slices.DeleteFunc(keys, same)
		case now.Before(k.Expires) && !slices.ContainsFunc(keys, same):
			if key, err := VerifyReleaseKey(k, root, now); err == nil {
				keys = append(keys, key)
			}
		}
	}
	return keys
}
