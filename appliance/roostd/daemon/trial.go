package daemon

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/manager/software"
	"roost/images/sleep"
	"roost/updater"
)

// trialLimit is a drop-in that exists from before systemd starts until the trial of a release ends. It makes systemd
// reboot the machine if the daemon keeps crashing; recipes/parts/roostd.yaml sets the number of starts.
const trialLimit = "run/systemd/system/roostd.service.d/trial.conf"

// liftLimit removes the drop-in after the trial, so that a crashing daemon does not reboot a host in service.
func (d *daemon) liftLimit(ctx context.Context, engine *updater.Updater, addons *software.AddonAgent) error {
	path := filepath.Join("/", d.root, trialLimit)
	if !linux.Exists(path) {
		return nil
	}
	for {
		if !engine.Status().Phase.Busy() && addons.Decided() {
			err := os.Remove(path)
			if err == nil || errors.Is(err, fs.ErrNotExist) {
				err = d.machine.ReloadUnits(ctx)
			}
			if err == nil {
				return nil
			}
			d.log.Warn("cannot remove the trial's start limit yet", "error", err)
		}
		if !sleep.For(ctx, 5*time.Second) {
			return nil
		}
	}
}

// minControlUptime is how long the control plane must have been running during a trial to count as healthy. It is
// longer than the health gates must pass in a row, so that a crash loop cannot pass between two crashes.
const minControlUptime = 30 * time.Second

func (d *daemon) checkControlUptime(ctx context.Context) error {
	required := minControlUptime
	// A recipe may set a short timeout for its health gates.
	if state, err := software.ReadState(d.state.Read); err == nil && state.Target != nil {
		required = min(required, time.Duration(state.Target.Update.GateSeconds)*time.Second/4)
	}
	since, err := d.machine.UnitStarted(ctx, control.UnitName)
	if err != nil {
		return err
	}
	if ran := time.Since(since); ran >= 0 && ran < required {
		// frozen: release 0.4 matches the words before the first duration
		return api.CodeControlPlaneOnTrial.Errorf("the control plane runs for %s; on trial it has to for %s",
			ran.Round(time.Second), required)
	}
	return nil
}
