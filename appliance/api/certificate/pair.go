package certificate

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// minValidity is the remaining validity that [Pair] requires.
const minValidity = 24 * time.Hour

// Pair validates a user-supplied server certificate and returns it ready for use. The chain, leaf first, and the key
// are PEM. The error explains what to fix.
func Pair(chain, key []byte, now time.Time) (*tls.Certificate, error) {
	certs, err := ParseChain(chain)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the certificate file cannot be read: %w", err)
	case len(certs) == 0:
		return nil, errors.New("the certificate file contains no PEM certificate")
	}
	if err := checkKey(key); err != nil {
		return nil, err
	}
	if err := checkOrder(certs, key); err != nil {
		return nil, err
	}
	leaf := certs[0]
	usable := len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 ||
		slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) ||
		slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	switch end := leaf.NotAfter.UTC().Format("2 January 2006 15:04 MST"); {
	case len(leaf.DNSNames) == 0:
		return nil, errors.New("the certificate has no DNS name (subjectAltName), which browsers require")
	case !usable:
		return nil, errors.New("the certificate is not for servers (extendedKeyUsage without serverAuth)")
	case !now.Before(leaf.NotAfter):
		return nil, fmt.Errorf("the certificate expired on %s; get a new one", end)
	case leaf.NotAfter.Sub(now) < minValidity:
		return nil, fmt.Errorf("the certificate expires in less than a day, on %s; get a new one", end)
	case now.Before(leaf.NotBefore):
		begin := leaf.NotBefore.UTC().Format("2 January 2006 15:04 MST")
		return nil, fmt.Errorf("the certificate is not valid before %s, and the site's clock shows %s",
			begin, now.UTC().Format("2 January 2006 15:04 MST"))
	}
	pair, err := tls.X509KeyPair(chain, key)
	return &pair, err
}

// checkKey checks that text contains an unencrypted private key.
func checkKey(text []byte) error {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		if strings.HasPrefix(block.Type, "ENCRYPTED") || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return errors.New("the key is protected by a password; openssl pkey -in KEY -out NEW-KEY writes it " +
				"without one")
		}
		return nil
	}
	return errors.New("the key file contains no PEM private key")
}

// checkOrder checks that the key belongs to the first certificate, and that each certificate is signed by the next.
func checkOrder(certs []*x509.Certificate, key []byte) error {
	for i, c := range certs {
		_, err := tls.X509KeyPair([]byte(Encode(c)), key)
		switch {
		case err == nil && i > 0:
			return fmt.Errorf("the chain is in the wrong order: the key's certificate, of %s, must come first, and is "+
				"number %d", subject(c), i+1)
		case err == nil:
			return checkSignatures(certs)
		case i == len(certs)-1:
			return fmt.Errorf("the key does not match the certificate of %s: %w", subject(certs[0]), err)
		}
	}
	return nil
}

func checkSignatures(certs []*x509.Certificate) error {
	for i, c := range certs[1:] {
		if certs[i].CheckSignatureFrom(c) != nil {
			return fmt.Errorf("the chain is in the wrong order, or has a gap: its certificate number %d, of %s, "+
				"did not sign the one before it, which was signed by %s", i+2, subject(c), certs[i].Issuer)
		}
	}
	return nil
}

func subject(c *x509.Certificate) string {
	if len(c.DNSNames) > 0 {
		return c.DNSNames[0]
	}
	return c.Subject.String()
}
