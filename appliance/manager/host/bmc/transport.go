package bmc

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"roost/appliance/api"
	"roost/images"
)

// transport carries the requests of one connection to a Redfish service. It uses no proxy, and follows no link or
// redirect to another service.
type transport struct {
	base    *http.Transport
	address string
	pin     atomic.Pointer[images.Digest] // nil until the first handshake of a registration
}

func newTransport(dialer *net.Dialer, b *api.BMC) *transport {
	t := &transport{address: b.Address}
	if b.Certificate != "" {
		t.pin.Store(new(b.Certificate))
	}
	// Some BMCs offer only RSA key exchange. Go needs those suites listed, and still prefers all others.
	suites := []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA}
	for _, suite := range tls.CipherSuites() {
		suites = append(suites, suite.ID)
	}
	t.base = &http.Transport{
		DialContext: dialer.DialContext, TLSHandshakeTimeout: requestTimeout, IdleConnTimeout: requestTimeout,
		DisableCompression: true, // some BMCs change the ETag of a compressed response
		TLSClientConfig: &tls.Config{
			MinVersion: tls.VersionTLS12, CipherSuites: suites,
			InsecureSkipVerify: true, VerifyConnection: t.checkPin, // the pin replaces names, dates and CAs
		},
	}
	return t
}

func (t *transport) checkPin(state tls.ConnectionState) error {
	got := images.DigestOf(state.PeerCertificates[0].Raw)
	if t.pin.CompareAndSwap(nil, &got) || *t.pin.Load() == got {
		return nil
	}
	return failure(api.BMCNewCertificate, "the BMC has a new certificate, %s", got)
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.TrimSuffix(r.URL.Scheme+"://"+r.URL.Host, ":443") != strings.TrimSuffix(t.address, ":443") {
		return nil, errors.New("the BMC refers to another address")
	}
	return t.base.RoundTrip(r)
}
