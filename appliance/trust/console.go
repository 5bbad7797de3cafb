package trust

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/images"
)

// The console certificate and its key are in the store, like the secrets of components, so every controller and every
// backup has them.

// CertificateKind is the record kind of the console certificate.
const CertificateKind = "certificate"

func certificates() store.Table[api.ConsoleCertificate] {
	return store.TableOf[api.ConsoleCertificate](CertificateKind)
}

const consoleID = "console" // the only ID in that table

func noCertificate() error {
	return &api.Problem{
		Kind:   api.NotFound,
		Detail: "cannot find a certificate for the console: none was installed",
		Hint:   "roost site certificate install CERTIFICATE KEY installs one",
	}
}

// public returns a copy of a certificate without its key.
func public(c *api.ConsoleCertificate) *api.ConsoleCertificate {
	out := *c
	out.Key = ""
	return &out
}

// ConsoleCertificate returns the installed console certificate, without the key.
func (m *Manager) ConsoleCertificate(ctx context.Context) (out *api.ConsoleCertificate, err error) {
	err = m.store.View(ctx, func(tx *store.Tx) error {
		c := certificates().Get(tx, consoleID)
		if c == nil {
			return noCertificate()
		}
		out = public(c)
		return nil
	})
	return out, err
}

// InstallCertificate installs a console certificate, replacing any previous one.
func (m *Manager) InstallCertificate(
	ctx context.Context,
	by store.Actor,
	want *api.ConsoleCertificate,
) (out *api.ConsoleCertificate, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		pair, err := certificate.Pair([]byte(want.Chain), []byte(want.Key), tx.Now())
		if err != nil {
			return api.Invalid.Errorf("cannot install certificate: %v", err)
		}
		if pair.Leaf.VerifyHostname(serverName) == nil {
			return api.Invalid.Errorf("cannot install certificate: it is for %s, which is reserved for hosts",
				serverName)
		}
		c := &api.ConsoleCertificate{
			Schema: 1, Chain: want.Chain, Key: want.Key, Names: pair.Leaf.DNSNames, Issuer: pair.Leaf.Issuer.String(),
			Expires: pair.Leaf.NotAfter.UTC(), Fingerprint: images.DigestOf(pair.Leaf.Raw), Installed: tx.Now(),
			By: by.Name,
		}
		certificates().PutAs(tx, consoleID, c)
		tx.Audit(by, "install certificate of console", "site",
			"for "+strings.Join(c.Names, ", ")+", until "+c.Expires.Format(time.DateOnly))
		out = public(c)
		return nil
	})
	return out, err
}

// RemoveCertificate removes the console certificate and returns it. The console then presents the certificate of the
// site's CA again.
func (m *Manager) RemoveCertificate(ctx context.Context, by store.Actor) (out *api.ConsoleCertificate, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		c := certificates().Get(tx, consoleID)
		if c == nil {
			return noCertificate()
		}
		certificates().Delete(tx, consoleID)
		tx.Audit(by, "remove certificate of console", "site", "for "+strings.Join(c.Names, ", "))
		out = public(c)
		return nil
	})
	return out, err
}

// InstalledCertificate returns the console certificate for TLS handshakes, or nil if none is installed.
func InstalledCertificate(tx *store.Tx) (*tls.Certificate, error) {
	c := certificates().Get(tx, consoleID)
	if c == nil {
		return nil, nil
	}
	pair, err := tls.X509KeyPair([]byte(c.Chain), []byte(c.Key))
	return &pair, err
}

// consoleName returns a DNS name of the console certificate, or "" if it has only wildcards, has expired, or is not
// installed.
func consoleName(tx *store.Tx) string {
	c := certificates().Get(tx, consoleID)
	if c == nil || !tx.Now().Before(c.Expires) {
		return ""
	}
	i := slices.IndexFunc(c.Names, func(name string) bool { return !strings.HasPrefix(name, "*") })
	if i < 0 {
		return ""
	}
	return c.Names[i]
}
