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
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/software"
	"roost/appliance/rest"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// access is the class of callers that may use a route.
type access string

const (
	anyone    access = "anyone"    // no certificate needed
	enrolling access = "enrolling" // any client certificate, even a self-signed one
	node      access = "node"      // a host whose record has the key of the connection
	former    access = "former"    // a host with a certificate of the site, with or without a record
	reader    access = "reader"    // operator role: read
	operator  access = "operator"  // operator role: also manage hosts, updates and alarms
	admin     access = "admin"     // operator role: also manage access, receivers and backups

	rootHolder access = "root" // only the holder of the site's root key

	// vmOperator is a role of callers only. It has no rank, so a route refuses it unless its policy has an exemption.
	vmOperator access = api.RoleVMOperator
)

// rank orders the operator roles. Each role includes the lower ones.
func rank(role access) int { return slices.Index([]access{reader, operator, admin}, role) }

// call is a request with its authenticated caller.
type call struct {
	ctx     context.Context
	request *http.Request
	caller  trust.Caller
	by      store.Actor  // its Role is the effective role of an operator, once they are authorized
	maxRole access       // role limit of a console session; empty: none
	session *api.Session // console session; nil: the caller uses a certificate
	dryRun  bool         // the request only previews a change

	rights    api.Rights // rights of an operator, once they are authorized
	grantedVM string     // UUID of the VM for which an operator of single VMs is admitted; may be empty
}

func (c *call) role() access { return access(c.by.Role) }

func (c *call) path(name string) string { return c.request.PathValue(name) }

// connIdentity caches the caller of a connection, so that its certificates are verified only once.
type connIdentity struct {
	once   sync.Once
	caller trust.Caller
}

type connIdentityKey struct{}

// withConnIdentity adds an empty cache to a connection's context; it is for [http.Server.ConnContext].
func withConnIdentity(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, connIdentityKey{}, &connIdentity{})
}

// authenticate identifies the caller of a request.
func (s *Server) authenticate(r *http.Request) *call {
	c := &call{ctx: r.Context(), request: r}
	if session := sessionOf(c.ctx); session != nil { // the cached identity is that of the browser's connection
		c.session = session
		c.maxRole = access(session.Role)
		c.caller = trust.Caller{Kind: "operator", ID: session.Operator, Fingerprint: session.Key}
	} else {
		identity, ok := c.ctx.Value(connIdentityKey{}).(*connIdentity)
		if !ok {
			identity = &connIdentity{}
		}
		identity.once.Do(func() { identity.caller = trust.Identify(r.TLS, s.config.Authority.Root()) })
		c.caller = identity.caller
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

// authorize checks that the caller may use a route.
func (s *Server) authorize(c *call, r route) error {
	if (r.root || r.access == rootHolder) && c.caller.Kind == "root" {
		return nil
	}
	if r.noBrowsers && c.isFromBrowser() {
		return api.Denied.Errorf("cannot do this from a browser: it needs the roost command")
	}
	need := r.access
	isForMachines := need != anyone && need != rootHolder && rank(need) < 0
	if c.by.Source == api.HubSource && isForMachines { // a stolen hub could offer false machines
		return api.Denied.Errorf("cannot do this through the hub: it is only for machines in the site's network")
	}
	switch need {
	case anyone:
		return nil
	case enrolling:
		if c.caller.Fingerprint != "" {
			return nil
		}
		return api.Denied.Errorf("cannot enroll: the connection has no client certificate for the machine's key")
	case node:
		return s.authorizeNode(c, r)
	case former:
		return s.authorizeFormer(c)
	case rootHolder:
		return wrongCertificate(c, "it needs the site's root key")
	}
	return s.authorizeOperator(c, r)
}

func (s *Server) authorizeNode(c *call, r route) error {
	if c.caller.Kind != "node" {
		return wrongCertificate(c, "only hosts of the site can")
	}
	return s.config.Store.LeaseView(c.ctx, func(tx *store.Tx) error {
		h := store.Hosts().Peek(tx, c.caller.ID)
		switch {
		case h == nil:
			return api.Gone.Errorf("cannot serve host %s: it is no longer part of this site", c.caller.ID)
		case h.Fingerprint != c.caller.Fingerprint:
			return api.Denied.Errorf("cannot serve host %s: its key has been replaced", h.Name)
		case h.Phase == api.Discovered:
			return api.Gone.Errorf("cannot serve host %s: it is waiting for an operator to readmit it", h.Name)
		case !r.admits(h.Personality):
			return api.Denied.Errorf("cannot do this as host %s: it is not for the personality %s", h.Name,
				h.Personality)
		}
		return nil
	})
}

func (s *Server) authorizeFormer(c *call) error {
	if c.caller.Kind != "node" {
		return wrongCertificate(c, "only hosts of the site can")
	}
	return nil
}

// usesRetiredCA reports whether a retired CA signed the caller's certificate. The key of such a CA may be compromised.
func (s *Server) usesRetiredCA(c *call) (retired bool, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		known := trust.Retired(tx)
		retired = slices.ContainsFunc(c.request.TLS.PeerCertificates, func(cert *x509.Certificate) bool {
			return slices.Contains(known, images.DigestOf(cert.RawSubjectPublicKeyInfo))
		})
		return nil
	})
	return retired, err
}

