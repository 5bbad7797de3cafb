package server

import (
	"encoding/json"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	pageDefault = 500
	pageLimit   = 2000
	pageBytes   = 8 << 20
)

// pager is a collection that can be listed page by page.
type pager[T any] interface {
	Page(tx *store.Tx, after string, limit int) (items []*T, next string)
}

// page lists one page of a table.
func page[T any](s *Server, table pager[T]) func(*call, *nothing) (*api.List[*T], error) {
	return pageFrom(s, "after", table)
}

// pageFrom is page with another name for the cursor parameter.
func pageFrom[T any](s *Server, cursor string, table pager[T]) func(*call, *nothing) (*api.List[*T], error) {
	return func(c *call, _ *nothing) (*api.List[*T], error) {
		query := c.request.URL.Query()
		limit := pageDefault
		if text := query.Get("limit"); text != "" {
			n, err := strconv.Atoi(text)
			if err != nil || n < 1 || n > pageLimit {
				return nil, api.Invalid.Errorf("cannot list: limit %q is not between 1 and %d", text, pageLimit)
			}
			limit = n
		}
		out := &api.List[*T]{Items: []*T{}}
		err := s.config.Store.View(c.ctx, func(tx *store.Tx) error {
			items, next := fitPage(func(limit int) ([]*T, string) {
				return table.Page(tx, query.Get(cursor), limit)
			}, limit)
			out.Items = append(out.Items, items...)
			out.Next = next
			out.Revision = tx.Revision()
			return nil
		})
		return out, err
	}
}

// fitPage shortens a page until clients accept it: they read at most 16 MiB of a response.
func fitPage[T any](page func(limit int) ([]*T, string), limit int) (items []*T, next string) {
	for {
		items, next = page(limit)
		b, err := json.Marshal(items)
		if err != nil || len(b) <= pageBytes || len(items) < 2 {
			return items, next
		}
		limit = len(items) / 2
	}
}
