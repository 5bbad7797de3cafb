package hub

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// Classes of callers, besides the roles of people.
const (
	anyone = "anyone"
	member = "site" // the controller of an admitted site
	// a controller of any site; the handler must verify its admission
	candidate = "any site"
	// a controller of an admitted site on its diagnostic link
	diagnostic = "site without quorum"

	reader   = "reader"
	operator = "operator"
	admin    = "admin"
)

// peer is the other end of a connection. Its certificates are verified only once.
type peer struct {
	conn net.Conn

	once  sync.Once
	site  string              // site ID, if it has a link certificate
	chain []*x509.Certificate // chain of that certificate
	key   string              // public key otherwise

	diagnosticSite string // site ID, if it has the certificate of a diagnostic link instead
}

type peerKey struct{}

func withPeer(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, &peer{conn: conn})
}

func peerOf(r *http.Request) *peer {
	p := r.Context().Value(peerKey{}).(*peer)
	p.once.Do(func() {
		if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			return
		}
		p.site = trust.LinkedSite(r.TLS.PeerCertificates)
		p.diagnosticSite = trust.DiagnosticSite(r.TLS.PeerCertificates)
		p.chain = r.TLS.PeerCertificates
		if key, ok := r.TLS.PeerCertificates[0].PublicKey.(*ecdsa.PublicKey); ok && key.Curve == elliptic.P256() {
			p.key = trust.ShowKey(key)
		}
	})
	return p
}

// call is a request with its caller.
type call struct {
	ctx     context.Context
	request *http.Request
	peer    *peer
	person  *api.Person // nil unless the caller is a person
	browser bool        // the person has a session instead of a key
	site    *site       // the calling site, or the one in the path
	action  string      // action for the audit log
	fitPage func()      // shortens a list to the size of a response, after h.mu is released; nil: it is no list
}

func (c *call) query(name string) string { return c.request.URL.Query().Get(name) }

// authorize identifies the caller, and checks that they may use a route. The caller holds h.mu.
func (h *Hub) authorize(c *call, r *route) error {
	switch r.access {
	case anyone:
		return nil
	case diagnostic:
		return h.authorizeDiagnostic(c)
	case member, candidate:
		if c.peer.site == "" {
			return api.Denied.Errorf("cannot do this without the link certificate of a site")
		}
		c.site = h.sites[c.peer.site]
		if c.site == nil && r.access == member {
			return api.NotFound.Errorf("cannot serve site: the hub has no admission for it")
		}
		if r.retired {
			return nil
		}
		return c.site.checkRetired(c.peer.chain)
	}
	if err := h.identify(c); err != nil {
		return err
	}
	if c.isVMOperator() && !r.vmOperators {
		return errVMOperator(c.person)
	}
	if name := c.request.PathValue("site"); slices.Contains(r.Query, "removed") && c.query("removed") == "true" {
		var err error
		c.site, err = h.findRemoved(c.person, name)
		if err != nil {
			return err
		}
	} else if name != "" {
		c.site = h.find(c.person, name)
		if c.site == nil && c.isVMOperator() {
			return errVMOperator(c.person)
		}
		if c.site == nil {
			return errNoSite(name)
		}
	}
	switch {
	case !c.isVMOperator() && api.RoleRank(c.person.Role) < api.RoleRank(r.access):
		return api.Denied.Errorf("cannot do this as %s: it needs the role %s, but the caller has the role %s",
			c.person.Name, r.access, c.person.Role)
	case r.global && len(c.person.Groups) > 0:
		return api.Denied.Errorf("cannot do this as %s: it needs access to all groups", c.person.Name)
	case (r.keyOnly || c.isVMOperator()) && c.browser:
		return api.Denied.Errorf("cannot do this from a browser: it needs a person's key")
	}
	return nil
}

// identify sets the person of a call, from its session or else from its key.
func (h *Hub) identify(c *call) error {
	key := c.peer.key
	if signedIn := sessionOf(c.ctx); signedIn != nil {
		c.browser = true
		key = signedIn.Owner.Key
		if key == "" { // signed in with OIDC
			c.person = &signedIn.Owner
			return nil
		}
	}
	person, known := h.people[key]
	if !known {
		return &api.Problem{
			Kind: api.Denied, Detail: "cannot do this: the caller has no key that the fleet lists",
			Hint: "send the output of roost operator key to an admin, who runs roost fleet person add; " +
				"or add yourself with roost hub charter --fleet-key --add-admin",
		}
	}
	c.person = &person
	if person.Rights().EndedAt(h.config.Now()) {
		return api.AccessEnded(person.Name, person.Until, "roost fleet person add "+person.Name)
	}
	return nil
}

// isVMOperator reports whether the caller may use only single VMs. The hub only connects them to the sites of those.
func (c *call) isVMOperator() bool { return c.person != nil && c.person.Role == api.RoleVMOperator }

func errVMOperator(p *api.Person) error {
	problem := api.Denied.Errorf("cannot do this as %s: your access is limited to the VMs %s", p.Name,
		strings.Join(p.VMNames(), ", "))
	problem.Hint = "run roost vm list --site " + p.VMs[0].SiteName
	return problem
}

// find returns the site with a name if the person has access to it, and nil otherwise.
func (h *Hub) find(p *api.Person, name string) *site {
	i, found := slices.BinarySearchFunc(h.byName, name, func(s *site, name string) int {
		return strings.Compare(s.name, name)
	})
	if !found || p != nil && !p.Reaches(h.byName[i].id, h.byName[i].group) {
		return nil
	}
	return h.byName[i]
}

// errNoSite does not reveal whether another group has the site.
func errNoSite(name string) error {
	return &api.Problem{
		Kind: api.NotFound, Detail: "cannot find site " + api.Sanitize(name, 70) + " in your groups of the fleet",
		Hint: "roost fleet sites lists them",
	}
}

// selected returns the caller's sites that match the parameter select, sorted by name.
func (h *Hub) selected(c *call) ([]*site, error) {
	selector, err := api.ParseSelector(c.query("select"))
	return h.matching(c.person, selector), err
}

// selectorForChange parses a selector that decides which sites change, and checks it for typos.
func (h *Hub) selectorForChange(p *api.Person, text string) (api.Selector, error) {
	selector, err := api.ParseSelector(text)
	if err != nil {
		return nil, err
	}
	return selector, selector.CheckSpelling(func(key string) (all []string) {
		for _, s := range h.matching(p, nil) {
			all = append(all, s.values(key)...)
		}
		return all
	})
}

func (h *Hub) matching(p *api.Person, selector api.Selector) []*site {
	out := make([]*site, 0, len(h.byName))
	for _, s := range h.byName {
		if p.Covers(s.group) && selector.Matches(s.values) {
			out = append(out, s)
		}
	}
	return out
}
