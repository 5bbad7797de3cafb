package authenticode

import (
	"crypto/x509"
	"fmt"

	"golang.org/x/crypto/cryptobyte"
	casn1 "golang.org/x/crypto/cryptobyte/asn1"

	"roost/images/uki"
)

// Certificate returns the first certificate in the first signature of a PE file. It verifies nothing.
func Certificate(pe []byte) (*x509.Certificate, error) {
	l, err := uki.Layout(pe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the signer of a program: %w", err)
	}
	s := cryptobyte.String(pe[l.Certificates:])
	if !s.Skip(certHeader) || !enterCertificate(&s) {
		return nil, fmt.Errorf("cannot read the signer of a program: %w", ErrSignature)
	}
	return x509.ParseCertificate(s)
}

// enterCertificate narrows a PKCS #7 signature to its first certificate.
func enterCertificate(s *cryptobyte.String) bool {
	return s.ReadASN1(s, casn1.SEQUENCE) && s.SkipASN1(casn1.OBJECT_IDENTIFIER) &&
		s.ReadASN1(s, explicit(0)) && s.ReadASN1(s, casn1.SEQUENCE) && s.SkipASN1(casn1.INTEGER) &&
		s.SkipASN1(casn1.SET) && s.SkipASN1(casn1.SEQUENCE) && s.ReadASN1(s, explicit(0)) &&
		s.ReadASN1Element(s, casn1.SEQUENCE)
}
