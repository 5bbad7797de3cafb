package certificate

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// NewKey generates an ECDSA P-256 key, which every TLS client and hardware token supports.
func NewKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("cannot generate key: %w", err)
	}
	return key, nil
}

// Request returns a PEM certificate request (RFC 2986) for key. It has no subject, and only proves possession of the
// key.
func Request(key crypto.Signer) (string, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return "", fmt.Errorf("cannot request certificate: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), nil
}

// NewRequest generates a PEM private key (RFC 5958) and a certificate request for it.
func NewRequest() (key []byte, request string, err error) {
	private, err := NewKey()
	if err != nil {
		return nil, "", err
	}
	key, err = EncodeKey(private)
	if err != nil {
		return nil, "", err
	}
	request, err = Request(private)
	return key, request, err
}

// EncodeKey writes a private key in PEM (RFC 5958).
func EncodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// ParseRequest parses a PEM certificate request and verifies its signature.
func ParseRequest(text string) (*x509.CertificateRequest, error) {
	block, rest := pem.Decode([]byte(text))
	if block == nil || block.Type != "CERTIFICATE REQUEST" || len(strings.TrimSpace(string(rest))) > 0 {
		return nil, errors.New("not one PEM certificate request")
	}
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	return request, request.CheckSignature()
}

// RequestedKey parses a result of [Request] and returns its public key.
func RequestedKey(text string) (crypto.PublicKey, error) {
	request, err := ParseRequest(text)
	if err != nil {
		return nil, err
	}
	public, ok := request.PublicKey.(*ecdsa.PublicKey)
	if !ok || public.Curve != elliptic.P256() {
		return nil, errors.New("its key is not ECDSA on P-256")
	}
	return public, nil
}
