package trust

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"time"

	"roost/images"
)

// DiagnosticLink is like [Authority.Link], for a controller without quorum. [LinkedSite] does not accept the result,
// so no hub, of whatever release, takes its holder for the active controller.
func (a *Authority) DiagnosticLink(now time.Time) (*tls.Certificate, error) {
	return a.hubCertificate("diagnostic", now)
}

// DiagnosticSite returns the ID of the site whose CA issued a chain of [Authority.DiagnosticLink], or "" for any other
// chain.
func DiagnosticSite(chain []*x509.Certificate) string { return siteOf("diagnostic", chain) }

// LinkedController returns the host ID and the fingerprint of the CA that issued a chain, which [LinkedSite] or
// [DiagnosticSite] has accepted. The site's root has signed both, so a controller cannot pose as another one.
func LinkedController(chain []*x509.Certificate) (host string, authority images.Digest) {
	ca := chain[1]
	if len(ca.URIs) > 0 {
		host = strings.TrimPrefix(ca.URIs[0].Path, "/authority/")
	}
	return host, Fingerprint(ca.PublicKey)
}
