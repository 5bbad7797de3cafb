// Package certificate creates and verifies keys, certificate requests and certificates. It is independent of sites:
// package trust and the components decide the content and recipient of a certificate.
//
// A private key is generated where it is used ([NewKey]). Only a request leaves the machine ([Request]), and the
// signer ([Issuer.Sign]) determines the certificate's subject.
//
// [Verify] ignores validity dates, because its callers have better evidence. In a site, a record determines which keys
// have access: a removed host or operator is refused at once regardless of its certificate, and retired controllers
// are on a list. Dates add nothing to that and cost much: sites are powered off for years, and machines without a
// clock battery boot in a different year than their neighbors. Enforcing dates would lock out the operators who could
// fix that.
//
// Rejected: verifying at a time taken from the certificates themselves. The validity periods in a chain need not
// overlap if the issuers' clocks disagreed.
package certificate

import (
	"crypto/x509"
	"errors"
	"math"
	"time"
)

// Verify checks that a chain, leaf first, leads to one of the roots and allows the use, and that the leaf is valid for
// name if that is not empty. It ignores validity dates.
func Verify(chain, roots []*x509.Certificate, use x509.ExtKeyUsage, name string) error {
	if len(chain) == 0 {
		return errors.New("there is no certificate")
	}
	options := x509.VerifyOptions{
		DNSName: name, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{use},
		CurrentTime: time.Unix(0, 0),
	}
	for _, root := range roots {
		options.Roots.AddCert(undated(root))
	}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(undated(intermediate))
	}
	_, err := undated(chain[0]).Verify(options)
	return err
}

// undated returns a copy of a certificate that is always valid. Signatures still verify, because they cover the raw
// bytes.
func undated(c *x509.Certificate) *x509.Certificate {
	always := *c
	always.NotBefore = time.Time{}
	always.NotAfter = time.Unix(math.MaxInt32, 0)
	return &always
}
