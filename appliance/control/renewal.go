package control

import (
	"context"
	"crypto/x509"
	"net/http"
	"time"

	"roost/appliance/trust"
)

// authorityModule records the controllers' CAs, and loads this controller's after a renewal.
func (c *Control) authorityModule() module {
	return module{
		loops: []loop{{name: "authorities", reconcile: c.recordAuthorities, every: time.Minute}},
		localLoops: []loop{{
			name: "own authority", reconcile: c.trust.LoadAuthority, watches: []string{trust.AuthorityCertificateKind},
			every: time.Hour,
		}},
	}
}

// recordAuthorities stores the certificates of the controllers' authorities, for the expiry alarm and for renewal.
// Standby controllers cannot write to the store, so their certificates are read from a TLS handshake.
func (c *Control) recordAuthorities(ctx context.Context) error {
	return c.trust.RecordAuthorities(ctx, func(url string) []*x509.Certificate {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/site", nil)
		if err != nil || c.config.peers == nil {
			return nil
		}
		response, err := c.config.peers.Transport.RoundTrip(request)
		if err != nil {
			return nil
		}
		defer response.Body.Close()
		if response.TLS == nil {
			return nil
		}
		return response.TLS.PeerCertificates
	})
}
