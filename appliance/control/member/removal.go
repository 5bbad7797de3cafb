package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// OpenStore calls open, which waits for quorum. It cancels the call and returns [store.ErrNotMember] if this node turns
// out to be removed from the cluster.
func (n *Node) OpenStore(ctx context.Context, open func(context.Context) error) error {
	opening, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		if err := n.watchRemoval(opening, func(context.Context) bool { return false }); err != nil {
			cancel(err)
		}
	}()
	err := open(opening)
	if cause := context.Cause(opening); err != nil && errors.Is(cause, store.ErrNotMember) {
		err = cause
	}
	cancel(nil)
	<-watched
	return err
}

// WatchRemoval returns [store.ErrNotMember] when this node is no longer a member of the site's cluster, and nil when
// ctx ends. etcd notifies a member of an ordinary removal. But if the site was restored while this node was off, the
// others form a new cluster, and this node would wait for their votes forever.
func (n *Node) WatchRemoval(ctx context.Context, s *store.Store) error {
	return n.watchRemoval(ctx, func(ctx context.Context) bool {
		return slices.ContainsFunc(s.Members(ctx), func(m store.Member) bool { return m.IsLeader })
	})
}

func (n *Node) watchRemoval(ctx context.Context, hasLeader func(context.Context) bool) error {
	for sleep.Aligned(ctx, n.RemovalInterval) {
		if hasLeader(ctx) {
			continue
		}
		if err := n.checkMembership(ctx); api.Gone.In(err) {
			return fmt.Errorf("%w: %w", store.ErrNotMember, err)
		}
	}
	return nil
}

// checkMembership asks the active controller whether this node is still a member. If not, the error is of kind
// [api.Gone].
func (n *Node) checkMembership(ctx context.Context) error {
	id, _, err := store.MemberIn(n.Dir)
	if err != nil || id == "" {
		return err
	}
	_, _, err = n.requestJoin(ctx, id)
	return err
}

// Rejoin moves the data of a removed or damaged member aside, and joins the cluster as a new member. While no other
// controller is active the data stays, because it may be needed for quorum, and the next start tries to open it again.
func (n *Node) Rejoin(ctx context.Context, cause error) error {
	if err := n.checkMembership(ctx); err != nil && !api.Gone.In(err) {
		n.Log.Warn("cannot open the store, and no other controller is active", "cause", cause, "error", err)
		n.Report(cause)
		sleep.For(ctx, 5*joinRetry)
		return store.ClearDamaged(n.Dir)
	}
	n.Log.Warn("rejoining the cluster", "cause", cause)
	if err := store.MoveAside(n.Dir, time.Now()); err != nil {
		return err
	}
	if !sleep.For(ctx, joinRetry) { // avoids a busy loop if the granted membership is unusable
		return ctx.Err()
	}
	_, err := n.awaitMembership(ctx, "", nil)
	return err
}
