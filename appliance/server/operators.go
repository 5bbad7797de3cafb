package server

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

func (s *Server) operatorRoutes() []route {
	get, post, put, del := http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete
	const one = "/v1/site/operators/{fingerprint}"
	return []route{
		on(get, "/v1/site/operators", reader, "list operators", list(s.config.Trust.Operators)).orRoot(),
		on(put, one, admin, "set operator", change("fingerprint", s.config.Trust.SetOperator)).orRoot(),
		on(del, one, admin, "remove operator", act("fingerprint", s.config.Trust.RemoveOperator)).orRoot(),
		on(post, "/v1/operator/certificate", reader, "renew own certificate", s.renewOperator),
		on(post, "/v1/operator/ticket", reader, "let a browser sign in to the console", s.issueTicket),
	}
}

func (s *Server) renewOperator(c *call, _ *nothing) (certificate, error) {
	if c.caller.Cert == nil {
		return certificate{}, errCertificate
	}
	chain, err := s.config.Trust.RenewOperator(c.ctx, c.by, c.caller.Cert.PublicKey)
	return certificate{chain}, err
}

// present are the long requests of operators that run at this moment: watches and transfers of releases, which may
// last for hours. They end when their operator is removed or may no longer make them. All others are over in a moment.
type present struct {
	mu    sync.Mutex // guards calls; held while a request is ended, so that none is touched after its handler returned
	calls map[*call]visit
}

type visit struct {
	need access
	end  func()
}

// enter notes a request before it is permitted, so that none slips in while an operator is removed. It returns what to
// call when the request has ended.
func (p *present) enter(c *call, w http.ResponseWriter, need access) (leave func()) {
	if c.caller.Kind != "operator" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.ctx, c.request = ctx, c.request.WithContext(ctx)
	control := http.NewResponseController(w)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.calls == nil {
		p.calls = map[*call]visit{}
	}
	p.calls[c] = visit{need, func() {
		cancel()
		// a body that is on its way does not heed the context; where deadlines are not supported, there is none
		now := time.Now()
		control.SetReadDeadline(now)
		control.SetWriteDeadline(now)
	}}
	return func() {
		cancel()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.calls, c)
	}
}

// follow heeds what the site's records say now of those who are connected: it ends the requests of operators who may
// no longer make them, has every answer name the site's controllers and the authorities that are retired, and takes up
// the certificate that was installed for the console.
func (s *Server) follow(ctx context.Context) {
	var site *api.Site
	var retired, urls []string
	// Browsers need their certificate after a start without quorum, too.
	ctx = s.config.Store.AllowStale(ctx, new(atomic.Bool))
	err := s.config.Store.View(ctx, func(tx *store.Tx) error {
		site, urls = store.Sites().Get(tx, "site"), ways(tx)
		for _, authority := range trust.Retired(tx) {
			retired = append(retired, string(authority))
		}
		s.give(tx)
		s.floating.Store(new(floating(tx)))
		return nil
	})
	if err != nil || s.config.Store.Stale(ctx) { // hosts must not learn a stale list of controllers
		return // asked again within a minute
	}
	notices := http.Header{}
	if len(retired) > 0 {
		notices.Set(api.RetiredHeader, strings.Join(retired, ","))
	}
	if len(urls) > 0 {
		notices.Set(api.ControllersHeader, strings.Join(urls, ","))
	}
	s.notices.Store(&notices)
	s.present.mu.Lock()
	defer s.present.mu.Unlock()
	for c, visit := range s.present.calls {
		if _, _, err := judge(site, c, visit.need); err != nil {
			visit.end()
		}
	}
}

// ways returns the URLs of all controllers, and then those of the site's own addresses, which the active one holds:
// they are still good for a host that was off while every controller was replaced.
func ways(tx *store.Tx) (urls []string) {
	site := store.Sites().Get(tx, "site")
	if site == nil || len(site.Controllers) == 0 {
		return nil
	}
	first, err := url.Parse(site.Controllers[0])
	if err != nil {
		return site.Controllers
	}
	urls = slices.Clone(site.Controllers)
	for _, address := range floating(tx) {
		urls = append(urls, "https://"+net.JoinHostPort(address.String(), first.Port()))
	}
	return urls
}

// floating returns the site's own addresses.
func floating(tx *store.Tx) (addresses []net.IP) {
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
