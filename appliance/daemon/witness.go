package daemon

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/config"
	"roost/appliance/control"
	"roost/appliance/control/member"
	"roost/appliance/linux"
)

const witnessEvery = 5 * time.Second // between looks at the configuration

// witness has systemd run the store once this host is to be a witness, and at every start of the machine. The store
// ends by itself when the site has taken its vote back: until then the others may need it.
func (d *daemon) witness(ctx context.Context, personality api.Personality) error {
	for !d.controls {
		c, _ := config.Committed(d.state.Read) // its agent reports why there is none
		if d.votes.Store(personality.Witnesses(c)); d.votes.Load() {
			if err := d.startWitness(ctx); err != nil && ctx.Err() == nil {
				d.log.Warn("cannot start the store of this witness", "error", err)
			}
		}
		if !linux.Sleep(ctx, witnessEvery) {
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
