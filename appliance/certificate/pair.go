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

// leastLeft is how long a certificate must last yet for [Pair] to take it.
const leastLeft = 24 * time.Hour

// Pair returns the certificate that people got for a server of theirs, ready for use. Its chain, which begins with the
// server's own, and its key are PEM. The error says what to mend.
func Pair(chain, key []byte, now time.Time) (*tls.Certificate, error) {
	certs, err := ParseChain(chain)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the file of the certificate cannot be read: %w", err)
	case len(certs) == 0:
		return nil, errors.New("the file of the certificate holds none in PEM")
	}
	if err := isKey(key); err != nil {
		return nil, err
	}
	if err := ordered(certs, key); err != nil {
		return nil, err
	}
	own := certs[0]
	usable := len(own.ExtKeyUsage)+len(own.UnknownExtKeyUsage) == 0 ||
		slices.Contains(own.ExtKeyUsage, x509.ExtKeyUsageServerAuth) ||
		slices.Contains(own.ExtKeyUsage, x509.ExtKeyUsageAny)
	switch end := own.NotAfter.UTC().Format("2 January 2006 15:04 MST"); {
	case len(own.DNSNames) == 0:
		return nil, errors.New("the certificate names no DNS name (subjectAltName), and browsers ask by name")
	case !usable:
		return nil, errors.New("the certificate is not for servers (extendedKeyUsage without serverAuth)")
	case !now.Before(own.NotAfter):
		return nil, fmt.Errorf("the certificate ended on %s; get a new one", end)
	case own.NotAfter.Sub(now) < leastLeft:
		return nil, fmt.Errorf("the certificate ends in less than a day, on %s; get a new one", end)
	case now.Before(own.NotBefore):
		begin := own.NotBefore.UTC().Format("2 January 2006 15:04 MST")
		return nil, fmt.Errorf("the certificate is not valid before %s, and the site's clock says %s",
			begin, now.UTC().Format("2 January 2006 15:04 MST"))
	}
	pair, err := tls.X509KeyPair(chain, key)
	return &pair, err
}

// isKey makes sure that there is a private key that can be read.
func isKey(text []byte) error {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		if strings.HasPrefix(block.Type, "ENCRYPTED") || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return errors.New("the key is protected by a password; openssl pkey -in KEY -out NEW-KEY writes it without one")
		}
		return nil
	}
	return errors.New("the file of the key holds no private key in PEM")
}

// ordered makes sure that the key is that of the first certificate, and that each one was signed by the next.
func ordered(certs []*x509.Certificate, key []byte) error {
	for i, c := range certs {
		_, err := tls.X509KeyPair([]byte(Encode(c)), key)
		switch {
		case err == nil && i > 0:
			return fmt.Errorf("the chain is in the wrong order: the key's certificate, of %s, must come first, and is number %d",
				holder(c), i+1)
		case err == nil:
			return signed(certs)
		case i == len(certs)-1:
			return fmt.Errorf("the key does not fit the certificate of %s: %w", holder(certs[0]), err)
		}
	}
	return nil
}

func signed(certs []*x509.Certificate) error {
	for i, c := range certs[1:] {
		if certs[i].CheckSignatureFrom(c) != nil {
			return fmt.Errorf("the chain is in the wrong order, or has a gap: its certificate number %d, of %s, "+
				"did not sign the one before it, which was signed by %s", i+2, holder(c), certs[i].Issuer)
		}
	}
	return nil
}

func holder(c *x509.Certificate) string {
	if len(c.DNSNames) > 0 {
		return c.DNSNames[0]
	}
	return c.Subject.String()
}
