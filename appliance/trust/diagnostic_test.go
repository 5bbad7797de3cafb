package trust

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/images"
)

// TestKindsOfLink checks that neither certificate passes for the other, nor for a caller of the site's own API.
func TestKindsOfLink(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	parse := func(issue func(time.Time) (*tls.Certificate, error)) []*x509.Certificate {
		own, err := issue(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return []*x509.Certificate{own.Leaf, root.Root()}
	}
	site := images.DigestOf(root.Root().Raw).Hex()
	if active := parse(root.Link); LinkedSite(active) != site || DiagnosticSite(active) != "" {
		t.Errorf("an active link is of %q, and a diagnostic one of %q", LinkedSite(active), DiagnosticSite(active))
	}
	chain := parse(root.DiagnosticLink)
	if LinkedSite(chain) != "" || DiagnosticSite(chain) != site {
		t.Errorf("a diagnostic link is of %q, and an active one of %q", DiagnosticSite(chain), LinkedSite(chain))
	}
	if caller := Identify(&tls.ConnectionState{PeerCertificates: chain}, root.Root()); caller.Kind != "" {
		t.Errorf("the site takes it for %+v", caller)
	}
}
