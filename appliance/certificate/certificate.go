// Package certificate makes keys, requests and certificates, and judges them. It knows no site: package trust and the
// components say what a certificate is to say, and who gets it.
//
// A private key is made where it is used ([NewKey]). Only a request leaves the machine ([Request]), and whoever signs
// it ([Issuer.Sign]) decides what the certificate says of its holder.
//
// [Verify] ignores the dates of certificates, because its callers have better evidence. In a site, a record says whose
// key is welcome: a host or an operator that was removed is refused at once, whatever its certificate says, and a
// controller that was retired is on a list. A date adds nothing to that, and takes much: sites are switched off for
// years, and machines without a battery for their clock come up in another year than their neighbours. Whoever goes by
// dates locks out the people who could put it right.
//
// Rejected: judging at a time taken from the certificates themselves. Those of one chain need not have a moment in
// common when the clocks that dated them disagreed.
package certificate

import (
	"crypto/x509"
	"errors"
	"math"
	"time"
)

// Verify checks that a chain, its leaf first, leads to one of the roots and allows the use; with a name, that it is
// the leaf's. The dates of the certificates are not looked at.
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
	for _, between := range chain[1:] {
		options.Intermediates.AddCert(undated(between))
	}
	_, err := undated(chain[0]).Verify(options)
	return err
}

// undated is a certificate that is always valid. Signatures are checked over the bytes that were parsed, which stay as
// they are.
func undated(c *x509.Certificate) *x509.Certificate {
	always := *c
	always.NotBefore, always.NotAfter = time.Time{}, time.Unix(math.MaxInt32, 0)
	return &always
}
