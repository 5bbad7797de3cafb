package store

import (
	"encoding/json"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// epochLeap is how far a restore raises the epoch: far more than a site claims between two backups.
const epochLeap = 1_000_000

// RestoredBetween reports whether the store was restored from a backup between two epochs.
func RestoredBetween(earlier, later int64) bool { return later-earlier >= epochLeap }

// RaiseEpoch sets the epoch of a restored store far above an epoch that the site is known to have reached.
func (tx *Tx) RaiseEpoch(reached int64) {
	var active Active
	response, err := tx.client.Get(tx.ctx, activeKey, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err == nil && len(response.Kvs) > 0 {
		err = json.Unmarshal(response.Kvs[0].Value, &active)
	}
	if err == nil && active.Epoch < reached+epochLeap {
		active.Epoch = reached + epochLeap
		active.Raised = true
		tx.writes[activeKey], err = json.Marshal(active)
	}
	tx.fail(err)
}
