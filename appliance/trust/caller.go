package trust

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"roost/appliance/api/certificate"
	"roost/images"
)

// Caller is the peer of a TLS connection, as identified by its certificate. Its record in the store determines whether
// a node or operator still has access.
type Caller struct {
	// Kind is "" without a certificate, enrolling with a self-signed one, node, operator, or root for the holder of
	// the site's root key.
	Kind        string
	ID          string        // host ID or operator name
	Fingerprint images.Digest // identifies the public key, whose possession the connection proves
	Cert        *x509.Certificate
}

// Identify returns the peer of a connection, verified against root. A certificate that claims to belong to this site
// but does not verify is treated as no certificate, never as that of an enrolling machine.
//
// Validity dates are ignored: a machine may have been off, or an operator away, for longer than their certificate
// lasts, and the local clock may be wrong. The site's record of the key grants access, and they renew when they
// return.
func Identify(state *tls.ConnectionState, root *x509.Certificate) Caller {
	if state == nil || len(state.PeerCertificates) == 0 {
		return Caller{}
	}
	cert := state.PeerCertificates[0]
	caller := Caller{Kind: "enrolling", Fingerprint: Fingerprint(cert.PublicKey), Cert: cert}
	if cert.Equal(root) {
		caller.Kind = "root"
		return caller
	}
	if len(cert.URIs) == 0 {
		return caller
	}
	uri := cert.URIs[0]
	err := certificate.Verify(state.PeerCertificates, []*x509.Certificate{root}, x509.ExtKeyUsageClientAuth, "")
	if err != nil || uri.Scheme != "roost" || len(root.Subject.Organization) != 1 ||
		uri.Host != root.Subject.Organization[0] {
		return Caller{}
	}
	kind, id, _ := strings.Cut(strings.TrimPrefix(uri.Path, "/"), "/")
	switch kind {
	case "host":
		caller.Kind = "node"
		caller.ID = id
	case "operator":
		caller.Kind = "operator"
		caller.ID = id
	default:
		return Caller{}
	}
	return caller
}