func (s *Server) authorizeOperator(c *call, r route) error {
	return s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		need := requirement{r.access, r.vmOperators, c.path("vm")}
		found, err := checkRole(store.Sites().Get(tx, "site"), c, need, s.config.Now())
		if found.name != "" {
			c.caller.Kind = "operator"
			c.by.Name = "operator/" + found.name
			c.by.Role = string(found.role)
			c.rights = found.rights
		}
		if found.vm != "" {
			c.grantedVM = found.vm
			c.request.SetPathValue("vm", found.vm)
		}
		return err
	})
}

// requirement is what a request demands of an operator.
type requirement struct {
	role        access
	vmOperators vmAdmission
	vm          string // name or UUID of the VM that the request concerns; may be empty
}

// admission is the operator that [checkRole] has found, also if it refuses them.
type admission struct {
	name   string
	role   access // effective role
	rights api.Rights
	vm     string // UUID of the VM for which an operator of single VMs is admitted; may be empty
}

// checkRole looks up the operator in the site record, and returns an error if their rights do not meet need.
func checkRole(site *api.Site, c *call, need requirement, now time.Time) (found admission, err error) {
	if c.caller.Kind != "operator" && !isFromFleet(site, c) {
		return found, wrongCertificate(c, "it needs an operator's certificate")
	}
	if site == nil {
		return found, api.Denied.Errorf("cannot do this: the site has no operators yet")
	}
	name, rights, ok := trust.OperatorOf(site, c.caller.Fingerprint)
	if !ok {
		return found, &api.Problem{
			Kind:   api.Denied,
			Detail: fmt.Sprintf("cannot do this as %s: this key is not one of the site's operators", c.by.Name),
			Hint:   "an admin or the holder of the site's root key can add it with roost operator add",
		}
	}
	found = admission{name: name, role: access(rights.Role), rights: rights}
	if c.maxRole != "" && rank(c.maxRole) < rank(found.role) {
		found.role = c.maxRole
	}
	switch {
	case rights.EndedAt(now):
		err = accessEnded(name, rights.Until)
	case found.role == vmOperator:
		found.vm, err = admitVMOperator(name, rights, need)
	case rank(found.role) < rank(need.role):
		err = api.Denied.Errorf("cannot do this as operator/%s: it needs the role %s, but the caller has the role %s",
			name, need.role, found.role)
	}
	return found, err
}

func accessEnded(name string, until time.Time) error {
	if person, fromFleet := strings.CutPrefix(name, api.FleetOperatorPrefix); fromFleet {
		return api.AccessEnded("operator/"+name, until, "roost fleet person add "+person)
	}
	return api.AccessEnded("operator/"+name, until, "roost operator add "+name)
}

// wrongCertificate returns the error for a caller without the kind of certificate that a route requires.
func wrongCertificate(c *call, requirement string) error {
	switch c.caller.Kind {
	case "node", "operator", "root":
		return api.Denied.Errorf("cannot do this as %s: %s", c.by.Name, requirement)
	case "enrolling":
		return api.Denied.Errorf("cannot do this with a client certificate that is not valid for this site: %s",
			requirement)
	}
	return api.Denied.Errorf("cannot do this without a client certificate: %s", requirement)
}

// registry protects the OCI registry: hosts and readers may pull, and operators may push.
func (s *Server) registry() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := s.authenticate(r)
		if s.servesImages(r) {
			s.serveImages(c, w)
			return
		}
		reads := r.Method == http.MethodGet || r.Method == http.MethodHead
		need := operator
		if reads {
			need = reader
		} else if err := s.requireActive(c); err != nil {
			rest.Fail(w, err)
			return
		}
		defer s.streams.remove(c)
		if reads && c.caller.Kind == "node" {
			need = node
		}
		if err := s.authorizeStream(c, w, route{access: need}.forAllHosts()); err != nil {
			s.recordDenial(c, err)
			rest.Fail(w, err)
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

// statusRecorder records the status code of a response.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (r *statusRecorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Unwrap is for [http.ResponseController].
func (r *statusRecorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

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
