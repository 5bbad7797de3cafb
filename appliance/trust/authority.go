// Package trust is who is who on a site: its authority, the identities and certificates of hosts, grants, callers and
// operators.
//
// A site has one root certificate authority. Its key is made by `roost site init` and stays with the operator; it signs
// an intermediate authority for a controller, and operators' certificates. A controller's intermediate signs the
// certificates of hosts. No private key ever crosses a wire: each side makes its own and sends a request.
//
// Enrolment is trust on first use, made inspectable: an unknown machine makes its key in RAM ([Key]) and shows the
// fingerprint on its console; the operator approves that fingerprint; the answer is signed by an authority under the
// root whose fingerprint the machine shows too, and binds node key, nonce, host id, disk, release and time
// ([Authority.Grant], [Open]). Images can carry the root's fingerprint, which removes first use for the machine's side.
// Package enrol decides which machines get a grant.
//
// Rejected: join tokens in kernel arguments (they travel in clear text, and ours are signed with the image); a secret
// derived from MAC addresses (guessable); one key for node and authority (a node key lives on every worker).
package trust

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/images"
)

// Lifetimes of certificates that package certificate does not know.
const (
	lifeIntermediate = 10 * 365 * 24 * time.Hour
	lifeOperator     = 2 * 365 * 24 * time.Hour

	lifeLeaf = certificate.LifeLeaf
	backdate = certificate.Backdate
)

// serverName is the DNS name in every API server certificate; package client asks for it.
const serverName = "controller.roost.internal"

// Authority is a certificate authority with its key: the root of a site, or the intermediate of a controller.
type Authority struct {
	site  string
	certs atomic.Pointer[[]*x509.Certificate] // replaced by a renewal
	key   crypto.Signer
}

// chain returns the authority's own certificate first, and the root last; none while a root is being made.
func (a *Authority) chain() []*x509.Certificate {
	if certs := a.certs.Load(); certs != nil {
		return *certs
	}
	return nil
}

func (a *Authority) setChain(certs ...*x509.Certificate) { a.certs.Store(&certs) }

// Fingerprint names a public key: the SHA-256 of its PKIX form.
func Fingerprint(public crypto.PublicKey) images.Digest {
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return ""
	}
	return images.DigestOf(der)
}

// Show writes a fingerprint for comparing by eye: eight groups of eight digits.
func Show(fingerprint images.Digest) string {
	digits := fingerprint.Hex()
	var groups []string
	for len(digits) >= 8 {
		groups = append(groups, digits[:8])
		digits = digits[8:]
	}
	return strings.Join(groups, " ")
}

// NewRoot makes the self-signed root of the named site.
func NewRoot(site string, key crypto.Signer, now time.Time) (*Authority, error) {
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Roost site " + site, Organization: []string{site}},
		BasicConstraintsValid: true, IsCA: true, MaxPathLen: 1,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	self := &Authority{site: site, key: key}
	cert, err := self.sign(template, key.Public(), now, certificate.LifeRoot)
	if err != nil {
		return nil, fmt.Errorf("cannot make root of site %s: %w", site, err)
	}
	self.setChain(cert)
	return self, nil
}

// OpenAuthority takes a PEM chain (own certificate first, root last) and its key.
func OpenAuthority(chain []byte, key crypto.Signer) (*Authority, error) {
	certs, err := certificate.ParseChain(chain)
	if err != nil {
		return nil, fmt.Errorf("cannot open authority: %w", err)
	}
	if len(certs) == 0 || !certs[0].IsCA {
		return nil, errors.New("cannot open authority: no CA certificate comes first")
	}
	if Fingerprint(certs[0].PublicKey) != Fingerprint(key.Public()) {
		return nil, errors.New("cannot open authority: the key is not the certificate's")
	}
	root := certs[len(certs)-1]
	if err := root.CheckSignatureFrom(root); err != nil {
		return nil, fmt.Errorf("cannot open authority: the chain does not end in a root: %w", err)
	}
	if len(root.Subject.Organization) != 1 {
		return nil, errors.New("cannot open authority: the root names no site")
	}
	out := &Authority{site: root.Subject.Organization[0], key: key}
	out.setChain(certs...)
	return out, nil
}

// Site returns the name of the site.
func (a *Authority) Site() string { return a.site }

// Root returns the site's root certificate.
func (a *Authority) Root() *x509.Certificate { return a.chain()[len(a.chain())-1] }

// RootPEM returns the site's root certificate in PEM.
func (a *Authority) RootPEM() string { return certificate.Encode(a.Root()) }

