package server

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

func (s *Server) operatorRoutes() []route {
	get := http.MethodGet
	post := http.MethodPost
	put := http.MethodPut
	del := http.MethodDelete
	const one = "/v1/site/operators/{fingerprint}"
	return []route{
		on(get, "/v1/site/operators", reader, "listOperators", list(s.config.Trust.Operators)).orRoot(),
		on(put, one, admin, "setOperator", change("fingerprint", s.config.Trust.SetOperator)).
			audited("set operator").orRoot(),
		on(del, one, admin, "removeOperator", act("fingerprint", s.config.Trust.RemoveOperator)).
			audited("remove operator").orRoot(),
		on(post, one+"/rotate", admin, "rotateCredentials", act("fingerprint", s.config.Trust.RotateCredentials)).
			audited("rotate credentials").orRoot(),
		on(post, "/v1/operator/certificate", reader, "renewOwnCertificate", s.renewOperator).
			audited("renew own certificate").filteredForVMOperators(),
		on(post, "/v1/operator/ticket", reader, "letABrowserSignInToTheConsole", s.issueTicket).
			audited("let a browser sign in to the console").optionalBody().filteredForVMOperators(),
	}
}

func (s *Server) renewOperator(c *call, _ *nothing) (certificate, error) {
	if c.caller.Cert == nil {
		return certificate{}, errCertificate
	}
	chain, err := s.config.Trust.RenewOperator(c.ctx, c.by, c.caller.Cert.PublicKey)
	return certificate{chain}, err
}

// refresh applies the site's records to the server. It cancels the streams of operators who lost access, updates the
// response headers that list controllers and retired CAs, and reloads the console certificate.
func (s *Server) refresh(ctx context.Context) {
	var site *api.Site
	var retired, urls []string
	open := s.streams.list() // a later request may be that of an operator who is added after this read
	// Browsers need their certificate after a start without quorum, too.
	ctx = s.config.Store.AllowStale(ctx, new(atomic.Bool))
	err := s.config.Store.View(ctx, func(tx *store.Tx) error {
		site = store.Sites().Get(tx, "site")
		urls = controllerURLs(tx)
		for _, authority := range trust.Retired(tx) {
			retired = append(retired, string(authority))
		}
		s.loadConsoleCertificate(tx)
		s.virtualIPs.Store(new(virtualIPs(tx)))
		return nil
	})
	if err != nil || s.config.Store.Stale(ctx) {
		s.controllers.Store(nil)
		return // retried within a minute
	}
	headers := http.Header{}
	if len(retired) > 0 {
		headers.Set(api.RetiredHeader, strings.Join(retired, ","))
	}
	s.headers.Store(&headers)
	s.controllers.Store(&urls)
	s.streams.cancelDenied(open, site, s.config.Now())
	s.streams.cancelAtEndDates(site, s.config.Now)
}

// listControllers adds the controllers to a response, unless this one may have missed a change. Hosts replace their
// list with it, and would not find a controller that it omits.
func (s *Server) listControllers(header http.Header) {
	if urls := s.controllers.Load(); urls != nil && len(*urls) > 0 && s.config.Store.HasLeader() {
		header.Set(api.ControllersHeader, strings.Join(*urls, ","))
	}
}

// controllerURLs returns the URLs of all controllers, followed by those of the virtual IPs. The latter remain valid
// for a host that was off while every controller was replaced.
func controllerURLs(tx *store.Tx) (urls []string) {
	site := store.Sites().Get(tx, "site")
	if site == nil || len(site.Controllers) == 0 {
		return nil
	}
	first, err := url.Parse(site.Controllers[0])
	if err != nil {
		return site.Controllers
	}
	urls = slices.Clone(site.Controllers)
	for _, address := range virtualIPs(tx) {
		urls = append(urls, "https://"+net.JoinHostPort(address.String(), first.Port()))
	}
	return urls
}

// virtualIPs returns the site addresses, which the active controller holds.
func virtualIPs(tx *store.Tx) (addresses []net.IP) {
	last := store.SiteRevisions().Last(tx)
	if last == nil || last.Config == nil {
		return nil
	}
	for _, text := range last.Config.Addresses {
		if address, err := netip.ParsePrefix(text); err == nil {
			addresses = append(addresses, address.Addr().AsSlice())
		}
	}
	return addresses
}
