package software

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/release"
)

// maxTrustedKeys limits the added keys, which are part of every host's orders.
const maxTrustedKeys = 8

func keyIDs(keys ...*ecdsa.PublicKey) (ids []images.Digest) {
	for _, key := range keys {
		ids = append(ids, images.Digest(release.KeyID(key)))
	}
	return ids
}

// ReleaseKeys lists the release keys of this controller's image, and those that admins have added or revoked.
func (m *Manager) ReleaseKeys(ctx context.Context) (*api.List[api.ReleaseKey], error) {
	out := &api.List[api.ReleaseKey]{}
	return out, m.config.Store.View(ctx, func(tx *store.Tx) error {
		out.Items = m.releaseKeys(tx)
		out.Revision = tx.Revision()
		return nil
	})
}

func (m *Manager) releaseKeys(tx *store.Tx) []api.ReleaseKey {
	list := []api.ReleaseKey{}
	for _, id := range keyIDs(m.config.Keys...) {
		list = append(list, api.ReleaseKey{ID: id, State: api.KeyBuiltIn})
	}
	for _, k := range store.ReleaseKeys().List(tx) {
		if k.State == api.KeyTrusted && !tx.Now().Before(k.Expires) {
			k.State = api.KeyExpired
		}
		if i := slices.IndexFunc(list, func(have api.ReleaseKey) bool { return have.ID == k.ID }); i < 0 {
			list = append(list, *k)
		} else if k.State != api.KeyExpired {
			list[i] = *k
		}
	}
	return list
}

// TrustKey makes the site and its hosts accept releases of a key that the site's root has endorsed.
func (m *Manager) TrustKey(ctx context.Context, by store.Actor, want *api.ReleaseKey) (*api.ReleaseKey, error) {
	k := *want
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		key, err := trust.VerifyReleaseKey(want, cmp.Or(store.Sites().Get(tx, "site"), &api.Site{}).Root, tx.Now())
		if err != nil {
			return api.Invalid.Errorf("cannot trust the release key: %v", err)
		}
		k.ID = keyIDs(key)[0]
		k.State = api.KeyTrusted
		k.By = by.Name
		k.Time = tx.Now()
		k.PublicKey = string(release.SplitKeys([]byte(want.PublicKey))[0])
		others := slices.DeleteFunc(m.releaseKeys(tx), func(have api.ReleaseKey) bool {
			return have.State != api.KeyTrusted || have.ID == k.ID
		})
		if len(others) >= maxTrustedKeys {
			return conflict(fmt.Sprintf("cannot trust more than %d further release keys", maxTrustedKeys),
				"remove one with roost release key revoke")
		}
		store.ReleaseKeys().Put(tx, &k)
		tx.Audit(by, "trust release key", "site", fmt.Sprintf("%s until %s", k.ID, k.Expires.Format(time.RFC3339)))
		return nil
	})
	return &k, err
}

// RevokeKey makes the site and its hosts refuse releases of a key, even if their images have it. ref is a prefix of a
// listed key's ID, or any complete ID.
func (m *Manager) RevokeKey(
	ctx context.Context, by store.Actor, ref string, want *api.KeyRevocation,
) (*api.ReleaseKey, error) {
	releases, err := m.config.Depot.Releases(ctx)
	if err != nil {
		return nil, err
	}
	k := &api.ReleaseKey{State: api.KeyRevoked, By: by.Name}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) (err error) {
		list := m.releaseKeys(tx)
		k.ID, err = findKey(list, ref)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(list, func(other api.ReleaseKey) bool {
			return other.ID != k.ID && (other.State == api.KeyBuiltIn || other.State == api.KeyTrusted)
		}) {
			return conflict("cannot revoke the site's only release key", "first add one with roost release key trust")
		}
		if user := userOfKey(tx, k.ID, releases); user != "" && !want.Force {
			return conflict("cannot revoke the release key: "+user,
				"update until both slots of each host have another key, or use --force if the key has leaked")
		}
		k.Time = tx.Now()
		store.ReleaseKeys().Put(tx, k)
		tx.Audit(by, "revoke release key", "site", string(k.ID))
		return nil
	})
	return k, err
}

func findKey(list []api.ReleaseKey, ref string) (images.Digest, error) {
	prefix := "sha256:" + strings.TrimPrefix(ref, "sha256:")
	if id, err := images.ParseDigest(prefix); err == nil {
		return id, nil
	}
	for _, k := range list {
		if len(prefix) >= len("sha256:")+12 && strings.HasPrefix(string(k.ID), prefix) {
			return k.ID, nil
		}
	}
	return "", api.NotFound.Errorf("cannot find release key %.80q: want an ID that roost release key list shows", ref)
}

// userOfKey describes a release in use that the key has signed, or returns "".
func userOfKey(tx *store.Tx, id images.Digest, depot []api.Release) string {
	for _, h := range store.Hosts().Scan(tx) {
		for _, r := range []*api.Release{h.Software.Running, h.Software.Fallback} {
			if r != nil {
				depot = append(slices.Clip(depot), *r)
			}
		}
	}
	inUse := used(tx)
	for _, r := range depot {
		switch why := inUse[r.Digest]; {
		case why == "":
		case r.Signers == nil:
			return fmt.Sprintf("the key of %s %s is unknown, and %s", r.Name, r.Version, why)
		case r.Signers.Release == id:
			return fmt.Sprintf("it signed %s %s, and %s", r.Name, r.Version, why)
		}
	}
	return ""
}

// keyNotes returns a note for each release key that hosts stop trusting with a release.
func keyNotes(to *api.Release, hosts []*api.Host) (list []string) {
	for _, h := range hosts {
		if from := h.Software.Running; from != nil && from.Signers != nil && to.Signers != nil {
			for _, id := range from.Signers.Trusts {
				if !slices.Contains(to.Signers.Trusts, id) {
					list = append(list, fmt.Sprintf("afterwards, hosts refuse the releases of key %.19s", id))
				}
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}
