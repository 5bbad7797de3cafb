package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api/poll/call"
	"roost/appliance/component/kubernetes"
	"roost/appliance/store"
)

const flushTimeout = 20 * time.Second

// claimFlusher has hosts write what their pods have written to Ceph.
type claimFlusher struct {
	store  *store.Store
	claims func(context.Context) ([]kubernetes.Claim, error)
	hosts  *call.Caller[string, struct{}]
}

// flush does nothing for a claim that no pod uses, or that is not a file system in RBD.
func (f claimFlusher) flush(ctx context.Context, namespace, name string) error {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	all, err := f.claims(ctx)
	i := slices.IndexFunc(all, func(c kubernetes.Claim) bool {
		return c.Namespace == namespace && c.Name == name && c.Host != "" && c.Storage == kubernetes.InRBD &&
			c.Format != "Block"
	})
	if err != nil || i < 0 {
		return err
	}
	var id string
	err = f.store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.Name == all[i].Host {
				id = h.ID
				return nil
			}
		}
		return fmt.Errorf("cannot find host %s", all[i].Host)
	})
	if err == nil {
		_, err = f.hosts.Call(ctx, id, all[i].Handle)
	}
	return err
}
