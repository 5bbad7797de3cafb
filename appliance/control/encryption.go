package control

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes"
	"roost/appliance/store"
)

// hasKubernetes reports whether the store has objects of Kubernetes, or is about to.
func (c *Control) hasKubernetes(tx *store.Tx) bool {
	return c.configs.Components(tx).Kubernetes != nil || tx.HasKeys(kubernetes.StorePrefix)
}

// mayEncryptKubernetes returns nil if encrypting the objects of Kubernetes takes no rollback away from a controller, or
// the configuration accepts that.
func (c *Control) mayEncryptKubernetes(tx *store.Tx) error {
	if u := store.Updates().Last(tx); u != nil && u.State != api.Done {
		return api.Busy.Errorf("waiting for update %s to end before Kubernetes is encrypted", u.ID)
	}
	k := c.configs.Components(tx).Kubernetes
	for _, h := range store.Hosts().Scan(tx) {
		fallback := h.Software.Fallback
		switch {
		case !h.Personality.RunsControlPlane() || h.Phase != api.InService:
		case h.Software.Trial || h.Software.Rollback != "":
			return api.Busy.Errorf("waiting for %s, which has a release on trial or rolls back", h.Name)
		case !slices.Contains(h.Supports, api.EncryptedKubernetes):
			return api.Conflict.Errorf("the release on %s cannot read encrypted objects of Kubernetes; update it",
				h.Name)
		case fallback == nil || k != nil && k.EncryptForWitness:
		default:
			if r := store.Releases().Get(tx, string(fallback.Digest)); r == nil || !r.DecryptsKubernetes {
				return api.Conflict.Errorf("once Kubernetes is encrypted for the witness, %s cannot roll back to "+
					"%s %s; to accept that, set kubernetes.encryptForWitness to true",
					h.Name, fallback.Name, fallback.Version)
			}
		}
	}
	return nil
}

// sealAll encrypts the site's records, and the objects of Kubernetes if it has any.
func (c *Control) sealAll(ctx context.Context, readers holders) error {
	cluster := false
	err := c.store.View(ctx, func(tx *store.Tx) error {
		if cluster = c.hasKubernetes(tx); cluster && !tx.GuestEncrypted() {
			return c.mayEncryptKubernetes(tx) // before the records are encrypted, which ends rollbacks too
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case !cluster:
		return c.store.Seal(ctx, readers)
	}
	return c.store.SealGuest(ctx, readers, kubernetes.StorePrefix, c.mayEncryptKubernetes)
}

// ensureEncryption handles a witness that joined before Kubernetes was encrypted: with an earlier release, or before
// the site had Kubernetes. It encrypts the objects when it may, and then removes the witness's member, because its log
// keeps plain values. The witness deletes its copy and joins again. There is an alarm until then.
func (c *Control) ensureEncryption(ctx context.Context) error {
	exposed, err := c.store.ExposedWitnesses(ctx)
	if err == nil && len(exposed) > 0 {
		err = c.store.View(ctx, func(tx *store.Tx) error {
			if !c.hasKubernetes(tx) {
				exposed = nil
			}
			return nil
		})
	}
	if err != nil {
		return err
	}
	faults := &component.Faults{}
	if len(exposed) > 0 {
		if err := c.replaceWitness(ctx, exposed[0]); err != nil {
			faults.Add("kubernetes-unencrypted", "kubernetes", nil,
				fmt.Sprintf("the witness can read the objects of Kubernetes: %v", err))
		}
	}
	changed := false
	settle := func(tx *store.Tx) error {
		changed = tx.Settle("encryption", "kubernetes", faults.Conditions())
		return nil
	}
	if err := c.store.View(ctx, settle); err != nil || !changed {
		return err
	}
	_, err = c.store.Update(ctx, settle)
	return err
}

func (c *Control) replaceWitness(ctx context.Context, member string) error {
	if err := c.seal(ctx); err != nil {
		return err
	}
	if slices.ContainsFunc(c.store.Members(ctx), func(m store.Member) bool { return !m.Answers }) {
		return api.Busy.Errorf("waiting for all controllers and the witness to answer")
	}
	c.config.Log.Info("the witness joins again, to replace its copy of Kubernetes with an encrypted one")
	return c.store.Remove(ctx, member)
}
