package updater

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"roost/images"
	"roost/images/delta"
	"roost/images/durable"
	"roost/images/sleep"
	"roost/updater/boot"
	"roost/updater/slot"
	"roost/updater/snapshot"
)

// Source is an open release whose signature was verified against the host's trusted keys.
type Source struct {
	Manifest images.Digest
	Release  images.Release
	// Open returns the decompressed content of a part. The caller verifies its size and digest.
	Open func(context.Context, images.Kind) (io.ReadCloser, error)
	// Delta, if set, downloads the delta from the release base into dir, resuming an earlier download. It returns nil
	// if there is none.
	Delta func(ctx context.Context, base images.Digest, dir string, progress DeltaProgress) (*delta.Delta, error)
	// Close, if set, is called once when the source is no longer needed.
	Close func() error
}

func (s *Source) close() {
	if s.Close != nil {
		_ = s.Close() // all data was already verified
	}
}

// Fetcher finds releases.
type Fetcher interface {
	// Open finds the release and verifies its signature. It fails unless a trusted key signed the release.
	Open(ctx context.Context, reference string) (*Source, error)
}

// Slots is the disk with the slots. *slot.Disk implements it.
type Slots interface {
	Slots() ([]slot.Slot, error)
	Write(context.Context, slot.ID, slot.Content) error
	Check(ctx context.Context, id slot.ID, rootHash string) error
	Seal(ctx context.Context, id slot.ID, rootHash string) error
}

// Boot is the EFI system partition. *boot.Partition implements it.
type Boot interface {
	// Use mounts the partition, calls f, and unmounts.
	Use(ctx context.Context, f func(boot.ESP) error) error
}

// Gates runs health checks.
type Gates interface {
	Check(context.Context, []images.Gate) []Result // one result for each, in order
}

// Host is the running machine.
type Host interface {
	Facts(context.Context) (Facts, error)
	// Evidence returns the logs of the boot with the given kernel boot ID, or of the previous boot if the ID is empty.
	Evidence(ctx context.Context, boot string) (BootLogs, error)
	Reboot(context.Context) error // returns once the reboot has started
}

// Facts describes the running system.
type Facts struct {
	Boot         string // kernel boot id
	Uptime       time.Duration
	Architecture string // Debian's name
	RootHash     string // root hash of the running release
	Started      boot.Started
}

// Updater performs the actions that Step returns. Its fields must be set before the first call and not changed.
type Updater struct {
	Journal   *durable.Dir // holds update.json and slots.json
	Fetcher   Fetcher
	Slots     Slots
	Boot      Boot
	Rescue    Boot // the second EFI system partition; nil if there is none
	Gates     Gates
	Host      Host
	Snapshots *snapshot.Store // snapshots of component state; nil disables them
	Log       *slog.Logger
	Now       func() time.Time
	// Uplink checks that the host reaches its site's hub. It reports false if there is none, and may be nil.
	// If the check passes before the trial, it is a required gate of the trial. It must limit its own duration.
	Uplink func(ctx context.Context, trial bool) (checked bool, err error)
	// Deltas is a directory that the updater owns, for downloaded deltas. If it is empty, full images are used.
	Deltas string
	// FirstGates are the health gates of the release that the host was installed with; nil if they are unknown.
	FirstGates []images.Gate
	// Declaration is that of the running release. It completes that of its record, see [Updater.declare].
	Declaration *images.Declaration
	// Signers are those of the running release, for a host that has lost its record.
	Signers *images.Signers
	// SkipsRelease, if set, reports whether a trial must be rolled back because another host needs release 0.4 first.
	SkipsRelease func() bool
	// SecureBoot, if set, is checked for the signer of each release, and receives its key updates.
	SecureBoot SecureBoot
	// Addons is needed only by ReconcileAddons.
	Addons Addons
	// Loaders is nil if the host has no firmware. Otherwise Rescue must be set.
	Loaders *Loaders
	// Accept, if set, returns why a release with this declaration cannot run on the host, or nil.
	Accept     func(d *images.Declaration, rollback bool) error
	Encryption Encryption // may be nil
	// BeforeFirmwareChange, if set, must succeed before a change to what the firmware measures into PCR 7 or 14, so
	// that the next boot can still unseal the state partition.
	BeforeFirmwareChange func(ctx context.Context, reason string) error
	// KeepUntil, if set, returns a time before which the snapshot is kept, even after its grace period.
	KeepUntil func() time.Time
	// Expect, if set, is called whenever Run makes progress, with the deadline for the next call. 0 means that Run is
	// idle.
	Expect func(within time.Duration)
	Pause  time.Duration // pause between rounds of gates, and before a retry; 0 means 2 s

	written     atomic.Int64 // see State.Written
	saved       atomic.Int64 // see State.Saved
	downloading atomic.Bool  // see State.Downloading

	mu    sync.Mutex
	state State
	wake  chan struct{} // holds one token when there may be something to do
}

