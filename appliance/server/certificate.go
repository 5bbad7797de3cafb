package server

import (
	"crypto/tls"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

func (s *Server) certificateRoutes() []route {
	const path = "/v1/site/certificate"
	manager := s.config.Trust
	remove := func(c *call, _ *nothing) (*api.ConsoleCertificate, error) {
		return manager.RemoveCertificate(c.ctx, c.by)
	}
	return []route{
		on(http.MethodGet, path, reader, "show certificate of console", list(manager.ConsoleCertificate)),
		on(http.MethodPut, path, admin, "install certificate of console", submit(manager.InstallCertificate)),
		on(http.MethodDelete, path, admin, "remove certificate of console", remove),
	}
}

// choose returns the certificate for a connection: the site's own for its console to who asks for a name in it, and
// that of the site's authority to all others. Hosts and roost ask for a name of their own.
func (s *Server) choose(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	given := s.given.Load()
	if given != nil && hello.ServerName != "" && given.Leaf.VerifyHostname(hello.ServerName) == nil {
		return given, nil
	}
	return s.own()
}

// give reads the site's own certificate for its console anew.
func (s *Server) give(tx *store.Tx) {
	given, err := trust.OwnCertificate(tx)
	if err != nil {
		s.config.Log.Warn("cannot use the certificate that was installed for the console", "error", err)
		return
	}
	s.given.Store(given)
}
