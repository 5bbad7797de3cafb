// Package locate finds the boot server of a site by DHCP, proxyDHCP or DHCPv6.
//
// Promises: it changes no address, and works while systemd-networkd manages the links.
package locate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"roost/pxe/client4"
	"roost/pxe/client6"
)

const (
	offerWait = 4 * time.Second
	timeout   = 15 * time.Second
)

// Found is a site whose boot server has answered. Nothing in it is authenticated.
type Found struct {
	Name          string `json:"name"`
	Controller    string `json:"controller"`    // URL
	CAFingerprint string `json:"caFingerprint"` // sha256:<hex> of the site's root certificate
	MAC           string `json:"-"`             // MAC address of the NIC on which it answered
}

// Site makes one attempt of at most 15 s on all links with a carrier. It returns nil, nil after 4 s if no boot server
// answers. A boot server that answers before the link has its address causes an error, so the caller should retry.
// It needs CAP_NET_RAW.
func Site(ctx context.Context) (found *Found, err error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("cannot list network interfaces: %w", err)
	}
	links = slices.DeleteFunc(links, func(l net.Interface) bool {
		return l.Flags&net.FlagRunning == 0 || len(l.HardwareAddr) != 6
	})
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type result struct {
		found *Found
		err   error
	}
	results := make(chan result)
	send := func(f *Found, err error) { results <- result{f, err} }
	for _, link := range links {
		go func() { send(site4(ctx, link)) }()
		go func() { send(site6(ctx, link)) }()
	}
	for range 2 * len(links) {
		r := <-results
		found = cmp.Or(found, r.found)
		err = cmp.Or(err, r.err)
		if found != nil {
			err = nil
			cancel()
		}
	}
	return found, err
}

func site4(ctx context.Context, link net.Interface) (*Found, error) {
	base, err := client4.Discover(ctx, link, offerWait, func(ip net.IP) bool { return hasAddress(link, ip) })
	if err != nil || base == "" {
		return nil, err
	}
	return identify(ctx, link, base, nil)
}

func site6(ctx context.Context, link net.Interface) (*Found, error) {
	offer, err := client6.Discover(ctx, link, offerWait)
	if offer == nil {
		return nil, err
	}
	// The server leases one address to each NIC, and would refuse a request from one of SLAAC.
	return identify(ctx, link, offer.URL(), &net.TCPAddr{IP: offer.Address.AsSlice()})
}

func hasAddress(link net.Interface, ip net.IP) bool {
	addresses, _ := link.Addrs() // a link that was removed has none
	return slices.ContainsFunc(addresses, func(a net.Addr) bool { return a.(*net.IPNet).IP.Equal(ip) })
}

// identify requests the site of a boot server, without a proxy. source may be nil.
func identify(ctx context.Context, link net.Interface, base string, source net.Addr) (*Found, error) {
	transport := &http.Transport{DialContext: (&net.Dialer{LocalAddr: source}).DialContext, DisableKeepAlives: true}
	data, err := Fetch(ctx, &http.Client{Transport: transport}, base)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", link.Name, err)
	}
	f := &Found{MAC: link.HardwareAddr.String()}
	if json.Unmarshal(data, f) != nil || f.Controller == "" {
		return nil, nil // a boot server without a site
	}
	return f, nil
}

// Fetch returns the site information of the boot server at base. It is valid JSON, but otherwise unchecked.
func Fetch(ctx context.Context, client *http.Client, base string) (json.RawMessage, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/v1/site", nil)
	if err != nil {
		return nil, fmt.Errorf("cannot get site information: %v", err)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("cannot get site information: %v", err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if err != nil || response.StatusCode != http.StatusOK || !json.Valid(data) {
		return nil, fmt.Errorf("cannot get site information from %s: invalid response (%s)", base, response.Status)
	}
	return data, nil
}
