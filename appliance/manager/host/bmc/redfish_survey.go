package bmc

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"roost/appliance/api"
)

// survey is one reading of a system's sensors or log. It continues after an error, so that one broken resource does not
// hide the others.
type survey struct {
	system *resource
	fetch  func(path string) (*resource, error)
	expand bool // the service can return a collection with its members

	sensors []api.Sensor
	err     error // the first one
	denied  bool  // further requests could lock the account
}

func (d *redfishDevice) survey(ctx context.Context) *survey {
	return &survey{system: d.system, fetch: func(path string) (*resource, error) { return d.client.get(ctx, path) }}
}

// get returns a resource, or an empty one. A dangling link is no error, because healthy BMCs have some.
func (s *survey) get(path string) *resource { return s.getIgnoring(path, http.StatusNotFound) }

// getOptional is like get, for a resource that may need a license or a higher privilege.
func (s *survey) getOptional(path string) *resource {
	return s.getIgnoring(path, http.StatusNotFound, http.StatusForbidden)
}

func (s *survey) getIgnoring(path string, codes ...int) *resource {
	if s.denied {
		return &resource{}
	}
	r, err := s.fetch(path)
	if err != nil && !hasStatus(err, codes...) {
		s.err = cmp.Or(s.err, fmt.Errorf("cannot read %s: %w", path, err))
		s.denied = hasStatus(err, http.StatusUnauthorized)
	}
	return r
}

func (s *survey) members(l link) iter.Seq[*resource] { return members(s.get(l.Path), s.get) }

// expanded is like members, with a single request if the service supports that.
func (s *survey) expanded(l link) iter.Seq[*resource] {
	if s.expand && l.Path != "" && !s.denied {
		page, err := s.fetch(l.Path + "?$expand=.")
		s.expand = err == nil
		if len(page.Members) > 0 {
			return members(page, s.get)
		}
	}
	return s.members(l)
}

// chassis returns the chassis of the host, first those that it links. Unless the BMC is shared, they all belong to it,
// including those of a GPU board that appears as a system of its own.
func (s *survey) chassis(shared bool) (out []*resource) {
	own := s.system.Links.Chassis
	for _, l := range own {
		out = append(out, s.get(l.Path))
	}
	others := func(path string) *resource {
		if slices.ContainsFunc(own, link{path}.same) {
			return &resource{}
		}
		return s.getOptional(path)
	}
	for c := range members(s.get(serviceRoot+"Chassis"), others) {
		linked := slices.ContainsFunc(c.Links.ComputerSystems, s.system.same) ||
			len(c.Links.ComputerSystems) == 0 && slices.ContainsFunc(own, c.Links.ContainedBy.same)
		if (linked || !shared) && !slices.ContainsFunc(own, c.same) {
			out = append(out, c)
		}
	}
	return out
}
