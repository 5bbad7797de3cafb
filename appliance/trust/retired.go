package trust

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/store"
	"roost/images"
)

// authorityRecord is the site's record of a current or former controller CA.
type authorityRecord struct {
	Schema      int           `json:"schema"` // 1
	Fingerprint images.Digest `json:"fingerprint"`
	Host        string        `json:"host"`          // host ID; empty: unknown
	URL         string        `json:"url,omitempty"` // API URL of the host; empty: unknown
	Retired     time.Time     `json:"retired,omitzero"`
}

// authorities is keyed by the hexadecimal fingerprint.
func authorities() store.Table[authorityRecord] { return store.TableOf[authorityRecord]("authority") }

// Fingerprint returns the fingerprint of the CA's key.
func (a *Authority) Fingerprint() images.Digest { return Fingerprint(a.chain()[0].PublicKey) }

// Host returns the ID of the CA's controller, or "" for the root.
func (a *Authority) Host() string {
	if len(a.chain()[0].URIs) == 0 {
		return ""
	}
	return strings.TrimPrefix(a.chain()[0].URIs[0].Path, "/authority/")
}

// Retired lists the CA fingerprints of controllers that left the site or were reinstalled. Their disks still contain a
// key that the root has signed, so clients reject any controller that presents one. Retirement is permanent.
func Retired(tx *store.Tx) (out []images.Digest) {
	for _, a := range authorities().List(tx) {
		if !a.Retired.IsZero() {
			out = append(out, a.Fingerprint)
		}
	}
	return out
}

// RegisterAuthority records the CA of a controller. It retires the host's previous CA and the given ones. It does
// nothing if the CA itself is retired.
func RegisterAuthority(tx *store.Tx, host string, authority images.Digest, retired []images.Digest) {
	if slices.Contains(Retired(tx), authority) {
		return
	}
	known := map[images.Digest]bool{}
	for _, a := range authorities().List(tx) {
		known[a.Fingerprint] = true
		if a.Fingerprint != authority && (a.Host == host || slices.Contains(retired, a.Fingerprint)) {
			retire(tx, a)
		}
	}
	for _, former := range retired {
		if !known[former] && former != authority {
			retire(tx, &authorityRecord{Schema: 1, Fingerprint: former})
		}
	}
	if !known[authority] {
		authorities().PutAs(tx, authority.Hex(), &authorityRecord{Schema: 1, Fingerprint: authority, Host: host})
	}
}

func retire(tx *store.Tx, a *authorityRecord) {
	if !a.Retired.IsZero() {
		return
	}
	a.Retired = tx.Now()
	authorities().PutAs(tx, a.Fingerprint.Hex(), a)
	tx.Audit(store.Actor{Name: "manager/trust"}, "retire authority", "authority/"+a.Fingerprint.Hex(),
		"of host "+a.Host)
}

// Retire retires the CA of a host that leaves the site, and removes its API URL from the site record.
func Retire(tx *store.Tx, host string) {
	for _, a := range authorities().List(tx) {
		if a.Host == host {
			retire(tx, a)
			dropController(tx, a.URL)
		}
	}
}

// ForgetAuthorities drops the CAs that are not retired, so that removing their hosts does not retire them. It is for
// a copy of a running site: a client that learned of their retirement would refuse the real site permanently.
func ForgetAuthorities(tx *store.Tx) {
	for _, a := range authorities().List(tx) {
		if a.Retired.IsZero() {
			authorities().Delete(tx, a.Fingerprint.Hex())
		}
	}
}

// ReplaceAuthorities records the CA that a seed signs for a first controller, and retires and returns those that it
// signed before, because a site has only one first controller.
func ReplaceAuthorities(tx *store.Tx, host string, authority images.Digest) (former []images.Digest) {
	for _, a := range authorities().List(tx) {
		if a.Fingerprint != authority {
			former = append(former, a.Fingerprint)
		}
	}
	RegisterAuthority(tx, host, authority, former)
	return former
}
