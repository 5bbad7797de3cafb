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

// siteKey is the purpose label under which the store's encryption key is wrapped for each controller and for the root
// key. Recipients are named by the fingerprints of their keys.
const siteKey = "site key"

// unlock returns the function that unwraps the site key with this controller's key. It returns nil if there is no key,
// as on a seed.
func unlock(own *ecdsa.PrivateKey) func(map[string][]byte) ([]byte, error) {
	if own == nil {
		return nil
	}
	return func(keys map[string][]byte) ([]byte, error) {
		wrapped := keys[trust.Fingerprint(own.Public()).Hex()]
		if wrapped == nil {
			return nil, errors.New("it was not wrapped for this controller")
		}
		return trust.Unseal(siteKey, wrapped, own)
	}
}

// recipients maps the name of each party that may read the site's records to a function that wraps the key for it.
type recipients = map[string]func(key []byte) ([]byte, error)

func addRecipient(to recipients, public crypto.PublicKey) {
	to[trust.Fingerprint(public).Hex()] = func(key []byte) ([]byte, error) { return trust.Seal(siteKey, key, public) }
}

// recipients returns this controller and the root key.
func (c *Config) recipients() recipients {
	out := recipients{}
	addRecipient(out, c.Authority.Root().PublicKey)
	if c.hostKey != nil {
		addRecipient(out, c.hostKey.Public())
	}
	return out
}

// enableEncryption encrypts the site's records, provided that all controllers can read them afterwards and none is on
// trial or rolling back.
func (c *Control) enableEncryption(ctx context.Context) error {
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
	return c.encryptAll(ctx, readers)
}

// share wraps the site key for all controllers in service, and for the joining host unless that is empty.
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

// readers returns the controllers in service that have reported their keys. It fails if a needed controller is not
// among them.
func (c *Control) readers(ctx context.Context, needed func(*api.Host) bool) (recipients, error) {
	out := c.config.recipients()
	err := c.store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if !h.Personality.RunsControlPlane() {
				continue
			}
			public, err := x509.ParsePKIXPublicKey(h.PublicKey)
			reads := err == nil && images.DigestOf(h.PublicKey) == h.Fingerprint
			switch {
			case h.Phase == api.InService && reads:
				addRecipient(out, public)
			case needed(h):
				return api.Busy.Errorf("waiting for the first report of %s", h.Name)
			}
		}
		return nil
	})
	return out, err
}
