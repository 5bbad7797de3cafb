package updater

import (
	"context"
	"errors"
	"fmt"

	"roost/updater/boot"
	"roost/updater/loader"
)

// fromRescue reports whether the running UKI was loaded from the rescue partition.
func (u *Updater) fromRescue(facts Facts) bool {
	return facts.Started.Partition == u.Loaders.Rescue.Option().Partition
}

// recoverPrimary makes the primary partition bootable after a boot from the rescue partition. It runs before anything
// else uses that partition, also during an update. formatted reports whether its other files are lost.
func (u *Updater) recoverPrimary(ctx context.Context) (formatted bool, err error) {
	if u.Loaders == nil {
		return false, nil
	}
	facts, err := u.Host.Facts(ctx)
	if err != nil || !u.fromRescue(facts) {
		return false, err
	}
	r := loaderRound{Updater: u, facts: facts, trial: u.loaderTrial()}
	list, _ := u.records().List() // without records, identify adopts the UKI
	err = u.Rescue.Use(ctx, func(esp boot.ESP) error {
		running, err := identify(esp, facts, list)
		r.uki = ukiOf(running)
		return err
	})
	if err != nil {
		return false, err
	}
	repair := func(esp boot.ESP) error {
		r.esp = esp
		r.have = loader.Read(esp, facts.Architecture)
		return r.repair(ctx)
	}
	if err = u.Boot.Use(ctx, repair); err == nil || r.esp.Volume != nil || ctx.Err() != nil {
		return false, err
	}
	if facts.Started.Loader && !errors.Is(err, boot.ErrUnformatted) { // the firmware has not rejected the partition
		return false, err
	}
	u.Log.Error("the EFI system partition cannot be mounted, formatting it", "error", err)
	if err := u.Loaders.Primary.Format(nil); err != nil {
		return false, err
	}
	return true, u.Boot.Use(ctx, repair)
}

// repair restores the running UKI and both copies of the loader on the primary partition. The loader comes last, so
// that the firmware continues to the rescue partition until the primary one is complete.
func (r *loaderRound) repair(ctx context.Context) error {
	if err := r.esp.Intact(r.uki); err != nil {
		r.Log.Warn("restoring the UKI from the rescue partition", "error", err)
		if err := r.Rescue.Use(ctx, func(from boot.ESP) error { return r.esp.Restore(ctx, r.uki, from) }); err != nil {
			return fmt.Errorf("cannot restore the damaged UKI from the rescue partition: %w", err)
		}
	}
	if r.have == nil {
		_ = r.Rescue.Use(ctx, func(from boot.ESP) error { // without a copy there, the release's loader gets a trial
			_, untried, err := from.Find(r.uki.LoaderTrial())
			if err == nil && (!untried || r.fromRescue(r.facts)) {
				r.have = loader.Read(from, r.facts.Architecture)
			}
			return err
		})
	}
	if r.have == nil {
		return nil
	}
	if !r.have.Installed(r.esp) {
		r.Log.Warn("restoring a copy of the boot loader", "version", r.have.Version())
	}
	return r.have.Install(ctx, r.esp)
}

// refreshRescue copies the installed loader and the running UKI to the rescue partition.
func (r *loaderRound) refreshRescue(ctx context.Context) error {
	l := r.Loaders
	if r.have == nil {
		return nil
	}
	if err := (loader.Rescue{Loader: r.have, UKI: r.uki}).Write(ctx, l.Rescue, r.esp); err != nil {
		return err
	}
	r.rescueReady = true
	err := l.Firmware.SetRescue(r.facts.Architecture, l.Primary.Option(), l.Rescue.Option())
	if r.status().RescueBoot { // firmware that prefers the rescue partition would never start the trial of a release
		err = errors.Join(err, l.Firmware.BootDiskNext())
	}
	if err != nil { // firmware without variables finds both partitions by their default paths
		r.Log.Warn("cannot add the rescue partition to the firmware's boot order", "error", err)
	}
	return nil
}

// yieldRescue gives the next boot to an update or a rollback. With erase, it also empties the rescue partition, which
// must not boot a release that was rolled back.
func (u *Updater) yieldRescue(erase bool) error {
	l := u.Loaders
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := u.loaderTrial(); t.Phase == loaderArming || t.Phase == loaderArmed {
		if err := errors.Join(l.Firmware.CancelRescueNext(), u.saveLoaderTrial(loaderTrial{})); err != nil {
			return err
		}
	}
	if !erase {
		return nil
	}
	if err := l.Rescue.Format(nil); err != nil { // a rollback must remain possible
		u.Log.Error("cannot erase the rescue partition", "error", err)
	}
	return nil
}
