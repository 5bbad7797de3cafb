package kubernetes

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"roost/appliance/api/certificate"
)

// Certificate lifetimes that differ from the site's default.
const (
	lifeOperator = 24 * time.Hour
	lifeCSR      = 365 * 24 * time.Hour // maximum; the controller manager's default
)

// subject is the identity and usage of a certificate.
type subject struct {
	name, group string
	account     string // a second group, which only one operator has
	server      bool   // else client
	names       []string
	addresses   []net.IP
	life        time.Duration
}

// newKey generates a private key in PEM (RFC 5915), the format of existing clusters.
func newKey() ([]byte, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot generate key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), nil
}

func parseKey(text []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "EC PRIVATE KEY" {
		return nil, errors.New("cannot read key: not one EC key in PEM")
	}
	key, err := x509.ParseECPrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read key: %w", err)
	}
	return key, nil
}

// openAuthority parses a CA of the cluster from PEM. During a rotation, further certificates follow its own.
func openAuthority(cert, key []byte) (certificate.Issuer, error) {
	chain, err := certificate.ParseChain(cert)
	if err != nil || len(chain) == 0 {
		return certificate.Issuer{}, fmt.Errorf("cannot read the authority's certificate: %w",
			cmp.Or(err, errors.New("want a certificate")))
	}
	signer, err := parseKey(key)
	return certificate.Issuer{Certificate: chain[0], Key: signer}, err
}

// newAuthority generates a self-signed CA and its key.
func newAuthority(name, site string, now time.Time) (cert, key []byte, err error) {
	key, err = newKey()
	if err != nil {
		return nil, nil, err
	}
	signer, err := parseKey(key)
	if err != nil {
		return nil, nil, err
	}
	self, err := certificate.SelfSign(signer, name, site, now)
	if err != nil {
		return nil, nil, err
	}
	return []byte(certificate.Encode(self)), key, nil
}

// newRequest returns a PEM certificate request for key.
func newRequest(key []byte) (string, error) {
	signer, err := parseKey(key)
	if err != nil {
		return "", err
	}
	return certificate.Request(signer)
}

// signCSR signs a request for the user and groups in its subject. Certificates cannot be revoked, so none is issued
// for system:masters, which bypasses authorization.
func signCSR(request string, life time.Duration, authority, authorityKey []byte, now time.Time) (string, error) {
	csr, err := certificate.ParseRequest(request)
	if err != nil {
		return "", err
	}
	if csr.Subject.CommonName == "" {
		return "", errors.New("it has no user name (CN)")
	}
	if slices.Contains(csr.Subject.Organization, "system:masters") {
		return "", errors.New("the group system:masters cannot be requested")
	}
	issuer, err := openAuthority(authority, authorityKey)
	if err != nil {
		return "", err
	}
	if life <= 0 {
		life = lifeCSR
	}
	cert, err := issuer.Sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: csr.Subject.CommonName, Organization: csr.Subject.Organization},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, csr.PublicKey, now, max(life, 10*time.Minute))
	if err != nil {
		return "", err
	}
	return certificate.Encode(cert), nil
}

// signAs signs a request of a host or an operator. The site determines the subject, not the request.
func signAs(request string, s subject, authority, authorityKey []byte, now time.Time) (string, error) {
	public, err := certificate.RequestedKey(request)
	if err != nil {
		return "", err
	}
	issuer, err := openAuthority(authority, authorityKey)
	if err != nil {
		return "", err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: s.name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, DNSNames: s.names, IPAddresses: s.addresses,
	}
	if s.group != "" {
		template.Subject.Organization = []string{s.group}
	}
	if s.account != "" {
		template.Subject.Organization = append(template.Subject.Organization, s.account)
	}
	if s.server {
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}
	cert, err := issuer.Sign(template, public, now, cmp.Or(s.life, certificate.LeafLifetime))
	if err != nil {
		return "", err
	}
	return certificate.Encode(cert), nil
}
