package software

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// recordDecryption records which running releases of controllers can read encrypted records. This cannot be determined
// after a host has moved to another release.
func (m *Manager) recordDecryption(ctx context.Context) error {
	record := func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.PublicKey == nil || h.Software.Running == nil {
				continue
			}
			r := store.Releases().Get(tx, string(h.Software.Running.Digest))
			kubernetes := slices.Contains(h.Supports, api.EncryptedKubernetes)
			if r != nil && (!r.Decrypts || kubernetes && !r.DecryptsKubernetes) {
				r.Decrypts, r.DecryptsKubernetes = true, kubernetes || r.DecryptsKubernetes
				store.Releases().Put(tx, r)
			}
		}
		return nil
	}
	due := false
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		defer func() { due = tx.Changed() }()
		return record(tx)
	})
	if err != nil || !due {
		return err
	}
	_, err = m.config.Store.Update(ctx, record)
	return err
}

// unreadable returns a problem if a host cannot go back to a release because its control plane could not read the
// encrypted records. The caller prefixes the requested action.
func unreadable(tx *store.Tx, h *api.Host, to *api.Release) *api.Problem {
	if !tx.Encrypted() || !h.Personality.RunsControlPlane() {
		return nil
	}
	data := "records"
	if r := store.Releases().Get(tx, string(to.Digest)); r != nil && r.Decrypts {
		if r.DecryptsKubernetes || !tx.GuestEncrypted() {
			return nil
		}
		data = "Kubernetes objects"
	}
	return &api.Problem{
		Kind: api.Conflict,
		Detail: fmt.Sprintf("the site's %s were encrypted for its witness, and %s %s is not known to read them",
			data, to.Name, to.Version),
		Hint: "install a later release on it with roost update start --only " + h.Name,
	}
}
