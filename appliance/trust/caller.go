package trust

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"roost/appliance/certificate"
	"roost/images"
)

// Caller is who is at the other end of a TLS connection, as far as certificates tell. Whether a node or an operator is
// still welcome is for the caller's record in the store to say.
type Caller struct {
	// "": no certificate; enrolling: one nobody signed; node; operator; root: who holds the site's root key
	Kind        string
	ID          string        // host id or operator name
	Fingerprint images.Digest // of the public key; the connection proves its possession
	Cert        *x509.Certificate
}

// Identify tells who made the connection, under the given root. A certificate that claims to be of this site but does
// not verify is treated as no certificate, never as one of an enrolling machine with rights of its own.
//
// Dates do not count: a machine may have been off for longer than its certificate lasts, a person away for longer, and
// the clock here may be wrong. The site has a record of the key of each, which is what lets them in, and they renew
// when they are back.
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
		caller.Kind, caller.ID = "node", id
	case "operator":
		caller.Kind, caller.ID = "operator", id
	default:
		return Caller{}
	}
	return caller
}
