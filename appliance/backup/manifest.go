// Package backup creates the files from which a site can be restored, sends them off-site, and restores them.
//
// A backup is a zip archive, so that any computer can inspect it. It has three entries: store.age, the snapshot of the
// site's store, compressed and encrypted (age-encryption.org/v1); manifest.json, with the site, the time and the
// versions; and signature.json, the signature of a site CA on the manifest, whose digest in turn covers the snapshot.
//
// A dump of OpenStack's databases precedes the snapshot in store.age, as a skippable frame (RFC 8878, section 3.1.2).
// Earlier releases refuse a fourth entry, but skip that frame.
//
// Promises:
//   - The file alone reveals only the manifest, which contains public facts. The entire store is encrypted, not only
//     the records that are known to contain secrets: Kubernetes also stores secrets there, and configurations contain
//     passwords.
//   - [Open] accepts a file entirely or not at all: one that is truncated, modified, from another site or from a newer
//     release is refused before it is used.
//
// Each file has a new key, which is sealed for the controller that created it and for the site's root key. A separate
// recovery key was rejected. A blank machine needs the root key to become a controller anyway, so a second key would
// protect nothing and could be lost on its own. Also, every site has a root key, including one created by an earlier
// release, and its controllers have the public half in the root certificate.
//
// The signature allows storing copies in untrusted locations: an attacker can encrypt for a public key, but only a CA
// of the site can sign the data that defines its operators.
package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// Manifest describes the content of a backup.
type Manifest struct {
	Schema int `json:"schema"` // 1
	// Level is the version of the records' semantics. A release refuses a level above its own.
	Level int `json:"level"`

	Site        string    `json:"site"`        // site name
	ID          string    `json:"id"`          // site ID: SHA-256 of the root certificate
	Controllers []string  `json:"controllers"` // API base URLs that the hosts use
	Host        string    `json:"host"`        // name of the controller that made it
	Time        time.Time `json:"time"`
	Reason      string    `json:"reason,omitempty"`
	Revision    int64     `json:"revision"` // store revision; all changes up to it are included
	Engine      string    `json:"engine"`   // version of the storage engine that wrote the snapshot
	// SiteKey is the key of the store's records, encrypted like the snapshot. It is empty if they are not encrypted.
	SiteKey []byte `json:"siteKey,omitempty"`
	// Origin is an [Origin] in JSON, encrypted likewise. Old backups have none.
	Origin []byte `json:"origin,omitempty"`
	// Spare is set by roost site replace. The new controller has the former one's configuration, but none of its data.
	Spare bool `json:"spare,omitempty"`

	// Drill is set by a seed for the test of a restore. The copy must not contact what the running site uses.
	Drill bool `json:"drill,omitempty"`

	OpenStack *api.CloudDump `json:"openstack,omitempty"` // dump in store.age; nil: none

	Size   int64         `json:"size"`   // bytes of store.age
	Digest images.Digest `json:"digest"` // digest of store.age
	// Keys holds the sealed key of store.age, by the fingerprint of each recipient's public key.
	Keys map[images.Digest][]byte `json:"keys"`
}

const (
	schema     = 1
	level      = 2 // raise it when an earlier release would misread the records of this one
	plainLevel = 1 // level of a store with unencrypted records
	drillLevel = 3 // level of a drill, which earlier releases would restore as the real site
)

func parseManifest(text []byte) (*Manifest, error) {
	m := &Manifest{}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("its manifest cannot be read: %w", err)
	}
	if m.Schema > schema || m.Level > level && !(m.Drill && m.Level == drillLevel) {
		return nil, errors.New("it was made by a newer release; use that release or a later one")
	}
	if m.Schema != schema || m.ID == "" || m.Digest == "" || m.Size <= 0 {
		return nil, errors.New("its manifest is incomplete")
	}
	return m, nil
}
