package daemon

import (
	"context"
	"errors"
	"log/slog"

	"roost/appliance/manager/software"
	"roost/images"
)

// CheckLevel rolls a trial back if the host comes from a release before 0.4, whose updater does not refuse that step.
// It runs before any unit that changes stored data.
func CheckLevel(ctx context.Context, log *slog.Logger) error {
	d, err := openDaemon("/", log)
	if err != nil {
		return err
	}
	reboot, err := d.rejectSkip(ctx)
	if !reboot {
		return err
	}
	d.machine.Console("roost: rolling back, because " + images.ErrSkippedRelease.Error())
	if err != nil {
		log.Error("cannot record the rollback", "error", err)
	}
	return errors.Join(err, d.machine.RebootEarly())
}

// rejectSkip prepares that rollback, and reports whether the host must reboot. After an error, each reboot uses up one
// of the release's tries.
func (d *daemon) rejectSkip(ctx context.Context) (reboot bool, err error) {
	state, err := software.ReadState(d.state.Read)
	if err != nil || !state.SkipsRelease(d.boot.RootHash) {
		return false, nil // the update engine resets a damaged journal, and then commits nothing
	}
	slots, esp, closer, err := d.openDisk()
	if err != nil {
		return true, err
	}
	defer closer.Close()
	engine, _, err := openEngine(d, slots, esp, nil, nil)
	if err != nil {
		return true, err
	}
	return engine.RejectSkip(ctx)
}
