// Package backup is the file that a site can be restored from.
//
// It is a zip archive of three entries, so that any computer can look into it: store.age, the snapshot of the site's
// store, compressed and encrypted (age-encryption.org/v1); manifest.json, which says of which site, when and by which
// versions it was made; signature.json, by which an authority of the site vouches for the manifest, whose digest in
// turn covers the snapshot.
//
// Promises:
//   - The file alone gives nothing away but the manifest, which holds public facts only. The whole store is encrypted,
//     not the records that are known to hold secrets: Kubernetes keeps secrets there, too, and configurations have
//     passwords in them.
//   - [Open] takes a file whole or not at all: one that was cut short, has a changed bit, is of another site or of a
//     newer release is refused before anything is made of it.
//
// The key of each file is new, and sealed for those who may restore it: the controller that made it, and whoever has
// the site's root key. A recovery key of its own was rejected. A blank machine becomes a controller by the root key
// anyway, so a second key beside it would protect nothing and could be lost alone; and every site has a root key, also
// one that an earlier release made, whose controllers know its public half from the root certificate.
//
// The signature is what lets copies lie in places that nobody trusts: anybody can encrypt for a public key, but only an
// authority of the site can vouch for who its operators are.
package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"roost/images"
)

// Manifest says what a backup holds.
type Manifest struct {
	Schema int `json:"schema"` // 1
	// of what the records in the store mean; a release refuses one above its own
	Level int `json:"level"`

	Site        string    `json:"site"`        // name
	ID          string    `json:"id"`          // of the site: SHA-256 of the root certificate
	Controllers []string  `json:"controllers"` // API base URLs, where hosts look for their site
	Host        string    `json:"host"`        // name of the controller that made it
	Time        time.Time `json:"time"`
	Reason      string    `json:"reason,omitempty"`
	Revision    int64     `json:"revision"` // of the store; all that was committed up to it is there
	Engine      string    `json:"engine"`   // version of the store's engine whose form the snapshot has
	// key of the records in the store, encrypted like the snapshot; none where they are not encrypted in themselves
	SiteKey []byte `json:"siteKey,omitempty"`

	Size   int64         `json:"size"`   // bytes of store.age
	Digest images.Digest `json:"digest"` // of store.age
	// key of store.age, by the fingerprint of the public key for whose holder it is sealed
	Keys map[images.Digest][]byte `json:"keys"`
}

const (
	schema = 1
	level  = 2 // raise it when an earlier release would misread the records of this one
	plain  = 1 // of a store whose records are not encrypted, which the first release reads
)

func parseManifest(text []byte) (*Manifest, error) {
	m := &Manifest{}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("its manifest cannot be read: %w", err)
	}
	if m.Schema > schema || m.Level > level {
		return nil, errors.New("it was made by a newer release; use that release or a later one")
	}
	if m.Schema != schema || m.ID == "" || m.Digest == "" || m.Size <= 0 {
		return nil, errors.New("its manifest is incomplete")
	}
	return m, nil
}
