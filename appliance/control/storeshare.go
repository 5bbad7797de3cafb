package control

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// storeShare applies Kubernetes' share of the store, and raises an alarm before it is used up.
type storeShare struct {
	control  *Control
	severity api.Severity // severity of the alarm in the previous round
}

func (c *Control) storeShareModule() module {
	share := &storeShare{control: c}
	return module{loops: []loop{{name: "store share", reconcile: share.Ensure, every: 5 * time.Second}}}
}

// Ensure runs one round. A share that cannot be applied yet, such as one from a restored configuration, waits.
func (s *storeShare) Ensure(ctx context.Context) error {
	c := s.control
	usage, err := c.store.Usage(ctx)
	if err != nil {
		return err
	}
	changed := false
	reconcile := func(tx *store.Tx) error {
		site := c.configs.Site(tx)
		if site == nil {
			return nil
		}
		k := site.Config.Kubernetes
		if share := k.RaisedStoreShare(); share != tx.RaisedShare() && config.CheckStoreShare(tx, share) == nil {
			tx.SetRaisedShare(share)
		}
		var conditions []api.Condition
		if k != nil {
			conditions = s.conditions(fault.ReadKinds(tx), usage)
		}
		tx.Reconcile("store-share", "kubernetes", conditions)
		changed = tx.Changed()
		return nil
	}
	if err := c.store.View(ctx, reconcile); err != nil || !changed {
		return err
	}
	_, err = c.store.Update(ctx, reconcile)
	return err
}

func (s *storeShare) conditions(kinds *fault.Kinds, u store.Usage) []api.Condition {
	used := 100 * float64(u.Bytes) / float64(u.Share)
	c, exceeded := kinds.Measure("kubernetes-store-full", "kubernetes", nil, used, s.severity,
		fmt.Sprintf("Kubernetes uses %.0f %% of its %d MiB in the site's store", used, u.Share>>20))
	s.severity = c.Severity
	if !exceeded {
		return nil
	}
	return []api.Condition{c}
}
