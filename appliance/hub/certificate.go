package hub

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"sync"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/fleet/link"
)

// selfSigned is the certificate of the hub's key. Links ignore its dates, but browsers and scripts do not.
type selfSigned struct {
	key  *ecdsa.PrivateKey
	name string // name of the fleet
	now  func() time.Time

	mu   sync.Mutex // guards pair
	pair *tls.Certificate
}

// get returns the certificate, and renews it first if that is due.
func (s *selfSigned) get() (*tls.Certificate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	if s.pair != nil && !certificate.Renewable(s.pair.Leaf, now) {
		return s.pair, nil
	}
	cert, err := certificate.Issuer{Key: s.key}.Sign(&x509.Certificate{
		DNSNames: []string{s.name + "." + link.Host}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, s.key.Public(), now, certificate.LeafLifetime)
	if err != nil {
		return nil, err
	}
	s.pair = &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: s.key, Leaf: cert}
	return s.pair, nil
}

// portTLS returns the TLS configuration of the hub's port.
func (h *Hub) portTLS() *tls.Config {
	get := h.config.Certificate
	if get == nil {
		get = h.own.get
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, ClientAuth: tls.RequestClientCert, // inspecting proxies may not have TLS 1.3
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return get() },
	}
}
