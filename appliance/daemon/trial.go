package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/software"
	"roost/updater"
)

// trialLimit is there while a release is on trial, from before systemd starts: with it systemd restarts a machine
// whose daemon ends at every start (recipes/parts/roostd.yaml says after how many).
const trialLimit = "run/systemd/system/roostd.service.d/trial.conf"

// liftLimit takes the limit away when the trial is over: a machine that serves is not restarted for a daemon that ends.
func (d *daemon) liftLimit(ctx context.Context, engine *updater.Updater) error {
	path := filepath.Join("/", d.root, trialLimit)
	if !linux.Exists(path) {
		return nil
	}
	for {
		if !engine.Status().Phase.Busy() {
			err := os.Remove(path)
			if err == nil || errors.Is(err, fs.ErrNotExist) {
				err = d.machine.ReloadUnits(ctx)
			}
			if err == nil {
				return nil
			}
			d.log.Warn("the limit of the trial stays for now", "error", err)
		}
		if !linux.Sleep(ctx, 5*time.Second) {
			return nil
		}
	}
}

// lasting is how long the control plane must have run, on trial, to count as one that runs: longer than the gates need
// to hold in a row, so that one that ends again and again does not pass between two ends.
const lasting = 30 * time.Second

func (d *daemon) controlLasts(ctx context.Context) error {
	must := lasting
	// a recipe may give its gates little time
	if state, err := software.ReadState(d.state.Read); err == nil && state.Target != nil {
		must = min(must, time.Duration(state.Target.Update.GateSeconds)*time.Second/4)
	}
	since, err := d.machine.UnitStarted(ctx, control.UnitName)
	if err != nil {
		return err
	}
	if ran := time.Since(since); ran >= 0 && ran < must {
		return fmt.Errorf(api.ControlPlaneRuns+"%s; on trial it has to for %s", ran.Round(time.Second), must)
	}
	return nil
}
