package updater

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"roost/images"
	"roost/images/durable"
	"roost/images/uki"
	"roost/updater/boot"
	"roost/updater/loader"
)

// Loaders connects an [Updater] to the boot loader of its host.
type Loaders struct {
	Primary, Rescue loader.Partition // the updater's Boot and Rescue
	Firmware        boot.Variables
	Program         func() ([]byte, error) // returns the signed loader of the running release

	mu sync.Mutex // guards loaderFile and the content of Rescue; taken before Primary, which is used before Rescue
}

// LoaderStatus is the state of a host's boot loader.
type LoaderStatus struct {
	Version string        // version of the installed loader; empty if none is intact
	Digest  images.Digest // likewise
	Pending bool          // the running release has another loader, which needs a trial
	Refused images.Digest // that loader, if it has failed
	Reason  string        // why it has failed

	RescueReady bool // the rescue partition boots the running release
	RescueBoot  bool // the firmware has booted the rescue partition, and not for a trial
}

const loaderFile = "loader.json"

// loaderPhase is the phase of a loader's trial. Its values are stored.
type loaderPhase string

const (
	loaderArming loaderPhase = "arming" // BootNext may be set
	loaderArmed  loaderPhase = "armed"  // BootNext is set, so any other boot is a failure
	loaderProven loaderPhase = "proven" // the loader has booted: install it
	loaderFailed loaderPhase = "failed" // not tried again until it is cleared
)

// loaderTrial is the content of loaderFile. The zero value means that there is no trial.
type loaderTrial struct {
	Phase    loaderPhase   `json:"phase,omitempty"`
	Loader   images.Digest `json:"loader,omitempty"`
	Boot     string        `json:"boot,omitempty"`     // ID of the boot that armed it
	Measured bool          `json:"measured,omitempty"` // the loader can change PCR 7 or 14
	Reason   string        `json:"reason,omitempty"`   // reason for loaderFailed
}

// decide returns the trial as it continues in a boot whose release has the loader want. unproven is nil if that loader
// has started this boot.
func (t loaderTrial) decide(want images.Digest, boot string, unproven error) loaderTrial {
	switch {
	case t.Loader != want: // the release has changed
		return loaderTrial{}
	case t.Phase == loaderProven || t.Phase == loaderFailed:
	case t.Boot != boot && unproven == nil:
		t.Phase = loaderProven
	case t.Boot != boot && t.Phase == loaderArmed:
		t.Phase = loaderFailed
		t.Reason = unproven.Error()
	default: // arming or the restart was interrupted
		return loaderTrial{}
	}
	return t
}

// LoaderPending reports whether the next boot may use either of two loaders. That holds from before a trial is armed
// until the new loader is installed or given up.
func (u *Updater) LoaderPending() bool {
	phase := u.loaderTrial().Phase
	return phase != "" && phase != loaderFailed
}

// ReconcileLoader decides a trial of a loader, installs a proven one, repairs the primary partition, and copies it to
// the rescue partition. It cancels a trial that this boot has armed. During an update it returns ErrBusy.
func (u *Updater) ReconcileLoader(ctx context.Context) (LoaderStatus, error) {
	u.Loaders.mu.Lock()
	defer u.Loaders.mu.Unlock()
	r, err := u.newLoaderRound(ctx)
	if err != nil {
		return LoaderStatus{}, err
	}
	err = errors.Join(r.decide(ctx), r.mounted(ctx, func() error {
		if err := r.install(ctx); err != nil {
			return err
		}
		return r.refreshRescue(ctx)
	}))
	return r.status(), err
}

// ArmLoader makes the next boot try the loader of the running release, if that is pending. The caller then restarts
// the host, or calls ReconcileLoader. With afterAddons, a pending trial of add-ons gets that boot instead.
func (u *Updater) ArmLoader(ctx context.Context, afterAddons bool) (armed bool, err error) {
	u.Loaders.mu.Lock()
	defer u.Loaders.mu.Unlock()
	r, err := u.newLoaderRound(ctx)
	if err != nil {
		return false, err
	}
	err = r.mounted(ctx, func() error {
		_, addons, err := r.esp.Find(r.uki.AddonTrial())
		if err != nil || addons && afterAddons || !r.status().Pending {
			return err
		}
		armed = true
		return r.prepare(ctx)
	})
	if err == nil && armed {
		err = r.arm(ctx)
	}
	if err == nil || ctx.Err() != nil {
		return armed && err == nil, err
	}
	failed := loaderTrial{Phase: loaderFailed, Loader: r.want.Digest(), Reason: err.Error()}
	return false, errors.Join(u.Loaders.Firmware.CancelRescueNext(), r.save(failed))
}

// ClearLoader allows another trial of a loader that has failed.
func (u *Updater) ClearLoader(digest images.Digest) error {
	u.Loaders.mu.Lock()
	defer u.Loaders.mu.Unlock()
	if t := u.loaderTrial(); t.Phase != loaderFailed || t.Loader != digest {
		return nil
	}
	return u.saveLoaderTrial(loaderTrial{})
}

// loaderRound is one pass over the loader and the two partitions.
type loaderRound struct {
	*Updater
	esp        boot.ESP
	uki        boot.UKI // UKI of the running release
	facts      Facts
	trial      loaderTrial
	have, want *loader.Loader // have is nil if no copy is intact

	rescueReady bool
}

func (u *Updater) newLoaderRound(ctx context.Context) (*loaderRound, error) {
	if u.Status().Phase.Busy() { // an update sets its phase before it calls yieldRescue
		return nil, ErrBusy
	}
	facts, err := u.Host.Facts(ctx)
	if err != nil {
		return nil, err
	}
	program, err := u.Loaders.Program()
	if err != nil {
		return nil, fmt.Errorf("cannot read the release's boot loader: %w", err)
	}
	want := loader.New(facts.Architecture, program)
	return &loaderRound{Updater: u, facts: facts, trial: u.loaderTrial(), want: want}, nil
}

