package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/images"
)

// authorityRequest is the document kind of a machine's request for a CA; see statement.
const authorityRequest = "authority request"

// CheckAuthorityRequest verifies that the request comes from the machine with this node key fingerprint, and returns
// the key to certify. Without this check, a compromised site could have any key signed.
func CheckAuthorityRequest(r *api.AuthorityRequest, node images.Digest) (crypto.PublicKey, error) {
	signer, err := certificate.RequestedKey(r.Node)
	if err != nil {
		return nil, fmt.Errorf("the machine's key: %w", err)
	}
	if Fingerprint(signer) != node {
		return nil, fmt.Errorf("it is signed by the key %s, not %s", Show(Fingerprint(signer)), Show(node))
	}
	public, ok := signer.(*ecdsa.PublicKey)
	if !ok || !ecdsa.VerifyASN1(public, statement(authorityRequest, []byte(r.Request)), r.Proof) {
		return nil, errors.New("it is not signed by the machine's key")
	}
	return certificate.RequestedKey(r.Request)
}

// Controller signs the CA request of the machine with this node key fingerprint. Only the root CA can.
func (a *Authority) Controller(r *api.AuthorityRequest, node images.Digest, now time.Time) (chain string, err error) {
	public, err := CheckAuthorityRequest(r, node)
	if err != nil {
		return "", fmt.Errorf("cannot sign authority of controller: %w", err)
	}
	return a.Intermediate(public, r.Host, now)
}

// CheckIntermediate verifies that the PEM text is a controller CA signed by the site's root: it has the controller's
// key and name, and cannot sign further CAs.
func (a *Authority) CheckIntermediate(text string, public crypto.PublicKey, host string) error {
	chain, err := certificate.ParseChain([]byte(text))
	if err != nil || len(chain) != 1 {
		return errors.New("it is not one certificate in PEM")
	}
	if err := certificate.Verify(chain, []*x509.Certificate{a.Root()}, x509.ExtKeyUsageAny, ""); err != nil {
		return fmt.Errorf("it is not signed with the root key of site %s: %w", a.site, err)
	}
	switch c := chain[0]; {
	case !c.IsCA || c.MaxPathLen != 0 || !c.MaxPathLenZero || c.KeyUsage&x509.KeyUsageCertSign == 0:
		return errors.New("it is not the certificate of a controller's authority")
	case len(c.URIs) != 1 || c.URIs[0].String() != a.uri("authority", host).String():
		return errors.New("it names another host")
	case Fingerprint(c.PublicKey) != Fingerprint(public):
		return errors.New("it is for another key than the machine requested; if the machine has restarted, repeat " +
			"the command")
	}
	return nil
}

// AddController records the API URL of a controller, until [Retire] is called for its host. The first controller comes
// first and keeps its URL, because releases without placements look for the components there.
func AddController(tx *store.Tx, host, url string) {
	h := api.FirstController(store.Hosts().Scan(tx))
	first := h != nil && h.ID == host
	for _, a := range authorities().List(tx) {
		if a.Host != host || !a.Retired.IsZero() || a.URL == url {
			continue
		}
		if first && a.URL != "" {
			return
		}
		dropController(tx, a.URL)
		a.URL = url
		authorities().PutAs(tx, a.Fingerprint.Hex(), a)
	}
	site := store.Sites().Get(tx, "site")
	if site == nil || slices.Contains(site.Controllers, url) {
		return
	}
	at := len(site.Controllers)
	if first {
		at = 0
	}
	store.SetURLs(tx, slices.Insert(site.Controllers, at, url))
}

// ControllerURL returns the URL that [AddController] has recorded for a host, or "".
func ControllerURL(tx *store.Tx, host string) string {
	for _, a := range authorities().List(tx) {
		if a.Host == host && a.Retired.IsZero() {
			return a.URL
		}
	}
	return ""
}

// MoveController replaces the URL of a controller, also of the first. It keeps its position.
func MoveController(tx *store.Tx, host, from, to string) {
	for _, a := range authorities().List(tx) {
		if a.Host == host && a.URL == from {
			a.URL = to
			authorities().PutAs(tx, a.Fingerprint.Hex(), a)
		}
	}
	if site := store.Sites().Get(tx, "site"); site != nil && slices.Contains(site.Controllers, from) {
		urls := slices.DeleteFunc(site.Controllers, func(u string) bool { return u == to })
		urls[slices.Index(urls, from)] = to
		store.SetURLs(tx, urls)
	}
}

// SetOnlyController records the API URL of a controller that has replaced all others.
func SetOnlyController(tx *store.Tx, url string) { store.SetURLs(tx, []string{url}) }

// dropController removes a URL from the site's record, which keeps at least one.
func dropController(tx *store.Tx, url string) {
	site := store.Sites().Get(tx, "site")
	if site == nil || !slices.Contains(site.Controllers, url) || len(site.Controllers) == 1 {
		return
	}
	store.SetURLs(tx, slices.DeleteFunc(site.Controllers, func(u string) bool { return u == url }))
}