const journalFile = "update.json"

// Status returns the state.
func (u *Updater) Status() State {
	u.mu.Lock()
	defer u.mu.Unlock()
	state := u.state
	if state.Phase.Busy() {
		state.Written = u.written.Load()
		state.Saved = u.saved.Load()
		state.Downloading = state.Phase == Armed && u.downloading.Load()
	}
	return state
}

// Start loads the journal and passes the current boot to the state machine. It is cheap and must be called first: the
// daemon calls it before anything that depends on the version.
func (u *Updater) Start(ctx context.Context) error {
	state, err := u.load()
	if err != nil {
		return err
	}
	u.mu.Lock()
	u.state = state
	u.wake = make(chan struct{}, 1)
	u.mu.Unlock()
	u.saved.Store(state.Saved)
	formatted, err := u.recoverPrimary(ctx)
	if formatted {
		err = errors.Join(err, u.handle(Retired{Reason: "the previous release was lost with the EFI system partition"}))
	}
	if err != nil {
		u.Log.Error("cannot repair the EFI system partition", "error", err)
	}
	started, err := u.started(ctx, state)
	if err != nil {
		return err
	}
	return u.handle(started)
}

func (u *Updater) load() (State, error) {
	data, err := u.Journal.Read(journalFile)
	if errors.Is(err, fs.ErrNotExist) {
		return State{Phase: Idle}, nil
	}
	if err != nil {
		return State{}, fmt.Errorf("cannot read the update journal: %w", err)
	}
	state, err := parseState(data)
	if err != nil {
		// The daemon must start regardless. The update in progress is forgotten, and an unfinished trial falls back
		// through its boot counters.
		u.Log.Error("the update journal is damaged, resetting it", "error", err)
		if err := u.Journal.Write(journalFile+".damaged", data); err != nil {
			return State{}, fmt.Errorf("cannot save the damaged update journal: %w", err)
		}
		return State{Phase: Failed, Reason: "the update journal was damaged: " + err.Error()}, nil
	}
	return state, nil
}

func parseState(data []byte) (State, error) {
	var state State
	if err := json.Unmarshal(data, &state); err != nil {
		return State{}, err
	}
	switch {
	case state.Phase.Busy() && (state.Target == nil || state.From == nil):
		return State{}, fmt.Errorf("phase %s without a target or fallback", state.Phase)
	case (state.Phase == Returned || state.Phase == RollingBack) && state.Left == nil:
		return State{}, fmt.Errorf("phase %s without a cause", state.Phase)
	}
	return state, nil
}

