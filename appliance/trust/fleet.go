package trust

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/images"
)

// Statement returns the digest that a key signs for a document of the given kind, as in [Authority.Sign].
func Statement(kind string, document []byte) []byte { return statement(kind, document) }

// IsOperatorName reports whether a name is valid for an operator.
func IsOperatorName(name string) bool {
	return operatorName.MatchString(name) && utf8.RuneCountInString(name) <= 64
}

// Link generates the key and the certificate with which a controller represents its site at the hub. The chain
// includes the root, by which the hub finds the site. A host's certificate is not enough, because every worker has one.
func (a *Authority) Link(now time.Time) (*tls.Certificate, error) {
	return a.hubCertificate("link", now)
}

func (a *Authority) hubCertificate(kind string, now time.Time) (*tls.Certificate, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	cert, err := a.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: kind, Organization: []string{a.site}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{a.uri(kind, a.Host())},
	}, key.Public(), now, leafLifetime)
	if err != nil {
		return nil, fmt.Errorf("cannot sign certificate for the hub: %w", err)
	}
	out := &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}
	for _, c := range a.chain() {
		out.Certificate = append(out.Certificate, c.Raw)
	}
	return out, nil
}

// LinkedSite returns the ID of the site whose CA issued a chain of [Authority.Link], or "" for any other chain.
func LinkedSite(chain []*x509.Certificate) string { return siteOf("link", chain) }

func siteOf(kind string, chain []*x509.Certificate) string {
	if len(chain) < 2 || len(chain) > 3 || len(chain[0].URIs) != 1 {
		return ""
	}
	root := chain[len(chain)-1]
	uri := chain[0].URIs[0]
	if uri.Scheme != "roost" || !strings.HasPrefix(uri.Path, "/"+kind+"/") || chain[0].Equal(root) ||
		certificate.Verify(chain, []*x509.Certificate{root}, x509.ExtKeyUsageClientAuth, "") != nil {
		return ""
	}
	return images.DigestOf(root.Raw).Hex()
}

// SetFleetOperators replaces the operators who come from the fleet's documents. The site's own operators do not change,
// and keep their role if the fleet has their key, too. The people must have only the VMs of this site.
func (m *Manager) SetFleetOperators(tx *store.Tx, by store.Actor, people []api.Person) {
	if setFleetOperators(tx, by, people) {
		retireShared(tx, by, "a removal or demotion in the fleet")
	}
}

// ForgetFleetOperators removes the fleet's operators from a copy of a site. Their access to the site itself continues.
func ForgetFleetOperators(tx *store.Tx, by store.Actor) { setFleetOperators(tx, by, nil) }

// setFleetOperators reports whether it has removed or demoted an operator.
func setFleetOperators(tx *store.Tx, by store.Actor, people []api.Person) (reduced bool) {
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return false
	}
	next := map[images.Digest]string{}
	maps.Copy(next, site.Operators)
	maps.DeleteFunc(next, func(_ images.Digest, entry string) bool { return isFromFleet(entry) })
	for _, p := range people {
		if key, err := ReadKey(p.Key); err == nil && next[Fingerprint(key)] == "" {
			next[Fingerprint(key)] = api.OperatorEntry(api.FleetOperatorPrefix+p.Name, p.Rights().Encode())
		}
	}
	if maps.Equal(next, site.Operators) {
		return false
	}
	var changes []string
	for key, entry := range site.Operators {
		if next[key] == "" {
			store.Operators().Delete(tx, key.Hex())
			endSessions(tx, key)
			changes = append(changes, "removed "+describeEntry(entry))
			continue
		}
		_, former, _ := parseEntry(entry)
		_, rights, _ := parseEntry(next[key])
		if endsSessions(former, rights, tx.Now()) {
			endSessions(tx, key)
		}
		if o := store.Operator(tx, site, key); o != nil && revives(former, rights, tx.Now()) {
			o.Rotated = tx.Now()
			store.Operators().Put(tx, o)
		}
	}
	for key, entry := range next {
		if site.Operators[key] != entry {
			changes = append(changes, describeEntry(entry))
		}
	}
	slices.Sort(changes)
	store.SetOperators(tx, next)
	tx.Audit(by, "change operators of fleet", "site", api.Sanitize(strings.Join(changes, ", "), 1000))
	return reducesAccess(site.Operators, next)
}

// describeEntry returns the entry of an operator from the fleet for the audit log.
func describeEntry(entry string) string {
	name, rights, _ := parseEntry(entry)
	return api.OperatorEntry(name, rights.String())
}

func isFromFleet(name string) bool { return strings.HasPrefix(name, api.FleetOperatorPrefix) }
