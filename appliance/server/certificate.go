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
		on(http.MethodGet, path, reader, "showCertificateOfConsole", list(manager.ConsoleCertificate)),
		on(http.MethodPut, path, admin, "installCertificateOfConsole", submit(manager.InstallCertificate)).
			audited("install certificate of console"),
		on(http.MethodDelete, path, admin, "removeCertificateOfConsole", remove).
			audited("remove certificate of console"),
	}
}

// getCertificate returns the installed console certificate if the client requests one of its names, and otherwise the
// certificate of the site's CA. Hosts and the roost command always request a fixed internal name.
func (s *Server) getCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	installed := s.consoleCert.Load()
	if installed != nil && hello.ServerName != "" && installed.Leaf.VerifyHostname(hello.ServerName) == nil {
		return installed, nil
	}
	return s.serverCertificate()
}

// loadConsoleCertificate reloads the installed console certificate.
func (s *Server) loadConsoleCertificate(tx *store.Tx) {
	installed, err := trust.InstalledCertificate(tx)
	if err != nil {
		s.config.Log.Warn("cannot load the console certificate", "error", err)
		return
	}
	s.consoleCert.Store(installed)
}