func (u *Updater) started(ctx context.Context, state State) (Started, error) {
	facts, err := u.Host.Facts(ctx)
	if err != nil {
		return Started{}, err
	}
	e := Started{Boot: facts.Boot, RootHash: facts.RootHash, File: facts.Started.Entry.Base,
		Trial: facts.Started.ReleaseTrial(), Option: facts.Started.Option}
	if state.Target == nil || !slices.Contains([]Phase{Armed, Trial, Healthy, Committed, RollingBack}, state.Phase) {
		return e, nil // the UKI's name is irrelevant before arming and after a rollback
	}
	err = u.Boot.Use(ctx, func(esp boot.ESP) error {
		name, ok, err := esp.Find(ukiOf(state.Target.Installed))
		if ok {
			e.Target = &name
		}
		return err
	})
	if err != nil && e.RootHash == state.Target.RootHash {
		u.Log.Error("cannot read the EFI system partition", "error", err) // during a trial, the gates still decide
		return e, nil
	}
	return e, err
}

// Update requests an update to a release. It returns once the request is journaled or refused; Run does the work. A
// request for the running release or the current target succeeds and changes nothing.
func (u *Updater) Update(ctx context.Context, reference string, force bool) error {
	return u.request(ctx, Request{Reference: reference, Force: force})
}

// ChangeRecipe is like Update, and also accepts a release of another recipe.
func (u *Updater) ChangeRecipe(ctx context.Context, reference string) error {
	return u.request(ctx, Request{Reference: reference, ChangeRecipe: true})
}

func (u *Updater) request(ctx context.Context, r Request) error {
	reference := r.Reference
	source, err := u.Fetcher.Open(ctx, reference)
	if err != nil {
		return fmt.Errorf("cannot update to %s: %w", reference, err)
	}
	defer source.close()
	machine, err := u.machine(ctx)
	if err == nil && !u.Status().Phase.Busy() {
		err = cmp.Or(u.accept(source.Release.Declaration, false), u.checkSignerOf(ctx, source),
			u.acceptEncryption(source.Release.Signers))
	}
	if err != nil {
		return fmt.Errorf("cannot update to %s: %w", reference, err)
	}
	if u.Snapshots != nil && !u.Status().Phase.Busy() && machine.Running.RootHash != source.Release.RootHash {
		if err := u.Snapshots.Check(); err != nil {
			return fmt.Errorf("cannot update to %s %s: %w", source.Release.Name, source.Release.Version, err)
		}
	}
	r.Manifest = source.Manifest
	r.Release = source.Release
	r.Machine = machine
	return u.handle(r)
}

// Rollback requests a rollback to the previous version, or aborts the update in progress.
func (u *Updater) Rollback(ctx context.Context) error {
	machine, err := u.machine(ctx)
	if err == nil && machine.Fallback != nil && !u.Status().Phase.Busy() {
		err = cmp.Or(u.accept(machine.Fallback.Declaration, true),
			u.checkSigner(signerOf(machine.Fallback.Signers), nil),
			u.acceptEncryption(machine.Fallback.Signers))
	}
	if err != nil {
		return fmt.Errorf("cannot roll back: %w", err)
	}
	if u.Snapshots != nil && machine.Fallback != nil && !u.Status().Phase.Busy() {
		if err := u.Snapshots.CheckRollback(root(machine.Running), root(*machine.Fallback)); err != nil {
			return fmt.Errorf("cannot roll back %s %s: %w", machine.Running.Name, machine.Running.Version, err)
		}
	}
	return u.handle(Rollback{Machine: machine})
}

// root converts a slot record to a snapshot.Release.
func root(i slot.Installed) snapshot.Release {
	r := snapshot.Release{RootHash: i.RootHash, Version: i.Version}
	if s := i.Declaration.Of(images.OpenStack); s != nil {
		r.Series = s.Name
	}
	return r
}

// Clear forgets that a release failed.
func (u *Updater) Clear(manifest images.Digest) error { return u.handle(Clear{Manifest: manifest}) }

// handle passes an event to Step and persists the result.
func (u *Updater) handle(e Event) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.handleLocked(e)
}

// report handles the result of an action. It drops the result if another update has begun, which it detects by the
// Target pointer.
func (u *Updater) report(of State, e Event) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.state.Target != of.Target {
		return nil
	}
	return u.handleLocked(e)
}

