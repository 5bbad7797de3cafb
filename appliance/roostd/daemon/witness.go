package daemon

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/control/member"
	"roost/appliance/manager/config"
	"roost/images/sleep"
)

const witnessInterval = 5 * time.Second // pause between checks of the configuration

// witness starts the control plane's unit once this host is configured as a witness, and enables it for later boots.
// The unit exits by itself when the site has removed the witness; until then the cluster may need its vote.
func (d *daemon) witness(ctx context.Context, personality api.Personality) error {
	for !d.isController {
		c, _ := config.Committed(d.state.Read) // the configuration agent reports the error
		d.isWitness.Store(personality.IsWitness(c))
		if d.isWitness.Load() {
			if err := d.startWitness(ctx); err != nil && ctx.Err() == nil {
				d.log.Warn("cannot start the store of this witness", "error", err)
			}
		}
		if !sleep.Aligned(ctx, witnessInterval) {
			break
		}
	}
	return nil
}

func (d *daemon) startWitness(ctx context.Context) error {
	state, err := d.machine.UnitState(ctx, control.UnitName)
	if err != nil || state != "inactive" {
		return err
	}
	if err := d.identity.Write(member.WitnessFile, nil); err != nil {
		return err
	}
	return d.machine.StartUnit(ctx, control.UnitName)
}
