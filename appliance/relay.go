package appliance

import (
	"context"
	"time"

	"roost/appliance/control"
	"roost/appliance/linux"
)

const relayEvery = 2 * time.Second // a look at one small file

// relay reports what the control plane beside this daemon finds wrong on the host, also when it has ended.
func (d *daemon) relay(ctx context.Context) error {
	for d.controls && linux.Sleep(ctx, relayEvery) {
		if wrong, err := control.Wrong(d.root); err == nil {
			d.faults.Settle("control", wrong)
		}
	}
	return nil
}