// handleLocked is like handle. The caller holds mu.
func (u *Updater) handleLocked(e Event) error {
	next, _, err := Step(u.state, e)
	if err != nil {
		return err
	}
	if reflect.DeepEqual(next, u.state) {
		u.notify()
		return nil
	}
	next = u.stamp(next)
	next.Saved = 0
	if next.Target == u.state.Target {
		next.Saved = u.saved.Load()
	}
	data, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write the update journal: %w", err)
	}
	if err := u.Journal.Write(journalFile, append(data, '\n')); err != nil {
		return fmt.Errorf("cannot write the update journal: %w", err)
	}
	if next.Phase != u.state.Phase {
		u.logPhase(next)
	}
	if next.Target != u.state.Target {
		u.written.Store(0)
		u.saved.Store(0)
	}
	u.state = next
	u.notify()
	return nil
}

// stamp sets the timestamps that Step, which has no clock, left unset.
func (u *Updater) stamp(next State) State {
	now := u.Now().UTC().Truncate(time.Second)
	if next.Phase != u.state.Phase {
		next.Since = now
	}
	for i := range next.Refused {
		if next.Refused[i].At.IsZero() {
			next.Refused[i].At = now
		}
	}
	return next
}

func (u *Updater) logPhase(s State) {
	log := u.Log.With("phase", s.Phase, "reason", s.Reason)
	if s.Target != nil {
		log = log.With("release", s.Target.Name, "version", s.Target.Version)
	}
	if s.Left != nil {
		log = log.With("cause", s.Left.Cause, "detail", s.Left.Detail)
	}
	log.Info("update")
}

func (u *Updater) notify() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

// Run performs actions until ctx is done. Start must be called first.
func (u *Updater) Run(ctx context.Context) error {
	u.tidy()
	for {
		u.expect(actionLimit)
		more, err := u.Advance(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			u.Log.Error("update step failed, retrying", "error", err)
			more = true
			u.pause(ctx)
		case !more:
			if !u.Status().Phase.Busy() {
				u.removeDeltas() // of an update that has failed or was aborted
			}
			u.expect(0)
			if !u.waitIdle(ctx) {
				return nil
			}
		}
	}
}

// waitIdle waits until there may be work, and returns false if ctx is done. While waiting, it deletes the snapshot of
// a committed update when its grace period ends.
func (u *Updater) waitIdle(ctx context.Context) bool {
	var expired <-chan time.Time
	if s := u.Status(); u.Snapshots != nil && s.Phase == Committed {
		// Limited to Grace, because the clock may have been ahead.
		timer := time.NewTimer(min(max(s.Since.Add(snapshot.Grace).Sub(u.Now()), u.kept()), snapshot.Grace))
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case <-ctx.Done():
		return false
	case <-u.wake:
	case <-expired:
		if u.kept() > 0 {
			return true
		}
		if err := u.Snapshots.Forget(); err != nil {
			u.Log.Error("cannot remove the state snapshot", "error", err)
		}
		select {
		case <-ctx.Done():
			return false
		case <-u.wake:
		}
	}
	return true
}

// kept returns how much longer KeepUntil retains the snapshot.
func (u *Updater) kept() time.Duration {
	if u.KeepUntil == nil {
		return 0
	}
	return u.KeepUntil().Sub(u.Now())
}

// tidy removes the data that a rollback left behind.
func (u *Updater) tidy() {
	if u.Snapshots == nil {
		return
	}
	if err := u.Snapshots.Tidy(); err != nil {
		u.Log.Error("cannot remove leftover snapshot data", "error", err)
	}
}

// actionLimit exceeds the duration of any action on a slow host. Download progress extends it.
const actionLimit = 30 * time.Minute

func (u *Updater) expect(within time.Duration) {
	if u.Expect != nil {
		u.Expect(within)
	}
}

const defaultPause = 2 * time.Second

func (u *Updater) pause(ctx context.Context) {
	sleep.For(ctx, cmp.Or(u.Pause, defaultPause))
}
