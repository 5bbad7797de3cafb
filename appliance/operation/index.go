package operation

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Source publishes operations. A [Runner] has one, and a state machine derives one from its own records.
type Source struct {
	Tables []string                        // kinds of the store's records from which List derives them
	List   func(*store.Tx) []api.Operation // in any order; each has an ID that no other source uses
	// Cancel cancels an operation, and returns it. It is nil if none can be canceled.
	Cancel func(ctx context.Context, by store.Actor, id string) (*api.Operation, error)
}

// Index has the operations of all sources of a site.
type Index struct {
	store   *store.Store
	sources []Source
}

// NewIndex returns the index of the sources.
func NewIndex(s *store.Store, sources ...Source) *Index { return &Index{store: s, sources: sources} }

// Tables returns the kinds of the store's records whose changes can change an operation, for [store.Store.Follow] and
// for the events of [store.Store.Watch].
func (x *Index) Tables() (tables []string) {
	for _, source := range x.sources {
		tables = append(tables, source.Tables...)
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

// List returns all operations, except those that are part of another.
func (x *Index) List(ctx context.Context) (*api.Operations, error) {
	out := &api.Operations{Items: []api.Operation{}}
	err := x.store.View(ctx, func(tx *store.Tx) error {
		for _, source := range x.sources {
			out.Items = append(out.Items, source.List(tx)...)
		}
		return nil
	})
	out.Items = slices.DeleteFunc(out.Items, func(op api.Operation) bool { return op.PartOf != "" })
	sortByAge(out.Items)
	return out, err
}

// Get returns one operation.
func (x *Index) Get(ctx context.Context, id string) (*api.Operation, error) {
	op, _, err := x.locate(ctx, id)
	return op, err
}

// Cancel cancels an operation, or the one of which it is a part, and returns the canceled one.
func (x *Index) Cancel(ctx context.Context, by store.Actor, id string) (*api.Operation, error) {
	op, source, err := x.locate(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case op.PartOf != "":
		return x.Cancel(ctx, by, op.PartOf)
	case source.Cancel == nil:
		return nil, notCancelable(op)
	}
	return source.Cancel(ctx, by, id)
}

func (x *Index) locate(ctx context.Context, id string) (op *api.Operation, source Source, err error) {
	err = x.store.View(ctx, func(tx *store.Tx) error {
		for _, source = range x.sources {
			op = find(source.List(tx), id)
			if op != nil {
				return nil
			}
		}
		return notFound(id)
	})
	return op, source, err
}
