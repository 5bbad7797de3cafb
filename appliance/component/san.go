package component

import (
	"context"
	"crypto"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/spec"
)

// SANRenewal reissues a server certificate whose subject alternative names omit the site's virtual IPs, which the
// active controller proxies to that server. The server starts without waiting, and the request is repeated
// until a controller signs such a certificate.
type SANRenewal struct {
	mu        sync.Mutex    // guards the fields below
	requested time.Time     // time of the last certificate request
	addresses []string      // addresses of that request
	wait      time.Duration // pause before it is repeated
}

const (
	sanRetryInterval = 10 * time.Minute // pause after an unsuccessful request
	sanTimeout       = 10 * time.Second // timeout of one request
)

// Steps returns the steps that renew the certificate named cert, which is stored as cert.crt and cert.key. There are
// none while the site has no virtual IPs.
func (n *SANRenewal) Steps(
	c *spec.Config, cert string, keys Files, now func() time.Time,
	join func(context.Context, api.CredentialRequest) (*api.Credentials, error),
) []Step {
	addresses := SiteAddresses(c)
	if len(addresses) == 0 {
		return nil
	}
	check := func(context.Context) error {
		chain, err := keys.Read(cert + ".crt")
		if err == nil {
			err = certificate.VerifyNames(chain, addresses)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if since := now().Sub(n.requested); since >= 0 && since < n.wait && slices.Equal(n.addresses, addresses) {
			return nil
		}
		return err
	}
	apply := func(ctx context.Context) error {
		n.mu.Lock()
		n.requested = now()
		n.addresses = addresses
		n.wait = sanRetryInterval
		if c.Network != nil { // all controllers sign such certificates, but they restart while the site moves
			n.wait = 2 * sanTimeout
		}
		n.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, sanTimeout)
		defer cancel()
		chain, err := reissue(ctx, cert, keys, join)
		if err != nil || certificate.VerifyNames(chain, addresses) != nil {
			return nil // the existing certificate is valid for all other addresses
		}
		return keys.Write(cert+".crt", chain)
	}
	return []Step{{Name: "certificate for " + strings.Join(addresses, " and "), Check: check, Apply: apply}}
}

// reissue requests a new certificate for the same key.
func reissue(
	ctx context.Context, cert string, keys Files,
	join func(context.Context, api.CredentialRequest) (*api.Credentials, error),
) ([]byte, error) {
	chain, err := keys.Read(cert + ".crt")
	if err != nil {
		return nil, err
	}
	key, err := keys.Read(cert + ".key")
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	signer, ok := pair.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the key of certificate %s cannot sign", cert)
	}
	request, err := certificate.Request(signer)
	if err != nil {
		return nil, err
	}
	material, err := join(ctx, api.CredentialRequest{Schema: 1, Requests: map[string]string{cert: request}})
	if err != nil {
		return nil, err
	}
	return []byte(material.Certificates[cert]), nil
}
