package quorum

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/store"
)

// Name is the name under which the peer authority's secrets are stored among those of the site's components.
const Name = "votes"

const (
	authorityCertificate = "ca.crt"
	authorityKey         = "ca.key"

	lifetime = 290 * 365 * 24 * time.Hour // lifetime of all certificates; about the maximum of a time.Duration
)

// Authority is the CA that signs the peer certificates of the store's members, and nothing else. The peer port does
// not trust the site's other authorities, which have issued a certificate to every host. A certificate alone does not
// grant access either; see [store.Store.Endorse].
//
// The certificates are valid from 1970 to 2259, regardless of the clock at signing. A site that was off for a long
// time, or whose clocks are years apart, must reach quorum before it could renew them.
type Authority struct{}

var _ component.Authority = Authority{}

// Name returns the name under which the secrets are stored.
func (Authority) Name() string { return Name }

// EnsureSecrets creates the authority, unless it exists.
func (Authority) EnsureSecrets(secrets component.Secrets, site *api.Site, _ time.Time) (bool, error) {
	if len(secrets[authorityKey]) > 0 {
		return false, nil
	}
	key, err := certificate.NewKey()
	if err != nil {
		return false, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return false, fmt.Errorf("cannot create the peer authority: %w", err)
	}
	cert, err := sign(certificate.Issuer{Key: key}, &x509.Certificate{
		Subject:               pkix.Name{CommonName: "votes of " + site.Name},
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, &key.PublicKey)
	if err != nil {
		return false, err
	}
	secrets[authorityKey] = der
	secrets[authorityCertificate] = cert.Raw
	return true, nil
}

// Issue always fails. Only [Manager.Join] issues peer certificates.
func (Authority) Issue(
	component.Secrets, component.Requester, *api.CredentialRequest, time.Time,
) (*api.Credentials, error) {
	return nil, api.Denied.Errorf("cannot issue credentials of the site's store: only controllers get them, when they join")
}

// issuePeerCertificate signs a member's certificate request. It returns the certificate and that of the authority.
func issuePeerCertificate(
	secrets component.Secrets, request string, endorse func(crypto.PublicKey) ([]*url.URL, error),
) (cert, authority string, err error) {
	public, err := certificate.RequestedKey(request)
	if err != nil {
		return "", "", api.Invalid.Errorf("cannot sign a peer certificate: %v", err)
	}
	key, err := x509.ParsePKCS8PrivateKey(secrets[authorityKey])
	if err != nil {
		return "", "", fmt.Errorf("cannot read the peer authority: %w", err)
	}
	signer, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return "", "", errors.New("cannot read the peer authority: its key is not ECDSA")
	}
	root, err := x509.ParseCertificate(secrets[authorityCertificate])
	if err != nil {
		return "", "", fmt.Errorf("cannot read the peer authority: %w", err)
	}
	endorsements, err := endorse(public)
	if err != nil {
		return "", "", err
	}
	leaf, err := sign(certificate.Issuer{Certificate: root, Key: signer}, &x509.Certificate{
		DNSNames: []string{store.PeerName}, URIs: endorsements, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, public)
	if err != nil {
		return "", "", err
	}
	return certificate.Encode(leaf), certificate.Encode(root), nil
}

func sign(by certificate.Issuer, template *x509.Certificate, public crypto.PublicKey) (*x509.Certificate, error) {
	return by.Sign(template, public, time.Unix(0, 0).Add(certificate.Backdate), lifetime)
}
