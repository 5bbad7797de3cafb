package control

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// siteKey is the purpose for which the key of the site's records is encrypted for each controller, and for who has
// the root key. Readers are named by the fingerprints of their keys.
const siteKey = "site key"

// unlock returns how a controller gets the key of the site's records with its own; nil without one, as on a seed.
func unlock(own *ecdsa.PrivateKey) func(map[string][]byte) ([]byte, error) {
	if own == nil {
		return nil
	}
	return func(keys map[string][]byte) ([]byte, error) {
		locked := keys[trust.Fingerprint(own.Public()).Hex()]
		if locked == nil {
			return nil, errors.New("it was not made for this controller")
		}
		return trust.Unseal(siteKey, locked, own)
	}
}

// holders are who may read the site's records, by name, and how the key is encrypted for them.
type holders = map[string]func(key []byte) ([]byte, error)

func addHolder(to holders, public crypto.PublicKey) {
	to[trust.Fingerprint(public).Hex()] = func(key []byte) ([]byte, error) { return trust.Seal(siteKey, key, public) }
}

// holders are this controller and who has the root key.
func (c *Config) holders() holders {
	out := holders{}
	addHolder(out, c.Authority.Root().PublicKey)
	if c.node != nil {
		addHolder(out, c.node.Public())
	}
	return out
}

// seal encrypts the site's records, if all its controllers can read them then, and none may yet return to the
// release before.
func (c *Control) seal(ctx context.Context) error {
	err := c.store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.Personality.RunsControlPlane() && (h.Software.Trial || h.Software.Rollback != "") {
				return api.Busy.Errorf("waiting for %s, which has a release on trial or rolls back", h.Name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	readers, err := c.readers(ctx, func(h *api.Host) bool { return h.Phase == api.InService })
	if err != nil {
		return err
	}
	return c.sealAll(ctx, readers)
}

// share gives the key of encrypted records to all controllers in service, and to one that joins; host may be empty.
func (c *Control) share(ctx context.Context, host string) error {
	if key, err := c.store.SiteKey(ctx); err != nil || key == nil {
		return err
	}
	readers, err := c.readers(ctx, func(h *api.Host) bool { return h.ID == host })
	if err != nil {
		return err
	}
	return c.store.Share(ctx, readers)
}

// readers returns the site's controllers in service whose release can read encrypted records. Those that are needed
// must be among them.
func (c *Control) readers(ctx context.Context, needed func(*api.Host) bool) (holders, error) {
	out := c.config.holders()
	err := c.store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if !h.Personality.RunsControlPlane() {
				continue
			}
			public, err := x509.ParsePKIXPublicKey(h.PublicKey)
			reads := err == nil && images.DigestOf(h.PublicKey) == h.Fingerprint
			switch {
			case h.Phase == api.InService && reads:
				addHolder(out, public)
			case !needed(h):
			case h.Phase != api.InService:
				return api.Busy.Errorf("waiting for the first report of %s", h.Name)
			default:
				return &api.Problem{
					Kind:   api.Conflict,
					Detail: "a witness needs encrypted records, which the release on " + h.Name + " cannot read",
					Hint:   "update it with roost update start",
				}
			}
		}
		return nil
	})
	return out, err
}
