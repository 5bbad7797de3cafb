package store

import (
	"encoding/json"

	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
)

// RaiseEpoch sets the epoch of a restored store far above an epoch that the site is known to have reached.
func (tx *Tx) RaiseEpoch(reached int64) {
	var active Active
	response, err := tx.client.Get(tx.ctx, activeKey, clientv3.WithRev(tx.revision), clientv3.WithSerializable())
	if err == nil && len(response.Kvs) > 0 {
		err = json.Unmarshal(response.Kvs[0].Value, &active)
	}
	if err == nil && active.Epoch < reached+api.EpochLeap {
		active.Epoch, active.Raised = reached+api.EpochLeap, true
		tx.writes[activeKey], err = json.Marshal(active)
	}
	tx.fail(err)
}
