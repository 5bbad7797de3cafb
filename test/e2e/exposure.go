package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"

	"roost/appliance/spec"
)

// The addresses of the pool that [Site.SetPool] configures. They are outside the default DHCP range.
const (
	PoolFirst = "10.77.0.90"
	PoolLast  = "10.77.0.91"
)

// SetPool gives the load balancers of Kubernetes two addresses.
func (s *Site) SetPool(ctx context.Context) error {
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Kubernetes.LoadBalancerPool = PoolFirst + "-" + PoolLast })
}

// CheckStatus requests a URL from outside the site, on a new connection, and expects a status. With a host name, the
// request and its TLS handshake name that host instead of the URL's. Certificates are not verified.
func (s *Site) CheckStatus(ctx context.Context, url, host string, want int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Host = host
	transport := &http.Transport{DialContext: s.Dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{ServerName: host, InsecureSkipVerify: true}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		return fmt.Errorf("%s for %q returns %s, want %d", url, host, response.Status, want)
	}
	return nil
}

// AwaitStatus waits until [Site.CheckStatus] succeeds.
func (s *Site) AwaitStatus(ctx context.Context, url, host string, want int) error {
	return s.Eventually(ctx, func() error { return s.CheckStatus(ctx, url, host, want) })
}
