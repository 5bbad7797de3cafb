package spec

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Registry configures access to one container registry.
type Registry struct {
	// Name is the registry as in image references, HOST or HOST:PORT. The name * sets mirrors for all registries
	// without an entry.
	Name string `json:"name" example:"registry.example:5000"`
	// Mirrors are the mirrors to try first, in order, each as HOST[:PORT][/PATH].
	Mirrors []string `json:"mirrors,omitempty" example:"[mirror.example/cache]"`
	// Authority holds CA certificates (PEM) to trust for the registry, in addition to the public CAs.
	Authority string `json:"authority,omitempty"`
	// PlainHTTP disables TLS, which leaves images and passwords unprotected.
	PlainHTTP bool `json:"plainHTTP,omitempty"`
	// Username is the user name for the registry. It is not allowed in a site file.
	Username string `json:"username,omitempty" example:"roost"`
	// Password is the password of that user. It is never shown; omit it to keep the stored one.
	Password string `json:"password,omitempty" writeOnly:"true" example:"PASSWORD"`
}

// EveryRegistry is the name of the entry that applies to all registries without one of their own.
const EveryRegistry = "*"

var (
	registryName   = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?$`)
	registryMirror = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?(/[A-Za-z0-9][A-Za-z0-9._-]*)*$`)
)

func validateRegistries(list []Registry) error {
	seen := map[string]bool{}
	for _, r := range list {
		if err := r.validate(); err != nil {
			return err
		}
		if seen[r.Name] {
			return fmt.Errorf("cannot use registry %s twice: put all its settings into one entry of registries", r.Name)
		}
		seen[r.Name] = true
	}
	return nil
}

func (r *Registry) validate() error {
	fail := func(why string) error { return fmt.Errorf("cannot use registry %q: %s", r.Name, why) }
	for _, mirror := range r.Mirrors {
		if !registryMirror.MatchString(mirror) {
			return fmt.Errorf(
				"cannot use mirror %q of registry %q: want HOST[:PORT][/PATH] without https://; give it an entry of its own "+
					"for plainHTTP, authority or password",
				mirror,
				r.Name,
			)
		}
	}
	switch {
	case r.Name == EveryRegistry && len(r.Mirrors) == 0:
		return fail("want mirrors")
	case r.Name == EveryRegistry && (r.Authority != "" || r.PlainHTTP || r.Username != "" || r.Password != ""):
		return fail("it accepts only mirrors; put other settings into an entry for each mirror")
	case r.Name == EveryRegistry:
		return nil
	case !registryName.MatchString(r.Name):
		return fail("want HOST or HOST:PORT as in image references, for example registry.example:5000")
	case !strings.ContainsAny(r.Name, ".:") && r.Name != "localhost":
		return fail("without a dot or a port, an image reference means Docker Hub; want for example " + r.Name + ":443")
	case r.PlainHTTP && r.Authority != "":
		return fail("plainHTTP uses no certificates; leave out plainHTTP or authority")
	case r.Authority != "" && !areCertificates(r.Authority):
		return fail("authority must be certificates in PEM")
	case r.Password != "" && r.Username == "":
		return fail("a password needs a username")
	case strings.Contains(r.Username, ":") || !isPlain(r.Username):
		return fail("its username must have no colon and no control characters")
	case !isPlain(r.Password):
		return fail("its password must have no control characters")
	}
	return nil
}

// areCertificates reports whether text consists only of PEM certificates.
func areCertificates(text string) bool {
	rest := []byte(text)
	for len(bytes.TrimSpace(rest)) > 0 {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil || block.Type != "CERTIFICATE" {
			return false
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return false
		}
	}
	return true
}

func isPlain(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// Public returns a configuration without its passwords, and without unknown settings, which may be secret.
func (c *Config) Public() *Config {
	out := *c.Known()
	out.OpenStack = out.OpenStack.public()
	out.Proxy = c.Proxy.public()
	out.UPS = c.UPS.WithoutPassword()
	out.Network = c.Network.public()
	if c.Kubernetes == nil {
		return &out
	}
	kubernetes := *c.Kubernetes
	kubernetes.Registries = slices.Clone(kubernetes.Registries)
	for i := range kubernetes.Registries {
		kubernetes.Registries[i].Password = ""
	}
	out.Kubernetes = &kubernetes
	return &out
}

// KeepPasswords returns the configuration with omitted passwords taken from have.
func (c *Config) KeepPasswords(have *Config) (*Config, error) {
	network := c.Network.keepSecrets(have.Network)
	proxy, err := c.Proxy.keepPassword(have.Proxy)
	if err = cmp.Or(err, network.CheckSecrets()); err != nil {
		return nil, err
	}
	out := *c
	out.OpenStack, err = c.OpenStack.keepURLs(have.OpenStack)
	if err != nil {
		return nil, err
	}
	out.UPS, err = c.UPS.keepPassword(have.UPS)
	if err != nil {
		return nil, err
	}
	out.Proxy = proxy
	out.Network = network
	if c.Kubernetes == nil {
		return &out, nil
	}
	kubernetes := *c.Kubernetes
	kubernetes.Registries = slices.Clone(kubernetes.Registries)
	for i := range kubernetes.Registries {
		r := &kubernetes.Registries[i]
		if r.Username == "" || r.Password != "" {
			continue
		}
		if have.Kubernetes != nil {
			for _, old := range have.Kubernetes.Registries {
				if old.Name == r.Name && old.Username == r.Username {
					r.Password = old.Password
				}
			}
		}
		if r.Password == "" {
			return nil, fmt.Errorf("cannot use registry %q: want the password of %s", r.Name, r.Username)
		}
	}
	out.Kubernetes = &kubernetes
	return &out, nil
}

// SiteRegistry configures the site's own container registry, which caches what nodes pull and stores pushed images.
type SiteRegistry struct {
	// Quota is the disk space for images on each controller, in MiB, GiB or TiB. If empty, it is a fifth of the active
	// controller's state partition.
	Quota string `json:"quota,omitempty" example:"40GiB"`
	// Disabled makes nodes pull directly from the upstream registries. Stored images remain until they are deleted.
	// Set it if only the workers can reach those registries.
	Disabled bool `json:"disabled,omitempty"`
}

// UsesSiteRegistry reports whether nodes pull from the site's registry. k may be nil.
func (k *Kubernetes) UsesSiteRegistry() bool {
	return k != nil && (k.SiteRegistry == nil || !k.SiteRegistry.Disabled)
}

// QuotaBytes returns the quota, or 0 for the default. r may be nil.
func (r *SiteRegistry) QuotaBytes() int64 {
	if r == nil {
		return 0
	}
	return parseSize(r.Quota)
}

func (r *SiteRegistry) validate() error {
	if r != nil && r.Quota != "" && r.QuotaBytes() == 0 {
		return fmt.Errorf("cannot use quota %q of the site's registry: want a size such as 500MiB or 40GiB", r.Quota)
	}
	return nil
}