// mounted calls f while the primary partition is in use.
func (r *loaderRound) mounted(ctx context.Context, f func() error) error {
	list, _ := r.records().List() // without records, identify adopts the UKI
	return r.Boot.Use(ctx, func(esp boot.ESP) error {
		running, err := identify(esp, r.facts, list)
		if err != nil {
			return err
		}
		r.esp = esp
		r.uki = ukiOf(running)
		r.have = loader.Read(esp, r.facts.Architecture)
		return f()
	})
}

func (r *loaderRound) status() LoaderStatus {
	s := LoaderStatus{RescueReady: r.rescueReady, RescueBoot: r.fromRescue(r.facts) && !r.facts.Started.Loader}
	if r.have != nil {
		s.Version = r.have.Version()
		s.Digest = r.have.Digest()
	}
	switch {
	case r.want.Equal(r.have):
	case r.trial.Phase == loaderFailed:
		s.Refused = r.trial.Loader
		s.Reason = r.trial.Reason
	default:
		s.Pending = r.trial.Phase != loaderProven
	}
	return s
}

// prepare writes the wanted loader to the rescue partition.
func (r *loaderRound) prepare(ctx context.Context) error {
	l := r.Loaders
	if r.status().RescueBoot {
		return errors.New("the host ran from the rescue partition, which the trial would have overwritten")
	}
	level, enforced, err := l.Firmware.SBATLevel()
	if err == nil && enforced {
		err = r.want.CheckRevocations(uki.SBATLevel(level), r.esp)
	}
	if err != nil {
		return err
	}
	if err := l.Firmware.SetRescue(r.facts.Architecture, l.Primary.Option(), l.Rescue.Option()); err != nil {
		return err
	}
	t := loaderTrial{Phase: loaderArming, Loader: r.want.Digest(), Boot: r.facts.Boot,
		Measured: !r.want.MeasuresLike(r.have)}
	if err := r.save(t); err != nil {
		return err
	}
	return loader.Rescue{Loader: r.want, UKI: r.uki, Trial: true}.Write(ctx, l.Rescue, r.esp)
}

func (r *loaderRound) arm(ctx context.Context) error {
	if err := r.beforeChange(ctx, "trial of a boot loader"); err != nil {
		return err
	}
	if err := r.Loaders.Firmware.BootRescueNext(); err != nil {
		return err
	}
	t := r.trial
	t.Phase = loaderArmed
	return r.save(t)
}

// beforeChange calls BeforeFirmwareChange if the trial needs it. No partition is in use meanwhile.
func (r *loaderRound) beforeChange(ctx context.Context, reason string) error {
	if !r.trial.Measured || r.BeforeFirmwareChange == nil {
		return nil
	}
	return r.BeforeFirmwareChange(ctx, reason)
}

// decide records the result of a trial.
func (r *loaderRound) decide(ctx context.Context) error {
	if r.trial.Phase == "" {
		return nil
	}
	if err := r.Loaders.Firmware.CancelRescueNext(); err != nil { // firmware that ignores it also leaves it set
		return err
	}
	next := r.trial.decide(r.want.Digest(), r.facts.Boot, r.prove())
	if next.Phase == loaderFailed && next != r.trial { // this boot may have measured both loaders, unlike the next one
		if err := r.beforeChange(ctx, "failed trial of a boot loader"); err != nil {
			return err
		}
	}
	return r.save(next)
}

// prove returns nil if the wanted loader has started this boot from the rescue partition.
func (r *loaderRound) prove() error {
	info, partition, err := r.Loaders.Firmware.Loader()
	switch want := uki.LoaderInfo(r.want.Program); {
	case err != nil:
		return err
	case partition != r.Loaders.Rescue.Option().Partition:
		return errors.New("the host came up with the old loader: the firmware ignored BootNext or rejected the new " +
			"loader, or the trial boot failed")
	case !r.fromRescue(r.facts):
		return errors.New("the new loader did not start the kernel")
	case info != want:
		return fmt.Errorf("the loader reported itself as %q instead of %q", info, want)
	case !r.facts.Started.Loader || !r.facts.Started.Trial:
		return errors.New("the new loader does not count boot attempts")
	}
	return nil
}

// install gives the primary partition two copies of the proven loader, or else of the one that it has.
func (r *loaderRound) install(ctx context.Context) error {
	if err := r.repair(ctx); err != nil || r.trial.Phase != loaderProven {
		return err
	}
	if err := r.want.Install(ctx, r.esp); err != nil {
		return err
	}
	r.have = r.want
	r.Log.Info("installed the boot loader", "version", r.have.Version())
	return r.save(loaderTrial{})
}

func (r *loaderRound) save(t loaderTrial) error {
	if t == r.trial {
		return nil
	}
	err := r.saveLoaderTrial(t)
	if err == nil {
		r.trial = t
	}
	return err
}

func (u *Updater) loaderTrial() (t loaderTrial) {
	if _, err := durable.ReadJSON(u.Journal.Read, loaderFile, &t); err != nil {
		return loaderTrial{} // a damaged record costs one more trial
	}
	return t
}

func (u *Updater) saveLoaderTrial(t loaderTrial) error {
	data, err := json.Marshal(t)
	if err == nil {
		err = u.Journal.Write(loaderFile, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", loaderFile, err)
	}
	u.Log.Info("boot loader trial", "phase", cmp.Or(t.Phase, "ended"), "reason", t.Reason)
	return nil
}
