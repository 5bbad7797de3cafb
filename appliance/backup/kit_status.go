//go:build linux

package backup

import (
	"encoding/json"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// ActionKit is the action of the audit log for a new recovery kit. It is stored, and never changes.
const ActionKit = "create recovery kit"

// KitKind is the kind of the record of the last recovery kit.
const KitKind = "recovery-kit"

// kitRecord describes the last recovery kit that has left the site.
type kitRecord struct {
	Created time.Time     `json:"created"`
	By      string        `json:"by"`
	Targets images.Digest `json:"targets"` // see [targetsDigest]
	Signer  images.Digest `json:"signer"`  // fingerprint of the controller's CA
}

func kits() store.Table[kitRecord] { return store.TableOf[kitRecord](KitKind) }

// targetsDigest identifies the targets of a section with their credentials, but not its schedule or retention.
func targetsDigest(section *spec.BackupTarget) images.Digest {
	own := *section
	own.Data = nil
	if own.SMB != nil {
		own.Directory = "" // a placeholder, which a controller of release 0.4 may add
	}
	text, _ := json.Marshal([]*spec.BackupTarget{&own, section.Data.Target()}) // these types always encode
	return images.DigestOf(text)
}

// RecordKit records that a caller gets a recovery kit for the section backup, which a CA signs.
func RecordKit(tx *store.Tx, by store.Actor, section *spec.BackupTarget, signer images.Digest) {
	kits().PutAs(tx, last, &kitRecord{Created: tx.Now(), By: by.Name, Targets: targetsDigest(section), Signer: signer})
	tx.Audit(by, ActionKit, "site", "")
}

// KitStatus compares the last recovery kit with the section backup. It returns nil without either. The kit of a
// retired controller is outdated too, because an export does not trust it.
func KitStatus(tx *store.Tx, section *spec.BackupTarget) *api.RecoveryKitStatus {
	r := kits().Get(tx, last)
	if r == nil || section == nil {
		return nil
	}
	outdated := r.Targets != targetsDigest(section) || slices.Contains(trust.Retired(tx), r.Signer)
	return &api.RecoveryKitStatus{Created: r.Created, By: r.By, Outdated: outdated}
}
