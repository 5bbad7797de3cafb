package store

import (
	"encoding/json"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// RaiseEpoch makes the epoch of a restored store much higher than one that the site is known to have reached.
func (tx *Tx) RaiseEpoch(reached int64) {
	var active Active
	answer, err := tx.client.Get(tx.ctx, activeKey, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err == nil && len(answer.Kvs) > 0 {
		err = json.Unmarshal(answer.Kvs[0].Value, &active)
	}
	if err == nil && active.Epoch < reached+leap {
		active.Epoch, active.Raised = reached+leap, true
		tx.writes[activeKey], err = json.Marshal(active)
	}
	tx.fail(err)
}
