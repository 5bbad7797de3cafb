package server

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// Fleet manages the site's membership in a fleet.
type Fleet interface {
	Membership(context.Context) (*api.FleetMembership, error)
	// SetMembership joins a fleet, or leaves it if want is nil.
	SetMembership(ctx context.Context, by store.Actor, want *api.FleetMembership) (*api.FleetMembership, error)
	// Move begins a move to another fleet, and returns the present membership.
	Move(ctx context.Context, by store.Actor, want *api.FleetMembership) (*api.FleetMembership, error)
	ApplyOrder(context.Context, store.Actor, *api.FleetDocuments) (*api.FleetMembership, error)
	SignedReport(context.Context) (*api.SignedReport, error)
}

const documentsLimit = 2 << 20 // bytes

// FleetRoutes returns the routes of the site's membership in a fleet.
func FleetRoutes(f Fleet) Routes {
	const path = "/v1/site/membership"
	membership := func(c *call, _ *nothing) (*api.FleetMembership, error) { return f.Membership(c.ctx) }
	report := func(c *call, _ *nothing) (*api.SignedReport, error) { return f.SignedReport(c.ctx) }
	order := func(c *call, in *api.FleetDocuments) (*api.FleetMembership, error) {
		return f.ApplyOrder(c.ctx, c.by, in)
	}
	leave := func(c *call, _ *nothing) (*api.FleetMembership, error) { return f.SetMembership(c.ctx, c.by, nil) }
	join := func(c *call, want *api.FleetMembership) (*api.FleetMembership, error) {
		if err := checkKeepsPath(c, f, want); err != nil {
			return nil, err
		}
		return f.SetMembership(c.ctx, c.by, want)
	}
	move := func(c *call, want *api.FleetMembership) (*api.FleetMembership, error) {
		if err := checkKeepsPath(c, f, want); err != nil {
			return nil, err
		}
		return f.Move(c.ctx, c.by, want)
	}
	routes := Routes{
		on(http.MethodGet, path, reader, "showMembership", membership).activeOnly(),
		on(http.MethodPut, path, admin, "joinFleet", join).
			audited("join fleet").reads("force").maxBody(documentsLimit),
		on(http.MethodPost, path+"/move", admin, "moveToFleet", move).
			audited("move to fleet").reads("force").maxBody(documentsLimit),
		on(http.MethodDelete, path, admin, "leaveFleet", leave).audited("leave fleet"),
		on(http.MethodPost, path+"/order", operator, "applyOrder", order).
			audited("apply order").maxBody(documentsLimit),
		on(http.MethodGet, path+"/report", reader, "showSignedReport", report).activeOnly(),
	}
	for i, r := range routes {
		routes[i] = r.seedCannot("use a fleet")
	}
	return routes
}

// checkKeepsPath refuses a change that closes the path by which it has arrived, unless it is forced.
func checkKeepsPath(c *call, f Fleet, want *api.FleetMembership) error {
	if c.by.Source != api.HubSource || c.forced() {
		return nil
	}
	have, err := f.Membership(c.ctx)
	if err != nil || !have.ClosesPath(want) {
		return err
	}
	return &api.Problem{
		Kind: api.Conflict, Detail: "cannot change the membership through the hub: without the link, reach and " +
			"people, only direct access to the site could undo it",
		Hint: "keep them, or use roost site join --force of release 0.4 or later, or the query parameter force=true",
	}
}

// isFromFleet reports whether the caller is an operator from the fleet's documents. No CA has signed their
// certificate: the connection proves that they have the key.
func isFromFleet(site *api.Site, c *call) bool {
	name, _, _ := trust.OperatorOf(site, c.caller.Fingerprint)
	return c.caller.Kind == "enrolling" && strings.HasPrefix(name, api.FleetOperatorPrefix)
}

// serveCalls serves the connections that arrive through the hub, until the returned function is called.
func (s *Server) serveCalls(server *http.Server) (stop func()) {
	if s.config.Controller == nil {
		return func() {}
	}
	listeners := []net.Listener{s.config.Controller.Calls, diagnosticListener{s.config.Controller.DiagnosticCalls}}
	var serving sync.WaitGroup
	for _, listener := range listeners {
		serving.Go(func() { server.ServeTLS(listener, "", "") }) // fails only when the listener or the server is closed
	}
	return func() {
		for _, listener := range listeners {
			listener.Close()
		}
		serving.Wait()
	}
}
