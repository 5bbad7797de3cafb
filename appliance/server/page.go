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

// pages is what can be listed in part.
type pages[T any] interface {
	Page(tx *store.Tx, after string, limit int) (items []*T, next string)
}

// page lists one page of a table.
func page[T any](s *Server, table pages[T]) func(*call, *nothing) (*api.List[*T], error) {
	return pageFrom(s, "after", table)
}

// pageFrom is page with another name for the query parameter that says where the page begins.
func pageFrom[T any](s *Server, position string, table pages[T]) func(*call, *nothing) (*api.List[*T], error) {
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
			items, next := fitting(func(limit int) ([]*T, string) {
				return table.Page(tx, query.Get(position), limit)
			}, limit)
			out.Items, out.Next, out.Revision = append(out.Items, items...), next, tx.Revision()
			return nil
		})
		return out, err
	}
}

// fitting returns as long a page as clients take: they read 16 MiB of an answer at most.
func fitting[T any](page func(limit int) ([]*T, string), limit int) (items []*T, next string) {
	for {
		items, next = page(limit)
		b, err := json.Marshal(items)
		if err != nil || len(b) <= pageBytes || len(items) < 2 {
			return items, next
		}
		limit = len(items) / 2
	}
}
