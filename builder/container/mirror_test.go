package container

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	registries "github.com/google/go-containerregistry/pkg/name"

	"roost/builder/recipe"
)

func TestMirrors(t *testing.T) {
	for _, test := range []struct{ mirrors, image, want string }{
		{"", "registry.example/a/b", "registry.example/a/b"},
		{"m.example:5000", "registry.example/a/b", "m.example:5000/a/b"},
		{"m.example/copies/", "docker.io/library/redis", "m.example/copies/library/redis"},
		{"docker.io=m.example/hub", "docker.io/library/redis", "m.example/hub/library/redis"},
		{"docker.io=m.example/hub", "registry.example/a", "registry.example/a"},
		{
			"all.example, registry.example=m.example registry.example/a=n.example/x", "registry.example/a/b",
			"n.example/x/b",
		},
		{
			"all.example, registry.example=m.example registry.example/a=n.example/x", "registry.example/ab",
			"m.example/ab",
		},
		{
			"all.example, registry.example=m.example registry.example/a=n.example/x", "other.example/ab",
			"all.example/ab",
		},
		{"registry.example/a=n.example/x", "registry.example/a", "n.example/x"},
	} {
		mirrors, err := ParseMirrors(test.mirrors)
		if err != nil {
			t.Fatal(err)
		}
		published, err := registries.NewRepository(test.image)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := mirrors.resolve(published); err != nil || got.Name() != test.want {
			t.Errorf("%q has %s at %s, want %s (%v)", test.mirrors, test.image, got, test.want, err)
		}
	}
	for _, bad := range []string{"https://m.example", "mirror", "=m.example", "docker.io=",
		"https://docker.io=m.example", "m.example/A"} {
		if _, err := ParseMirrors(bad); err == nil || !strings.Contains(err.Error(), "want HOST[:PORT][/PATH]") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// TestMirrorKeepsNames pulls an image of a registry that is out of reach from a mirror: its publisher's signature
// counts, and one for the mirror's own name does not.
func TestMirrorKeepsNames(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
	_, index := makeImage(t)
	digest, err := index.Digest()
	if err != nil {
		t.Fatal(err)
	}
	host := newRegistry(t)
	mirrors, err := ParseMirrors("registry.invalid=" + host + "/copies docker.io=" + host + "/hub")
	if err != nil {
		t.Fatal(err)
	}
	p := Puller{Architecture: "amd64", Mirrors: mirrors}
	for _, test := range []struct {
		image, copied, identity string
		good                    bool
	}{
		{"registry.invalid/vendor/a", "/copies/vendor/a", "registry.invalid/vendor/a", true},
		{"docker.io/vendor/b", "/hub/vendor/b", "docker.io/vendor/b", true},
		{"registry.invalid/vendor/c", "/copies/vendor/c", host + "/copies/vendor/c", false},
	} {
		copied := push(t, host+test.copied+":1", index)
		sign(t, copied, digest, test.identity, key)
		for _, at := range []string{":1", "@" + digest.String()} {
			c := recipe.Container{Name: "r.org/app:1", From: "docker://" + test.image + at, SignedBy: public}
			pin, err := p.Pin(t.Context(), c)
			if (err == nil) != test.good || !test.good && !strings.Contains(err.Error(),
				"not signed as the recipe requires") {
				t.Errorf("%s: %v", c.From, err)
			}
			if err != nil {
				continue
			}
			if _, err := p.Fetch(t.Context(), openCache(t), c, pin, false); err != nil {
				t.Errorf("%s: %v", c.From, err)
			}
		}
	}
}
