package builder

import (
	"context"
	"fmt"

	"roost/builder/lock"
	"roost/builder/recipe"
)

// pinFirmware adds the firmware packages to next. A partial mirror may not have their components. That is an error if
// firmware is required, and otherwise a warning.
func (w *Builder) pinFirmware(ctx context.Context, r *recipe.Recipe, next, keep *lock.Lock, required bool) error {
	if len(r.FirmwarePackages()) == 0 {
		return nil
	}
	request, err := w.request(r)
	if err != nil {
		return err
	}
	for _, suite := range request.Suites {
		if r.Kernel.Firmware == recipe.FirmwareAuto { // shim needs no further component
			request.Components[suite] = r.Distribution().Firmware.Components
		}
	}
	source, err := w.source("index", r)
	if err != nil {
		return err
	}
	snapshot, err := source.Snapshot(ctx, request)
	if err == nil {
		return next.ResolveFirmware(r, indexOf(snapshot), keep)
	}
	err = fmt.Errorf("cannot lock firmware and microcode: %w; use another mirror, or set kernel.firmware to none", err)
	if required || r.Boot == recipe.BootShim || ctx.Err() != nil {
		return err
	}
	w.log().Warn(err.Error())
	return nil
}
