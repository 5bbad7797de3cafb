package certificate

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// Lifetimes of certificates.
const (
	RootLifetime = 20 * 365 * 24 * time.Hour // self-signed CAs
	LeafLifetime = 90 * 24 * time.Hour       // certificates that hosts renew automatically

	Backdate = 24 * time.Hour // subtracted from the start of validity, because machines boot with wrong clocks
)

// Issuer is a CA that signs certificates.
type Issuer struct {
	Certificate *x509.Certificate // nil: the issuer signs its own certificate
	Key         crypto.Signer
}

// Sign sets the serial number and validity of a template, starting a day before now, and signs it for a public key.
func (i Issuer) Sign(
	template *x509.Certificate, public crypto.PublicKey, now time.Time, lifetime time.Duration,
) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("cannot sign certificate: %w", err)
	}
	template.SerialNumber = serial
	template.NotBefore = now.Add(-Backdate).UTC()
	template.NotAfter = now.Add(lifetime).UTC()
	// The issuer's expiry does not cap the lifetime: an expired certificate would be renewed at every heartbeat.
	parent := i.Certificate
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, i.Key)
	if err != nil {
		return nil, fmt.Errorf("cannot sign certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// Encode writes certificates in PEM.
func Encode(certs ...*x509.Certificate) string {
	var out strings.Builder
	for _, cert := range certs {
		pem.Encode(&out, &pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}) // a Builder does not fail
	}
	return out.String()
}

// ParseChain reads at most 8 PEM certificates; anything else in the text is an error.
func ParseChain(text []byte) (certs []*x509.Certificate, err error) {
	for rest := text; len(strings.TrimSpace(string(rest))) > 0; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil || block.Type != "CERTIFICATE" {
			return nil, errors.New("not a chain of PEM certificates")
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
		if len(certs) > 8 {
			return nil, errors.New("a chain of more than 8 certificates")
		}
	}
	return certs, nil
}

// VerifyNames returns nil if the first certificate of a PEM chain is valid for all of these addresses.
func VerifyNames(chain []byte, addresses []string) error {
	certs, err := ParseChain(chain)
	if err != nil || len(certs) == 0 {
		return errors.New("there is no readable certificate")
	}
	for _, address := range addresses {
		if err := certs[0].VerifyHostname(address); err != nil {
			return err
		}
	}
	return nil
}

// Renewable reports whether two thirds of a certificate's lifetime have passed, or it is not valid yet because the
// issuer's clock was ahead.
func Renewable(cert *x509.Certificate, now time.Time) bool {
	lifetime := cert.NotAfter.Sub(cert.NotBefore)
	return now.Before(cert.NotBefore) || now.After(cert.NotBefore.Add(lifetime/3*2))
}

// Usable returns nil if a certificate needs no renewal: it matches the key, leads to the root and, unless address is
// empty, is valid for that address. All arguments are PEM. It tolerates a clock that is so far behind that the root is
// not valid either, because a renewal would not help.
func Usable(chain, key, root []byte, address string, now time.Time) error {
	if len(chain) == 0 || len(key) == 0 {
		return errors.New("there is no certificate yet")
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return fmt.Errorf("the certificate cannot be used: %w", err)
	}
	certs, err := ParseChain(chain)
	if err != nil {
		return fmt.Errorf("the certificate cannot be used: %w", err)
	}
	roots, err := ParseChain(root)
	if err != nil {
		return fmt.Errorf("the authority's certificate cannot be used: %w", err)
	}
	if err := Verify(certs, roots, x509.ExtKeyUsageAny, address); err != nil {
		return err
	}
	if Renewable(pair.Leaf, now) && !now.Before(roots[0].NotBefore) {
		return fmt.Errorf("the certificate is valid from %s to %s and must be renewed",
			pair.Leaf.NotBefore.Format(time.DateOnly), pair.Leaf.NotAfter.Format(time.DateOnly))
	}
	return nil
}

// SelfSign returns the certificate of a site's CA that signs only leaf certificates.
func SelfSign(key crypto.Signer, name, site string, now time.Time) (*x509.Certificate, error) {
	return Issuer{Key: key}.Sign(&x509.Certificate{
		Subject:               pkix.Name{CommonName: name, Organization: []string{site}},
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, key.Public(), now, RootLifetime)
}
