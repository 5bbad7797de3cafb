package server

import (
	"cmp"
	"net/http"
	"reflect"

	"roost/appliance/api"
)

// policy has the properties of a route that concern security. The zero value of each is the strictest, so a route
// declares only its exemptions. testdata/access.txt shows the result for every route and caller.
type policy struct {
	// The personalities that may call a route for hosts; nil: those of controllers.
	hosts func(api.Personality) bool
	root  bool // the holder of the site's root key may also call it

	noBrowsers bool // sessions and web pages are refused, whatever their role

	vmOperators vmAdmission // see vm_access.go
	isProbed    bool        // clients call it by themselves, so that a refusal is not audited

	routine  bool      // the route needs no recent sign-in, except for the calls that unless selects
	unless   condition // may be nil
	previews condition // selects the calls that are dry runs; nil: none

	// Audit action of a refused call, and of a read of secrets. The default is the operation ID. It never changes once
	// released.
	action      string
	noSecrets   bool // the route reads no secrets, although a reader may not call it
	auditsReads bool // the route reads secrets, and its handler audits that
}

// condition selects calls of a route. in points to the decoded body, if the route has one.
type condition func(c *call, in any) bool

func (f condition) holds(c *call, in any) bool { return f != nil && f(c, in) }

// ifBody returns a condition on the body of a request.
func ifBody[In any](test func(*In) bool) condition {
	return func(_ *call, in any) bool { return test(in.(*In)) }
}

// withDefaults completes the declaration of a route.
func (r route) withDefaults() route {
	r.access = cmp.Or(r.access, admin)
	if r.Method != http.MethodGet || r.readsSecrets() {
		r.action = cmp.Or(r.action, r.ID)
	}
	return r
}

// forHosts admits the hosts of some personalities.
func (r route) forHosts(personalities func(api.Personality) bool) route {
	r.hosts = personalities
	return r
}

// forAllHosts is for routes that concern only the calling host, or whose handler decides by its placement.
func (r route) forAllHosts() route {
	return r.forHosts(func(api.Personality) bool { return true })
}

func (r route) admits(p api.Personality) bool {
	if r.hosts == nil {
		return p.RunsControlPlane()
	}
	return r.hosts(p)
}

// orRoot also admits the holder of the site's root key, who can always add an admin.
func (r route) orRoot() route {
	r.root = true
	return r
}

// probed declares the read with which clients find the active controller, whatever their role.
func (r route) probed() route {
	r.isProbed = true
	return r
}

// audited names the route in the audit log.
func (r route) audited(action string) route {
	r.action = action
	return r
}

// auditedByHandler is for a read of secrets that its manager records.
func (r route) auditedByHandler(action string) route {
	r.auditsReads = true
	return r.audited(action)
}

// withoutSecrets exempts a read from the recent sign-in and the audit log.
func (r route) withoutSecrets() route {
	r.noSecrets = true
	return r
}

// readsSecrets reports whether a route is a read that is withheld from readers.
func (r route) readsSecrets() bool {
	return r.Method == http.MethodGet && rank(r.access) > rank(reader) && !r.noSecrets
}

// readsNoSecrets reports whether a route is a read for people that has no secrets. The hosts' reads may have some.
func (r route) readsNoSecrets() bool {
	return r.Method == http.MethodGet && (r.access == reader || r.noSecrets)
}

// anySession exempts a route from the recent sign-in. It is for changes that are easily undone, and leave access as it
// is.
func (r route) anySession() route { return r.anySessionUnless(nil) }

// anySessionUnless is like anySession, except for some calls.
func (r route) anySessionUnless(risky condition) route {
	r.routine = true
	r.unless = risky
	return r
}

// dryRunIf declares the calls that only preview a change. They need no recent sign-in and are not audited, because the
// console makes them to render its pages.
func (r route) dryRunIf(previews condition) route {
	r.previews = previews
	return r
}

// plan declares that every call is a dry run.
func (r route) plan() route {
	return r.dryRunIf(func(*call, any) bool { return true })
}

// withDryRun declares that the handler honors the field DryRun of the body.
func (r route) withDryRun() route {
	return r.dryRunIf(func(_ *call, in any) bool { return reflect.ValueOf(in).Elem().FieldByName("DryRun").Bool() })
}

// needsRecentSignIn reports whether a call is refused to an old session.
func (r route) needsRecentSignIn(c *call, in any) bool {
	switch {
	case r.Method == http.MethodGet:
		return r.readsSecrets()
	case r.previews.holds(c, in):
		return false
	}
	return !r.routine || r.unless.holds(c, in)
}
