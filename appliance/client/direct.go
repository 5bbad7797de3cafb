package client

import (
	"net/http"
	"time"
)

// Direct returns a transport whose requests go to the controller that they name, and to no other: for who compares
// them.
func Direct(config Config) (http.RoundTripper, error) {
	if config.Retired == nil {
		config.Retired = &Retired{}
	}
	conf, err := config.tls()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		TLSClientConfig: conf, DialContext: config.Dial, TLSHandshakeTimeout: handshakeLimit,
		IdleConnTimeout: time.Minute, Protocols: new(http.Protocols),
	}
	transport.Protocols.SetHTTP1(true) // faster than HTTP/2 for releases
	return transport, nil
}
