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

// hasKubernetes reports whether the store holds Kubernetes objects, or soon will.
func (c *Control) hasKubernetes(tx *store.Tx) bool {
	return c.configs.Components(tx).Kubernetes != nil || tx.HasKeys(kubernetes.StorePrefix)
}

// encryptAll encrypts the site's records, and its Kubernetes objects if it has any.
func (c *Control) encryptAll(ctx context.Context, readers recipients) error {
	cluster := false
	err := c.store.View(ctx, func(tx *store.Tx) error {
		cluster = c.hasKubernetes(tx)
		return nil
	})
	switch {
	case err != nil:
		return err
	case !cluster:
		return c.store.EnableEncryption(ctx, readers)
	}
	return c.store.EnableGuestEncryption(ctx, readers, kubernetes.StorePrefix)
}

// ensureEncryption handles a witness that joined before Kubernetes was encrypted, such as before the site had
// Kubernetes. It encrypts the objects, and then removes the witness from the cluster, because its log still holds
// plaintext. The witness deletes its copy and rejoins. An alarm is active until then.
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
	reconcile := func(tx *store.Tx) error {
		changed = tx.Reconcile("encryption", "kubernetes", faults.Conditions())
		return nil
	}
	if err := c.store.View(ctx, reconcile); err != nil || !changed {
		return err
	}
	_, err = c.store.Update(ctx, reconcile)
	return err
}

func (c *Control) replaceWitness(ctx context.Context, member string) error {
	if err := c.enableEncryption(ctx); err != nil {
		return err
	}
	if slices.ContainsFunc(c.store.Members(ctx), func(m store.Member) bool { return !m.Reachable }) {
		return api.Busy.Errorf("waiting for all controllers and the witness to answer")
	}
	c.config.Log.Info("the witness rejoins to replace its copy of Kubernetes with an encrypted one")
	return c.store.Remove(ctx, member)
}
