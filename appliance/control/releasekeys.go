package control

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/release"
)

// depotTrust is the state of the site that decides which releases its depot accepts. nil accepts all.
type depotTrust struct {
	keys     []*ecdsa.PublicKey
	recorded []*store.Release
}

// readTrust returns the current state. Without quorum it returns the last one, because the depot must remain readable.
func (s *Depot) readTrust(ctx context.Context) *depotTrust {
	if s.keys == nil {
		return nil
	}
	if s.store != nil {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		t := &depotTrust{}
		if s.store.View(ctx, func(tx *store.Tx) error {
			root := cmp.Or(store.Sites().Get(tx, "site"), &api.Site{}).Root
			t.keys = trust.ReleaseKeys(s.keys, store.ReleaseKeys().Scan(tx), root, tx.Now())
			t.recorded = store.Releases().Scan(tx)
			return nil
		}) == nil {
			s.lastTrust.Store(t)
			return t
		}
	}
	return cmp.Or(s.lastTrust.Load(), &depotTrust{keys: s.keys})
}

// verify checks the signature that the site's hosts require. Each host verifies it again.
func (t *depotTrust) verify(b release.Bundle) error {
	if t == nil {
		return nil
	}
	if _, err := release.Verify(b, release.Policy{Keys: t.keys}); err != nil {
		return fmt.Errorf("no host of this site would accept it: %w", err)
	}
	return nil
}

// retain is like verify, but accepts a release that the site recorded before its key was retired. Such a release
// cannot be selected, but it is listed, mirrored and pruned like any other, and raises no alarm.
func (t *depotTrust) retain(b release.Bundle) error {
	err := t.verify(b)
	digest := images.DigestOf(b.Manifest)
	if errors.Is(err, release.ErrWrongKey) &&
		slices.ContainsFunc(t.recorded, func(r *store.Release) bool { return r.Digest == digest }) {
		return nil
	}
	return err
}

func (s *Depot) trusted(b release.Bundle) error  { return s.readTrust(context.Background()).verify(b) }
func (s *Depot) retained(b release.Bundle) error { return s.readTrust(context.Background()).retain(b) }
