// Package trust manages the identities of a site: its certificate authorities, the certificates of hosts, grants,
// callers, operators and console sessions.
//
// A site has one root CA. `roost site init` generates its key, which stays with the operator and signs the
// intermediate CA of each controller and operators' certificates. A controller's intermediate CA signs the
// certificates of hosts. No private key is ever transmitted: each side generates its own and sends a request.
//
// Enrollment is trust on first use, with verification: an unknown machine generates its key in RAM ([Key]) and shows
// the fingerprint on its console, and the operator approves that fingerprint. The response is signed by a CA under the
// root, whose fingerprint the machine also shows, and binds node key, nonce, host ID, disk, release and time
// ([Authority.Grant], [Open]). An image can pin the root's fingerprint, which removes first use on the machine's side.
// Package enroll decides which machines get a grant.
//
// Rejected: join tokens in kernel arguments (they travel in clear text, and ours are signed with the image); a secret
// derived from MAC addresses (guessable); one key for both node and CA (every worker has a node key).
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
	"roost/appliance/api/certificate"
	"roost/images"
)

// Lifetimes of certificates, in addition to those of package certificate.
const (
	intermediateLifetime = 10 * 365 * 24 * time.Hour
	operatorLifetime     = 2 * 365 * 24 * time.Hour

	leafLifetime = certificate.LeafLifetime
	backdate     = certificate.Backdate
)

// serverName is the DNS name in every API server certificate; package client requests it.
const serverName = "controller.roost.internal"

// Authority is a certificate authority with its key: the root of a site, or the intermediate of a controller.
type Authority struct {
	site  string
	certs atomic.Pointer[[]*x509.Certificate] // replaced by a renewal
	key   crypto.Signer
}

// chain returns the CA's own certificate first and the root last. It is empty while a root is being created.
func (a *Authority) chain() []*x509.Certificate {
	if certs := a.certs.Load(); certs != nil {
		return *certs
	}
	return nil
}

func (a *Authority) setChain(certs ...*x509.Certificate) { a.certs.Store(&certs) }

// Fingerprint returns the SHA-256 of a public key in PKIX form.
func Fingerprint(public crypto.PublicKey) images.Digest {
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return ""
	}
	return images.DigestOf(der)
}

// Show formats a fingerprint for visual comparison, as eight groups of eight digits.
func Show(fingerprint images.Digest) string {
	digits := fingerprint.Hex()
	var groups []string
	for len(digits) >= 8 {
		groups = append(groups, digits[:8])
		digits = digits[8:]
	}
	return strings.Join(groups, " ")
}

// NewRoot creates the self-signed root CA of the named site.
func NewRoot(site string, key crypto.Signer, now time.Time) (*Authority, error) {
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Roost site " + site, Organization: []string{site}},
		BasicConstraintsValid: true, IsCA: true, MaxPathLen: 1,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	self := &Authority{site: site, key: key}
	cert, err := self.sign(template, key.Public(), now, certificate.RootLifetime)
	if err != nil {
		return nil, fmt.Errorf("cannot create root of site %s: %w", site, err)
	}
	self.setChain(cert)
	return self, nil
}

// OpenAuthority returns the CA with a PEM chain (own certificate first, root last) and its key.
func OpenAuthority(chain []byte, key crypto.Signer) (*Authority, error) {
	certs, err := certificate.ParseChain(chain)
	if err != nil {
		return nil, fmt.Errorf("cannot open authority: %w", err)
	}
	if len(certs) == 0 || !certs[0].IsCA {
		return nil, errors.New("cannot open authority: no CA certificate comes first")
	}
	if Fingerprint(certs[0].PublicKey) != Fingerprint(key.Public()) {
		return nil, errors.New("cannot open authority: the key does not match the certificate")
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

// IsRoot reports whether this is the root CA, which alone can sign intermediates.
func (a *Authority) IsRoot() bool { return len(a.chain()) == 1 }

// intermediates returns the PEM chain without the root; it is empty for the root itself.
func (a *Authority) intermediates() string {
	return certificate.Encode(a.chain()[:len(a.chain())-1]...)
}

// Intermediate signs the CA certificate of a controller.
func (a *Authority) Intermediate(public crypto.PublicKey, host string, now time.Time) (chain string, err error) {
	if !a.IsRoot() {
		return "", errors.New("cannot sign authority of controller: only the site's root can, and its key is with " +
			"the operator")
	}
	cert, err := a.sign(&x509.Certificate{
		Subject:               pkix.Name{CommonName: "Roost controller " + host, Organization: []string{a.site}},
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		URIs:     []*url.URL{a.uri("authority", host)},
	}, public, now, intermediateLifetime)
	if err != nil {
		return "", fmt.Errorf("cannot sign authority of controller: %w", err)
	}
	return certificate.Encode(cert), nil
}

// Node signs the certificate of a host. The PEM chain excludes the root.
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
	}, public, now, leafLifetime)
	if err != nil {
		return "", fmt.Errorf("cannot sign certificate of host: %w", err)
	}
	return certificate.Encode(cert) + a.intermediates(), nil
}

// Operator signs the certificate of an operator. The PEM chain excludes the root. The certificate only identifies the
// key's owner; the site record determines their access.
func (a *Authority) Operator(public crypto.PublicKey, name string, now time.Time) (chain string, err error) {
	leaf, err := a.sign(&x509.Certificate{
		Subject: pkix.Name{
			CommonName: name, Organization: []string{a.site}, OrganizationalUnit: []string{"operator"},
		},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{a.uri("operator", name)},
	}, public, now, operatorLifetime)
	if err != nil {
		return "", fmt.Errorf("cannot sign operator's certificate: %w", err)
	}
	return certificate.Encode(leaf) + a.intermediates(), nil
}

// Server generates a key and a certificate for an API server. The chain includes the root, because enrolling machines
// have only the root's fingerprint.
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
	}, key.Public(), now, leafLifetime)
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

// sign signs a certificate; it is self-signed if the CA has no chain yet.
func (a *Authority) sign(
	template *x509.Certificate, public crypto.PublicKey, now time.Time, lifetime time.Duration,
) (*x509.Certificate, error) {
	issuer := certificate.Issuer{Key: a.key}
	if len(a.chain()) > 0 {
		issuer.Certificate = a.chain()[0]
	}
	return issuer.Sign(template, public, now, lifetime)
}

// Service signs a PEM request for a service that a host offers under its own name and addresses. The API server's name
// is reserved.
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
	}, public, now, a.serviceLifetime(now))
	if err != nil {
		return "", fmt.Errorf("cannot sign certificate of a service: %w", err)
	}
	return certificate.Encode(cert) + a.intermediates(), nil
}
