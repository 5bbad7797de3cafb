package server

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/software"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// access says who may call a route.
type access string

const (
	anyone    access = "anyone"    // no certificate needed
	enrolling access = "enrolling" // proves possession of a key; nobody vouches for it
	node      access = "node"      // a host with a record whose key is that of the connection
	former    access = "former"    // a host with a certificate of the site, which may have no record of it
	reader    access = "reader"    // operators who look
	operator  access = "operator"  // operators who run machines
	admin     access = "admin"     // operators who change who may do what
)

// rank orders operators' roles: each may do what the ones before it may.
func rank(role access) int { return slices.Index([]access{reader, operator, admin}, role) }

// call is one request as handlers see it.
type call struct {
	ctx     context.Context
	request *http.Request
	caller  trust.Caller
	by      store.Actor
	role    access       // of an operator
	most    access       // that the session of a browser allows an operator; empty: all of their role
	session *api.Session // of that browser; nil: the caller has a certificate
	asks    bool         // what a change would do, and makes none
}

func (c *call) path(name string) string { return c.request.PathValue(name) }

// identified is who is at the other end of a connection. Its certificates stay the same, and are verified once.
type identified struct {
	once   sync.Once
	caller trust.Caller
}

type identifiedKey struct{}

// remember lets identify know a connection again; it is for [http.Server.ConnContext].
func remember(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, identifiedKey{}, &identified{})
}

// identify tells who calls.
func (s *Server) identify(r *http.Request) *call {
	c := &call{ctx: r.Context(), request: r}
	if who := sessionOf(c.ctx); who != nil { // its context is that of a connection whose certificates it does not have
		c.session, c.most = who, access(who.Role)
		c.caller = trust.Caller{Kind: "operator", ID: who.Operator, Fingerprint: who.Key}
	} else {
		known, ok := c.ctx.Value(identifiedKey{}).(*identified)
		if !ok {
			known = &identified{}
		}
		known.once.Do(func() { known.caller = trust.Identify(r.TLS, s.config.Authority.Root()) })
		c.caller = known.caller
	}
	c.by.Source, _, _ = net.SplitHostPort(r.RemoteAddr)
	switch c.caller.Kind {
	case "node":
		c.by.Name = "host/" + c.caller.ID
	case "operator":
		c.by.Name = "operator/" + c.caller.ID
	case "root":
		c.by.Name = "root"
	case "enrolling":
		c.by.Name = "enrolling/" + c.caller.Fingerprint.Hex()[:16]
	default:
		c.by.Name = "anyone"
	}
	return c
}

// permit checks the caller against a route's access.
func (s *Server) permit(c *call, need access) error {
	switch need {
	case anyone:
		return nil
	case enrolling:
		if c.caller.Fingerprint != "" {
			return nil
		}
		return api.Denied.Errorf("cannot enrol: the connection shows no client certificate of the machine's key")
	case node:
		return s.permitNode(c)
	case former:
		return s.permitFormer(c)
	}
	return s.permitOperator(c, need)
}

func (s *Server) permitNode(c *call) error {
	if c.caller.Kind != "node" {
		return api.Denied.Errorf("cannot do this as %s: only hosts of the site can", c.by.Name)
	}
	return s.config.Store.Recent(c.ctx, func(tx *store.Tx) error {
		h := store.Hosts().Peek(tx, c.caller.ID)
		switch {
		case h == nil:
			return api.Gone.Errorf("cannot serve host %s: it is no longer part of this site", c.caller.ID)
		case h.Fingerprint != c.caller.Fingerprint:
			return api.Denied.Errorf("cannot serve host %s: its key has been replaced", h.Name)
		case h.Phase == api.Discovered:
			return api.Gone.Errorf("cannot serve host %s: it waits for an operator to take it back", h.Name)
		}
		return nil
	})
}

func (s *Server) permitFormer(c *call) error {
	if c.caller.Kind != "node" {
		return api.Denied.Errorf("cannot do this as %s: only hosts of the site can", c.by.Name)
	}
	return nil
}

// showsRetired reports whether an authority that is retired has signed the caller's certificate. Its key may be in
// anybody's hands.
func (s *Server) showsRetired(c *call) (retired bool, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		known := trust.Retired(tx)
		retired = slices.ContainsFunc(c.request.TLS.PeerCertificates, func(cert *x509.Certificate) bool {
			return slices.Contains(known, images.DigestOf(cert.RawSubjectPublicKeyInfo))
		})
		return nil
	})
	return retired, err
}

func (s *Server) permitOperator(c *call, need access) error {
	return s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		name, role, err := judge(store.Sites().Get(tx, "site"), c, need)
		if name != "" {
			c.by.Name, c.role = "operator/"+name, role
		}
		return err
	})
}

// judge says by the site's record who an operator is, and refuses what their role does not allow.
func judge(site *api.Site, c *call, need access) (name string, role access, err error) {
	if c.caller.Kind != "operator" {
		return "", "", api.Denied.Errorf("cannot do this as %s: it needs an operator's certificate", c.by.Name)
	}
	if site == nil {
		return "", "", api.Denied.Errorf("cannot do this: the site knows no operators yet")
	}
	name, text, ok := trust.OperatorOf(site, c.caller.Fingerprint)
	if !ok {
		return "", "", &api.Problem{
			Kind:   api.Denied,
			Detail: fmt.Sprintf("cannot do this as %s: this key is not one of the site's operators", c.by.Name),
			Hint:   "an admin of the site can add it with roost operator add, and so can who has the site's root key",
		}
	}
	role = access(text)
	if c.most != "" && rank(c.most) < rank(role) {
		role = c.most
	}
	if rank(role) < rank(need) {
		err = api.Denied.Errorf("cannot do this as operator/%s: it needs the role %s, theirs is %s", name, need, role)
	}
	return name, role, err
}

// registry guards the OCI registry: hosts of the site and operators read, operators write.
func (s *Server) registry() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := s.identify(r)
		reads, need := r.Method == http.MethodGet || r.Method == http.MethodHead, operator
		if reads {
			need = reader
		} else if err := s.refer(c); err != nil {
			fail(w, err)
			return
		}
		defer s.present.enter(c, w, need)()
		if reads && c.caller.Kind == "node" {
			need = node
		}
		if err := s.permit(c, need); err != nil {
			s.note(c, err)
			fail(w, err)
			return
		}
		if !reads && strings.Contains(r.URL.Path, "/manifests/") {
			recorder := &statusRecorder{ResponseWriter: w, status: http.StatusOK}
			s.config.Registry.ServeHTTP(recorder, c.request.WithContext(software.WithActor(c.request.Context(), c.by)))
			s.audit(c, strings.ToLower(r.Method)+" manifest", "registry"+strings.TrimPrefix(r.URL.Path, "/v2"),
				recorder.status)
			return
		}
		s.config.Registry.ServeHTTP(w, c.request)
	})
}

// statusRecorder remembers how a request ended.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (r *statusRecorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

func (s *Server) audit(c *call, action, subject string, status int) {
	result := "ok"
	if status >= 300 {
		result = http.StatusText(status)
	}
	_, err := s.config.Store.Update(c.ctx, func(tx *store.Tx) error {
		tx.AuditResult(c.by, action, subject, result, "")
		return nil
	})
	if err != nil {
		s.config.Log.Error("cannot audit", "action", action, "subject", subject, "error", err)
	}
}