// IsRoot reports whether this is the root itself, which alone can make intermediates.
func (a *Authority) IsRoot() bool { return len(a.chain()) == 1 }

// between returns the PEM of the chain without the root; empty for the root itself.
func (a *Authority) between() string { return certificate.Encode(a.chain()[:len(a.chain())-1]...) }

// Intermediate signs the authority of a controller.
func (a *Authority) Intermediate(public crypto.PublicKey, host string, now time.Time) (chain string, err error) {
	if !a.IsRoot() {
		return "", errors.New("cannot sign authority of controller: only the site's root can, and its key is with the operator")
	}
	cert, err := a.sign(&x509.Certificate{
		Subject:               pkix.Name{CommonName: "Roost controller " + host, Organization: []string{a.site}},
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		URIs:     []*url.URL{a.uri("authority", host)},
	}, public, now, lifeIntermediate)
	if err != nil {
		return "", fmt.Errorf("cannot sign authority of controller: %w", err)
	}
	return certificate.Encode(cert), nil
}

// Node signs the certificate of a host; the PEM chain goes down to, but not including, the root.
func (a *Authority) Node(
	public crypto.PublicKey, host string, personality api.Personality, now time.Time,
) (chain string, err error) {
	cert, err := a.sign(&x509.Certificate{
		Subject: pkix.Name{
			CommonName: host, Organization: []string{a.site}, OrganizationalUnit: []string{string(personality)},
		},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{a.uri("host", host)},
	}, public, now, lifeLeaf)
	if err != nil {
		return "", fmt.Errorf("cannot sign certificate of host: %w", err)
	}
	return certificate.Encode(cert) + a.between(), nil
}

// Operator signs the certificate of a person; the PEM chain goes down to, but not including, the root. It says whose
// key it is. What they may do, and whether they may still, is in the site's record.
func (a *Authority) Operator(public crypto.PublicKey, name string, now time.Time) (chain string, err error) {
	leaf, err := a.sign(&x509.Certificate{
		Subject: pkix.Name{
			CommonName: name, Organization: []string{a.site}, OrganizationalUnit: []string{"operator"},
		},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{a.uri("operator", name)},
	}, public, now, lifeOperator)
	if err != nil {
		return "", fmt.Errorf("cannot sign operator's certificate: %w", err)
	}
	return certificate.Encode(leaf) + a.between(), nil
}

// Server makes the certificate of an API server over a key made for it. The chain includes the root, because machines
// that enrol know only the root's fingerprint.
func (a *Authority) Server(addresses []net.IP, now time.Time) (*tls.Certificate, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	cert, err := a.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: serverName, Organization: []string{a.site}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames:    []string{serverName, "localhost"},
		IPAddresses: addresses,
	}, key.Public(), now, lifeLeaf)
	if err != nil {
		return nil, fmt.Errorf("cannot sign server certificate: %w", err)
	}
	out := &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}
	for _, c := range a.chain() {
		out.Certificate = append(out.Certificate, c.Raw)
	}
	return out, nil
}

func (a *Authority) uri(kind, id string) *url.URL {
	return &url.URL{Scheme: "roost", Host: a.site, Path: "/" + kind + "/" + id}
}

// sign signs a certificate; without a chain yet it is the authority's own.
func (a *Authority) sign(
	template *x509.Certificate, public crypto.PublicKey, now time.Time, life time.Duration,
) (*x509.Certificate, error) {
	issuer := certificate.Issuer{Key: a.key}
	if len(a.chain()) > 0 {
		issuer.Certificate = a.chain()[0]
	}
	return issuer.Sign(template, public, now, life)
}

// Service answers a request, PEM, with the certificate of a service that the host offers under its own name and
// addresses. The API server's name is nobody else's.
func (a *Authority) Service(request, host string, addresses []net.IP, now time.Time) (chain string, err error) {
	if host == serverName {
		return "", fmt.Errorf("cannot sign certificate of a service: the name %s is the API server's", host)
	}
	public, err := certificate.RequestedKey(request)
	if err != nil {
		return "", api.Invalid.Errorf("cannot sign certificate of a service: %v", err)
	}
	cert, err := a.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: host, Organization: []string{a.site}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames:    []string{host},
		IPAddresses: addresses,
	}, public, now, a.serviceLife(now))
	if err != nil {
		return "", fmt.Errorf("cannot sign certificate of a service: %w", err)
	}
	return certificate.Encode(cert) + a.between(), nil
}
