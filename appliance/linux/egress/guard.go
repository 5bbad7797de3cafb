package egress

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	connectTimeout = 30 * time.Second
	lookupTimeout  = 500 * time.Millisecond // delays each request of a site in which only the proxy has DNS
)

// Guard connects to destinations that users supply. The zero Guard reaches only other machines.
type Guard struct {
	Allow   func(netip.Addr) error // checks an address before each connection to it; nil: [RequireRemote]
	Timeout time.Duration          // limits the wait for a connection; 0: 30 s
	// Network replaces the network of [Guard.Restrict], with its names and addresses. It is only for tests.
	Network func(ctx context.Context, network, address string) (net.Conn, error)
}

func (g Guard) check(address netip.Addr) error {
	if g.Allow == nil {
		return RequireRemote(address)
	}
	return g.Allow(address.Unmap())
}

// Dialer returns a dialer that checks each address after its name is resolved, so a name cannot change in between.
func (g Guard) Dialer() *net.Dialer {
	control := func(_, address string, _ syscall.RawConn) error {
		at, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		return g.check(at.Addr())
	}
	return &net.Dialer{Timeout: cmp.Or(g.Timeout, connectTimeout), Control: control}
}

// Restrict returns a transport with the settings of base, except for its dialer. It checks the destination of every
// request, and thus of every redirect. The proxy itself may have any address, because only an admin can set it.
func (g Guard) Restrict(base *http.Transport) *Transport {
	t := &Transport{guard: g, direct: base.Clone(), proxied: base.Clone()}
	t.direct.Proxy = nil
	t.direct.DialContext = g.Dialer().DialContext
	t.proxied.DialContext = (&net.Dialer{Timeout: cmp.Or(g.Timeout, connectTimeout)}).DialContext
	if g.Network != nil {
		t.direct.DialContext = g.Network
		t.proxied.DialContext = g.Network
	}
	return t
}

// Transport is the result of [Guard.Restrict].
type Transport struct {
	guard           Guard
	direct, proxied *http.Transport
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	through, err := t.route(r)
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	return through.RoundTrip(r)
}

// CloseIdleConnections is called by the method of [http.Client] with the same name.
func (t *Transport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.proxied.CloseIdleConnections()
}

// route selects the transport for a request.
func (t *Transport) route(r *http.Request) (*http.Transport, error) {
	via, err := t.guard.proxyFor(r, t.proxied.Proxy)
	if via == nil {
		return t.direct, err
	}
	return t.proxied, nil
}

// proxyFor returns the proxy for a request, or nil. It checks a destination behind a proxy, which no dialer sees.
func (g Guard) proxyFor(r *http.Request, proxy ProxyFunc) (*url.URL, error) {
	if proxy == nil {
		return nil, nil
	}
	via, err := proxy(r)
	if err != nil || via == nil {
		return nil, err
	}
	addresses, err := literalAddresses(r.URL.Hostname())
	if err != nil {
		return nil, err
	}
	if len(addresses) == 0 && g.Network == nil {
		ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
		defer cancel()
		addresses, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", r.URL.Hostname()) // only the proxy may have DNS
	}
	for _, address := range addresses {
		if err := g.check(address); err != nil {
			return nil, err
		}
	}
	return via, nil
}

// Confine changes a transport in place, for a library that accepts none and clones [http.DefaultTransport]. It has the
// effect of [Guard.Restrict], except that a request may also name the proxy itself.
func (g Guard) Confine(t *http.Transport) {
	var proxies sync.Map // addresses with port
	proxy := t.Proxy
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		via, err := g.proxyFor(r, proxy)
		if via != nil {
			defaultPorts := map[string]string{"http": "80", "https": "443"}
			proxies.Store(net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), defaultPorts[via.Scheme])), true)
		}
		return via, err
	}
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		dialer := g.Dialer()
		if _, isProxy := proxies.Load(address); isProxy {
			dialer.Control = nil
		}
		return dialer.DialContext(ctx, network, address)
	}
}

// endsInNumber matches the hosts that the C library takes for IPv4 addresses, such as 127.1 and 0x7f000001.
var endsInNumber = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]*)$`)

// literalAddresses returns the addresses that a proxy finds for a host without asking DNS.
func literalAddresses(host string) ([]netip.Addr, error) {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if strings.HasSuffix("."+host, ".localhost") {
		host = "127.0.0.1"
	}
	if address, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{address}, nil
	}
	if endsInNumber.MatchString(host) {
		return nil, fmt.Errorf("%s is neither a name nor an address; write an address as in 192.0.2.1", host)
	}
	return nil, nil
}
