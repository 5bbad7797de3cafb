package software

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// noteDecrypts records which releases of controllers can read encrypted records. When a host has left a release, nobody
// can tell any more.
func (m *Manager) noteDecrypts(ctx context.Context) error {
	note := func(tx *store.Tx) error {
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
		return note(tx)
	})
	if err != nil || !due {
		return err
	}
	_, err = m.config.Store.Update(ctx, note)
	return err
}

// unreadable returns why a host cannot return to a release: its control plane would find records that it cannot read.
// The caller says what was asked for.
func unreadable(tx *store.Tx, h *api.Host, to *api.Release) *api.Problem {
	if !tx.Encrypted() || !h.Personality.RunsControlPlane() {
		return nil
	}
	what := "records"
	if r := store.Releases().Get(tx, string(to.Digest)); r != nil && r.Decrypts {
		if r.DecryptsKubernetes || !tx.GuestEncrypted() {
			return nil
		}
		what = "Kubernetes objects"
	}
	return &api.Problem{
		Kind: api.Conflict,
		Detail: fmt.Sprintf("the site's %s were encrypted for its witness, and %s %s is not known to read them",
			what, to.Name, to.Version),
		Hint: "install a later release on it with roost update start --only " + h.Name,
	}
}
