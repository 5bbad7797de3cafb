package trust

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/store"
	"roost/images"
)

// authorityRecord is what a site knows of the authority that a controller has or had.
type authorityRecord struct {
	Schema      int           `json:"schema"` // 1
	Fingerprint images.Digest `json:"fingerprint"`
	Host        string        `json:"host"`          // id; empty: not known here
	URL         string        `json:"url,omitempty"` // of that host's API; empty: not known here
	Retired     time.Time     `json:"retired,omitzero"`
}

// authorities are kept by the digits of their fingerprints. They are not part of the site's record: a release that
// does not know of them would lose them when it writes that.
func authorities() store.Table[authorityRecord] { return store.PerHost[authorityRecord]("authority") }

// Fingerprint names the key of the authority.
func (a *Authority) Fingerprint() images.Digest { return Fingerprint(a.chain()[0].PublicKey) }

// Host returns the id of the controller whose authority it is; empty for the root.
func (a *Authority) Host() string {
	if len(a.chain()[0].URIs) == 0 {
		return ""
	}
	return strings.TrimPrefix(a.chain()[0].URIs[0].Path, "/authority/")
}

// Retired lists the authorities of controllers that left the site or were installed anew, by fingerprint. Their disks
// still hold a key that the root vouched for: whoever is told of them believes no controller that shows one. None ever
// comes back.
func Retired(tx *store.Tx) (out []images.Digest) {
	for _, a := range authorities().List(tx) {
		if !a.Retired.IsZero() {
			out = append(out, a.Fingerprint)
		}
	}
	return out
}

// Appoint records the authority of a controller. One that the host had before is retired, and so are those that are
// given. An authority that is retired itself changes nothing.
func Appoint(tx *store.Tx, host string, authority images.Digest, retired []images.Digest) {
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

// Retire ends the authority of a host that leaves the site. The URL of its API leaves the site's record.
func Retire(tx *store.Tx, host string) {
	for _, a := range authorities().List(tx) {
		if a.Host == host {
			retire(tx, a)
			dropController(tx, a.URL)
		}
	}
}

// Succeed records the authority that a seed makes for a first controller, and returns those that it made before: a
// site has one first controller, so whoever had them is that no longer.
func Succeed(tx *store.Tx, host string, authority images.Digest) (former []images.Digest) {
	for _, a := range authorities().List(tx) {
		if a.Fingerprint != authority {
			former = append(former, a.Fingerprint)
		}
	}
	Appoint(tx, host, authority, former)
	return former
}
