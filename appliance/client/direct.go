package client

import (
	"net/http"
	"time"
)

// Direct returns a transport without failover: each request goes only to the controller that it names. It is for
// callers that compare controllers.
func Direct(config Config) (http.RoundTripper, error) {
	if config.Retired == nil {
		config.Retired = &Retired{}
	}
	conf, err := config.tls()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		TLSClientConfig: conf, DialContext: config.Dial, TLSHandshakeTimeout: handshakeTimeout,
		IdleConnTimeout: time.Minute, Protocols: new(http.Protocols),
	}
	transport.Protocols.SetHTTP1(true) // faster than HTTP/2 for releases
	return transport, nil
}
