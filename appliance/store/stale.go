package store

import (
	"context"
	"sync/atomic"

	"roost/appliance/api"
)

type staleKey struct{}

// AllowStale returns a context in which [Store.View] reads this member's own copy if there is no quorum, and then sets
// stale. Once stale is set, View does not wait for quorum again. Updates need quorum as always.
func (s *Store) AllowStale(ctx context.Context, stale *atomic.Bool) context.Context {
	return context.WithValue(ctx, staleKey{}, stale)
}

// Stale reports whether the views of a context from [Store.AllowStale] read this member's own copy.
func (s *Store) Stale(ctx context.Context) bool {
	stale, allowed := ctx.Value(staleKey{}).(*atomic.Bool)
	return allowed && stale.Load()
}

// View runs f on the newest revision, with a linearizable read; but see [Store.AllowStale]. Puts and deletes in f are
// discarded.
func (s *Store) View(ctx context.Context, f func(tx *Tx) error) error {
	if s.Stale(ctx) {
		return s.LocalView(ctx, f)
	}
	tx, err := s.begin(ctx)
	if stale, allowed := ctx.Value(staleKey{}).(*atomic.Bool); allowed && api.Busy.In(err) {
		stale.Store(true)
		return s.LocalView(ctx, f)
	}
	return view(tx, err, f)
}
