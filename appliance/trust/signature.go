package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"

	"roost/appliance/api/certificate"
)

// Signature is the signature of a site's CA on a document.
type Signature struct {
	Signature []byte `json:"signature"` // ASN.1 ECDSA over SHA-256 of the kind and the document
	Chain     string `json:"chain"`     // PEM: the signing CA first, up to but without the root
}

// statement returns the digest to sign. The kind provides domain separation between types of document.
func statement(kind string, document []byte) []byte {
	hash := sha256.New()
	hash.Write([]byte("roost " + kind + " v1\n"))
	hash.Write(document)
	return hash.Sum(nil)
}

// Sign signs a document of the given kind.
func (a *Authority) Sign(kind string, document []byte) (*Signature, error) {
	signature, err := a.key.Sign(rand.Reader, statement(kind, document), crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("cannot sign %s: %w", kind, err)
	}
	return &Signature{Signature: signature, Chain: a.intermediates()}, nil
}

// Verify checks the signature against root. It ignores validity dates, because the local clock or the CA's may be
// wrong.
func (s *Signature) Verify(kind string, document []byte, root *x509.Certificate) error {
	signer, err := s.signer(root)
	if err != nil {
		return err
	}
	public, ok := signer.PublicKey.(*ecdsa.PublicKey)
	if !ok || !signer.IsCA {
		return errors.New("it is not signed by an authority")
	}
	if !ecdsa.VerifyASN1(public, statement(kind, document), s.Signature) {
		return errors.New("its signature is wrong")
	}
	return nil
}

// VerifyWithKey is [Signature.Verify] for a reader that has only the root key, and got the root certificate (PEM) with
// the document.
func (s *Signature) VerifyWithKey(kind string, document []byte, root string, key *ecdsa.PublicKey) error {
	certs, err := certificate.ParseChain([]byte(root))
	if err != nil || len(certs) != 1 || !key.Equal(certs[0].PublicKey) {
		return errors.New("its root certificate is not that of the root key")
	}
	return s.Verify(kind, document, certs[0])
}

func (s *Signature) signer(root *x509.Certificate) (*x509.Certificate, error) {
	chain, err := certificate.ParseChain([]byte(s.Chain))
	if err != nil || len(chain) == 0 {
		return root, err
	}
	return chain[0], certificate.Verify(chain, []*x509.Certificate{root}, x509.ExtKeyUsageAny, "")
}
