package component

import (
	"context"
	"crypto"
	"crypto/tls"
	"fmt"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/spec"
)

// Naming renews the certificate of a server that does not name the site's addresses, from where the active controller
// forwards to it. The server does not wait for that: a controller with an earlier release signs no such certificate,
// and is asked again later.
type Naming struct {
	mu    sync.Mutex // guards the field below
	asked time.Time  // for a certificate, the last time
}

const (
	nameAgain = 10 * time.Minute // after a request that did not help
	nameLimit = 10 * time.Second // for an answer
)

// Steps returns what a host with the configuration does for the certificate that it requests by the name cert, and
// keeps as cert.crt and cert.key: nothing while the site has no addresses.
func (n *Naming) Steps(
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
			err = certificate.Names(chain, addresses)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if since := now().Sub(n.asked); since >= 0 && since < nameAgain {
			return nil
		}
		return err
	}
	apply := func(ctx context.Context) error {
		n.mu.Lock()
		n.asked = now()
		n.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, nameLimit)
		defer cancel()
		chain, err := again(ctx, cert, keys, join)
		if err != nil || certificate.Names(chain, addresses) != nil {
			return nil // the one that is there serves all other addresses
		}
		return keys.Write(cert+".crt", chain)
	}
	return []Step{{Name: "certificate for " + strings.Join(addresses, " and "), Check: check, Apply: apply}}
}

// again requests another certificate over the same key.
func again(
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
