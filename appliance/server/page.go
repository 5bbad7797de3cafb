package server

import (
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/rest"
	"roost/appliance/store"
)

const (
	pageDefault = 500
	pageLimit   = 2000
	pageMax     = 20_000 // items, with the parameter max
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
		limit, err := pageSize(c)
		if err != nil {
			return nil, err
		}
		from := c.request.URL.Query().Get(cursor)
		out := &api.List[*T]{Items: []*T{}}
		err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
			items, next := table.Page(tx, from, limit)
			if n := rest.Fitting(items); n < len(items) {
				items, next = shorten(tx, table, from, items[:n])
			}
			out.Items = append(out.Items, items...)
			out.Next = next
			out.Revision = tx.Revision()
			return nil
		})
		return out, err
	}
}

// shorten returns the page that has only the first items of a longer one.
func shorten[T any](tx *store.Tx, table pager[T], from string, first []*T) (items []*T, next string) {
	if t, ok := table.(interface{ Cursor(last *T) string }); ok {
		return first, t.Cursor(first[len(first)-1])
	}
	return table.Page(tx, from, len(first)) // only the table knows the cursor
}

// pageSize returns the number of items that a call asks for. Release 0.4 refuses a limit above pageLimit, but ignores
// max, so a client sends both.
func pageSize(c *call) (int, error) {
	limit, err := count(c, "limit", pageLimit, pageDefault)
	if err != nil {
		return 0, err
	}
	return count(c, "max", pageMax, limit)
}

// count returns a query parameter that is a number of items, or fallback if it is absent.
func count(c *call, name string, most, fallback int) (int, error) {
	text := c.request.URL.Query().Get(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, api.Invalid.Errorf("cannot list: %s %q is not between 1 and %d", name, text, most)
	}
	return n, nil
}

// sinceOf returns the query parameter since, or the zero time if it is absent.
func sinceOf(c *call) (time.Time, error) {
	text := c.request.URL.Query().Get("since")
	if text == "" {
		return time.Time{}, nil
	}
	since, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return since, api.Invalid.Errorf("cannot list: since is %q, not a time such as 2026-12-20T10:00:00Z", text)
	}
	return since, nil
}
