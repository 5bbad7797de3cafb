package control

import (
	"context"
	"crypto/x509"
	"net/http"
	"time"
)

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
