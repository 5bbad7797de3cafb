package site

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/directory"
	"roost/appliance/linux/linuxtest"
)

// callingHub is a mock that has the key and the address of a stopped hub, and calls its site without a person.
type callingHub struct {
	certificate *tls.Certificate
	offers      chan api.Call
	answers     *link.Listener
}

func (s *tunnelSite) startMockHub() *callingHub {
	identity, err := directory.Read(s.hubDir)
	s.check(err)
	cert, err := certificate.SelfSign(identity.Key, "hub", "acme", time.Now())
	s.check(err)
	h := &callingHub{
		certificate: &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: identity.Key},
		offers:      make(chan api.Call), answers: link.NewListener("site"),
	}
	links := link.NewListener("link")
	outer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := link.Accept(w, r, h.certificate, 0); err == nil {
			links.Offer(s.ctx, conn)
		}
	}))
	outer.Listener.Close()
	outer.Listener, err = linuxtest.Listen(s.hubAddress)
	s.check(err)
	outer.StartTLS()
	inner := &http.Server{Handler: h}
	go inner.Serve(links)
	s.t.Cleanup(func() {
		inner.Close()
		outer.Close()
	})
	return h
}

func (h *callingHub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/v1/link/calls/") {
		if conn, err := h.answers.Dial(r.Context(), "", ""); err == nil {
			link.Serve(w, r, conn, link.SiteFrames)
		}
		return
	}
	for r.URL.Path == "/v1/link/desired" && http.NewResponseController(w).Flush() == nil {
		select {
		case call := <-h.offers:
			json.NewEncoder(w).Encode(api.Desired{Calls: []api.Call{call}})
		case <-r.Context().Done():
			return
		}
	}
}

// call returns a connection to the site's API.
func (h *callingHub) call(ctx context.Context) (net.Conn, error) {
	select {
	case h.offers <- api.Call{ID: rand.Text(), Target: "api"}:
		return h.answers.Accept()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
