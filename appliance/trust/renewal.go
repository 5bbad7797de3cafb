package trust

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/images"
)

// AuthorityCertificateKind is the record kind of the current certificate of a controller's CA. The root key renews it
// for the same key, so everything that the CA has signed stays valid.
const AuthorityCertificateKind = "authority-certificate"

// authorityCertificates is keyed by the hexadecimal key fingerprint. It is separate from [authorities], which earlier
// releases rewrite.
func authorityCertificates() store.Table[authorityCertificate] {
	return store.TableOf[authorityCertificate](AuthorityCertificateKind)
}

type authorityCertificate struct {
	Schema      int       `json:"schema"`      // 1
	Certificate string    `json:"certificate"` // PEM
	Expires     time.Time `json:"expires"`
}

// Authorities lists the CAs of the site's controllers, sorted by name.
func (m *Manager) Authorities(ctx context.Context) (*api.List[*api.ControllerAuthority], error) {
	out := &api.List[*api.ControllerAuthority]{Items: []*api.ControllerAuthority{}}
	err := m.store.View(ctx, func(tx *store.Tx) error {
		out.Revision = tx.Revision()
		for _, a := range authorities().List(tx) {
			if a.Retired.IsZero() {
				out.Items = append(out.Items, describeAuthority(tx, a))
			}
		}
		return nil
	})
	slices.SortFunc(out.Items, func(a, b *api.ControllerAuthority) int { return cmp.Compare(a.Name, b.Name) })
	return out, err
}

func describeAuthority(tx *store.Tx, a *authorityRecord) *api.ControllerAuthority {
	out := &api.ControllerAuthority{Host: a.Host, Name: a.Host, Fingerprint: a.Fingerprint}
	if h := store.Hosts().Get(tx, a.Host); h != nil {
		out.Name = h.Name
	}
	if c := authorityCertificates().Get(tx, a.Fingerprint.Hex()); c != nil {
		out.Certificate = c.Certificate
		out.Expires = c.Expires
	}
	return out
}

// RecordAuthorities stores the certificates of authorities that have none on record yet. peer returns the chain that
// the controller at a URL presents, or nil if it is unreachable; the next call then tries again.
func (m *Manager) RecordAuthorities(ctx context.Context, peer func(url string) []*x509.Certificate) error {
	var missing []*authorityRecord
	err := m.store.View(ctx, func(tx *store.Tx) error {
		missing = slices.DeleteFunc(authorities().List(tx), func(a *authorityRecord) bool {
			return !a.Retired.IsZero() || authorityCertificates().Get(tx, a.Fingerprint.Hex()) != nil
		})
		return nil
	})
	for _, a := range missing {
		chain := m.authority.chain()
		if a.Fingerprint != m.authority.Fingerprint() && a.URL != "" {
			chain = peer(a.URL)
		}
		at := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
			return Fingerprint(c.PublicKey) == a.Fingerprint
		})
		if at < 0 {
			continue
		}
		_, failure := m.store.Update(ctx, func(tx *store.Tx) error {
			if authorityCertificates().Get(tx, a.Fingerprint.Hex()) != nil {
				return nil
			}
			_, err := m.putAuthority(tx, a, certificate.Encode(chain[at]))
			return err
		})
		err = errors.Join(err, failure)
	}
	return err
}

// putAuthority verifies and stores the certificate of an authority.
func (m *Manager) putAuthority(tx *store.Tx, a *authorityRecord, text string) (*x509.Certificate, error) {
	cert, err := m.authority.intermediate(text, a.Host, a.Fingerprint)
	if err == nil {
		authorityCertificates().PutAs(tx, a.Fingerprint.Hex(), &authorityCertificate{1, text, cert.NotAfter})
	}
	return cert, err
}

// intermediate parses the certificate of a host's CA, and verifies that the root has signed it for a key.
func (a *Authority) intermediate(text, host string, key images.Digest) (*x509.Certificate, error) {
	chain, err := certificate.ParseChain([]byte(text))
	if err != nil || len(chain) != 1 {
		return nil, errors.New("it is not one certificate in PEM")
	}
	if Fingerprint(chain[0].PublicKey) != key {
		return nil, errors.New("it certifies another key")
	}
	return chain[0], a.CheckIntermediate(text, chain[0].PublicKey, host)
}

// Resign signs a controller's authority again, for ten years from now. It signs only a key that this root has signed
// before, so a compromised site gains nothing by it.
func (a *Authority) Resign(old *api.ControllerAuthority, now time.Time) (string, error) {
	cert, err := a.intermediate(old.Certificate, old.Host, old.Fingerprint)
	if err != nil {
		return "", fmt.Errorf("cannot renew authority of %s: its current certificate: %w", old.Name, err)
	}
	return a.Intermediate(cert.PublicKey, old.Host, now)
}

// RenewAuthority stores a certificate that [Authority.Resign] made for the authority with a key.
func (m *Manager) RenewAuthority(
	ctx context.Context, by store.Actor, key images.Digest, want *api.ControllerAuthority,
) (out *api.ControllerAuthority, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		a := authorities().Get(tx, strings.TrimPrefix(string(key), "sha256:"))
		if a == nil || !a.Retired.IsZero() {
			problem := api.NotFound.Errorf("cannot renew authority: no controller of the site has the key %s", key)
			problem.Hint = "roost site authority list shows all"
			return problem
		}
		cert, err := m.putAuthority(tx, a, want.Certificate)
		if err != nil {
			return api.Invalid.Errorf("cannot renew authority: its new certificate: %v", err)
		}
		if tx.Now().Before(cert.NotBefore) || tx.Now().After(cert.NotAfter) {
			problem := api.Invalid.Errorf("cannot renew authority: its new certificate is valid from %s to %s, "+
				"and the site's date is %s", cert.NotBefore.Format(time.DateOnly), cert.NotAfter.Format(time.DateOnly),
				tx.Now().Format(time.DateOnly))
			problem.Hint = "correct the clock of this computer or of the site"
			return problem
		}
		tx.Audit(by, "renew authority", "host/"+a.Host, "until "+cert.NotAfter.Format(time.DateOnly))
		out = describeAuthority(tx, a)
		return nil
	})
	return out, err
}

// LoadAuthority makes this controller use the certificate that the site has on record for its authority. It needs no
// quorum.
func (m *Manager) LoadAuthority(ctx context.Context) error {
	a := m.authority
	return m.store.LocalView(ctx, func(tx *store.Tx) error {
		stored := authorityCertificates().Get(tx, a.Fingerprint().Hex())
		if stored == nil || a.IsRoot() || stored.Certificate == a.intermediates() {
			return nil
		}
		cert, err := a.intermediate(stored.Certificate, a.Host(), a.Fingerprint())
		if err != nil {
			return fmt.Errorf("cannot use the renewed certificate of this controller's authority: %w", err)
		}
		a.setChain(cert, a.Root())
		return nil
	})
}

// serviceLifetime returns the lifetime of a service's certificate. It ends with the CA's, so that the service gets the
// renewed chain in time; but it is at least three days, to avoid continuous renewal.
func (a *Authority) serviceLifetime(now time.Time) time.Duration {
	return min(leafLifetime, max(a.chain()[0].NotAfter.Sub(now), 3*24*time.Hour))
}
