package trust

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/store"
	"roost/images"
)

// The site's own certificate for its console lies in the store with its key, as the secrets of components do. So every
// controller has it, and so have backups.

// CertificateKind is the kind of record that has it.
const CertificateKind = "certificate"

func certificates() store.Table[api.ConsoleCertificate] {
	return store.PerHost[api.ConsoleCertificate](CertificateKind)
}

const ofConsole = "console" // the only one in that table

func noCertificate() error {
	return &api.Problem{
		Kind:   api.NotFound,
		Detail: "cannot find a certificate for the console: none was installed",
		Hint:   "roost site certificate install CERTIFICATE KEY gives it one",
	}
}

// public is a certificate as people may see it.
func public(c *api.ConsoleCertificate) *api.ConsoleCertificate {
	out := *c
	out.Key = ""
	return &out
}

// ConsoleCertificate returns the site's own certificate for its console, without the key.
func (m *Manager) ConsoleCertificate(ctx context.Context) (out *api.ConsoleCertificate, err error) {
	err = m.store.View(ctx, func(tx *store.Tx) error {
		c := certificates().Get(tx, ofConsole)
		if c == nil {
			return noCertificate()
		}
		out = public(c)
		return nil
	})
	return out, err
}

// InstallCertificate takes a certificate of the site's own for its console, in the place of one that may be there.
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
			return api.Invalid.Errorf("cannot install certificate: it is for %s, by which hosts know the site",
				serverName)
		}
		c := &api.ConsoleCertificate{
			Schema: 1, Chain: want.Chain, Key: want.Key, Names: pair.Leaf.DNSNames, Issuer: pair.Leaf.Issuer.String(),
			Expires: pair.Leaf.NotAfter.UTC(), Fingerprint: images.DigestOf(pair.Leaf.Raw), Installed: tx.Now(),
			By: by.Name,
		}
		certificates().PutAs(tx, ofConsole, c)
		tx.Audit(by, "install certificate of console", "site",
			"for "+strings.Join(c.Names, ", ")+", until "+c.Expires.Format(time.DateOnly))
		out = public(c)
		return nil
	})
	return out, err
}

// RemoveCertificate has the console show the certificate of the site's authority again. It returns what is gone.
func (m *Manager) RemoveCertificate(ctx context.Context, by store.Actor) (out *api.ConsoleCertificate, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		c := certificates().Get(tx, ofConsole)
		if c == nil {
			return noCertificate()
		}
		certificates().Delete(tx, ofConsole)
		tx.Audit(by, "remove certificate of console", "site", "for "+strings.Join(c.Names, ", "))
		out = public(c)
		return nil
	})
	return out, err
}

// OwnCertificate returns what the console shows to those who ask for a name of the site's own; nil if there is none.
func OwnCertificate(tx *store.Tx) (*tls.Certificate, error) {
	c := certificates().Get(tx, ofConsole)
	if c == nil {
		return nil, nil
	}
	pair, err := tls.X509KeyPair([]byte(c.Chain), []byte(c.Key))
	return &pair, err
}

// nameOfConsole returns a DNS name that a browser can ask for; empty if there is none, or only a pattern.
func nameOfConsole(tx *store.Tx) string {
	c := certificates().Get(tx, ofConsole)
	if c == nil || !tx.Now().Before(c.Expires) {
		return ""
	}
	i := slices.IndexFunc(c.Names, func(name string) bool { return !strings.HasPrefix(name, "*") })
	if i < 0 {
		return ""
	}
	return c.Names[i]
}
