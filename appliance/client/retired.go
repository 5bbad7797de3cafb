package client

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/images"
)

// Retired lists the CAs of controllers that left a site. The disk of such a controller could impersonate the site
// until its CA expires, so clients reject these CAs. The list only grows. The zero value is an empty list that is not
// persisted.
type Retired struct {
	Keep func([]images.Digest) error // persists the list; nil: it is not persisted

	mu        sync.Mutex // guards the fields below
	list      []images.Digest
	persisted int // number of persisted entries
}

// Add adds CAs from storage or from a response. If the list cannot be persisted, the next call retries that.
func (r *Retired) Add(authorities ...images.Digest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range authorities {
		if !slices.Contains(r.list, a) {
			r.list = append(r.list, a)
		}
	}
	if len(r.list) > r.persisted && (r.Keep == nil || r.Keep(slices.Clone(r.list)) == nil) {
		r.persisted = len(r.list)
	}
}

// observe reads the list of retired CAs from a response.
func (r *Retired) observe(header http.Header) {
	for _, text := range strings.Split(header.Get(api.RetiredHeader), ",") {
		if authority, err := images.ParseDigest(text); err == nil {
			r.Add(authority)
		}
	}
}

// check returns an error if the chain contains a retired CA.
func (r *Retired) check(chain []*x509.Certificate) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cert := range chain {
		if slices.Contains(r.list, images.DigestOf(cert.RawSubjectPublicKeyInfo)) {
			return fmt.Errorf("cannot trust this controller: %s was retired from the site", cert.Subject.CommonName)
		}
	}
	return nil
}
