package egress

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"time"
)

// Options has the differences between the users of [Policy.Transport]. The zero value is usable.
type Options struct {
	Guard         Guard     // its timeout also limits the TLS handshake
	Authority     string    // further CAs to trust, in PEM
	FallbackProxy ProxyFunc // applies if the configuration has no proxy
	HTTP2         bool      // offer HTTP/2, with which large downloads are slower
	KeepAlive     bool      // keep a connection for a request that follows within a second
}

// Transport returns a guarded transport with the proxy and the CAs that are configured now. It is for one exchange
// with a server, so that a change of the configuration applies to the next. It does not decompress responses, which
// would change their lengths and digests.
func (p *Policy) Transport(o Options) (*Transport, error) {
	roots, err := p.Roots(o.Authority)
	if err != nil {
		return nil, err
	}
	return o.Guard.Restrict(&http.Transport{
		Proxy:                  p.ProxyOr(o.FallbackProxy),
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		TLSHandshakeTimeout:    cmp.Or(o.Guard.Timeout, connectTimeout),
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: 64 << 10,
		DisableCompression:     true,
		ForceAttemptHTTP2:      o.HTTP2,
		DisableKeepAlives:      !o.KeepAlive,
		IdleConnTimeout:        time.Second,
	}), nil
}
