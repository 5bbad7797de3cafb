// Package componenttest provides helpers for component tests: a site CA, and conditions as text.
package componenttest

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
)

// Signer is a certificate authority for tests.
type Signer struct{ issuer certificate.Issuer }

// NewSigner returns a signer with a new self-signed root.
func NewSigner(t *testing.T) *Signer {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root := &x509.Certificate{Subject: pkix.Name{CommonName: "root"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign}
	cert, err := certificate.Issuer{Key: key}.Sign(root, key.Public(), time.Now(), certificate.RootLifetime)
	if err != nil {
		t.Fatal(err)
	}
	return &Signer{certificate.Issuer{Certificate: cert, Key: key}}
}

// RootPEM returns the root certificate.
func (s *Signer) RootPEM() string { return certificate.Encode(s.issuer.Certificate) }

// Service signs a request.
func (s *Signer) Service(request, host string, addresses []net.IP, now time.Time) (string, error) {
	public, err := certificate.RequestedKey(request)
	if err != nil {
		return "", api.Invalid.Errorf("cannot sign certificate of a service: %v", err)
	}
	cert, err := s.issuer.Sign(&x509.Certificate{
		DNSNames: []string{host}, IPAddresses: addresses, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, public, now, certificate.LeafLifetime)
	if err != nil {
		return "", err
	}
	return certificate.Encode(cert), nil
}
