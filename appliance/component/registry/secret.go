package registry

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"sync"

	"roost/appliance/api"
)

const (
	maxSecrets     = 8 // secrets for each image; the tokens of cloud registries change every few hours
	hashIterations = 100_000
)

// secret is a pod's pull secret, which containerd sends to a mirror after a Basic challenge. Only its hash is stored.
type secret struct {
	username, password string
	hash               func() string
}

// secretOf returns the secret of a request, or nil.
func secretOf(r *http.Request, repository string) *secret {
	username, password, ok := r.BasicAuth()
	if !ok || username == "" {
		return nil
	}
	return &secret{username, password, sync.OnceValue(func() string {
		key, err := pbkdf2.Key(sha256.New, username+":"+password, []byte(recordKind+" "+repository), hashIterations, 16)
		if err != nil {
			panic(err) // only for invalid lengths
		}
		return hex.EncodeToString(key)
	})}
}

// allows reports whether an image may be served for a secret, which may be nil. Registries grant access by repository,
// so a secret that was accepted for one image is valid for the others.
func (r repository) allows(i *image, s *secret) bool {
	return i.Source != api.ImagePrivate ||
		s != nil && r.find(func(other *image) bool { return slices.Contains(other.Secrets, s.hash()) }) != nil
}

func (i *image) accept(s *secret) {
	i.Secrets = with(i.Secrets, s.hash())
	i.Secrets = i.Secrets[max(0, len(i.Secrets)-maxSecrets):]
}

func (r repository) revoke(s *secret) {
	for _, i := range r {
		i.Secrets = without(i.Secrets, s.hash())
	}
}
