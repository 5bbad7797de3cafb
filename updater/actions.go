package updater

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"roost/images"
	"roost/updater/boot"
	"roost/updater/slot"
	"roost/updater/snapshot"
)

// Advance performs the next action of the current state and passes the result to Step. It returns false if there is
// nothing to do, because no update is in progress or the host is rebooting. After an error, the action may be retried.
func (u *Updater) Advance(ctx context.Context) (more bool, err error) {
	state := u.Status()
	action := state.next()
	var e Event
	switch action {
	case None:
		return false, nil
	case Write:
		e, err = u.write(ctx, state)
	case Verify:
		e, err = u.verify(ctx, state)
	case Baseline:
		e, err = u.check(ctx, state)
	case Arm:
		err = u.arm(ctx, state)
	case Check:
		if state.Gates != nil {
			u.pause(ctx)
		}
		e, err = u.check(ctx, state)
	case Commit:
		err = u.commit(ctx, state)
	case MarkBad:
		err = u.markBad(ctx, state)
	case Gather:
		e, err = u.gather(ctx, state)
	case Reboot:
		return false, u.Host.Reboot(ctx)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return false, ctx.Err() // the daemon is stopping; the action is repeated after its restart
	case err != nil && (state.Phase == Trial || state.Phase == Healthy || state.Phase == Returned):
		return true, err // these phases retry until they succeed
	case err != nil:
		u.Log.Warn("update action failed", "action", action, "error", err)
		e = Failure{Action: action, Reason: err.Error()}
	case e == nil:
		e = Success{Action: action}
	}
	return true, u.report(state, e)
}

// open reopens the target release.
func (u *Updater) open(ctx context.Context, s State) (*Source, error) {
	source, err := u.Fetcher.Open(ctx, s.Target.Reference)
	if err != nil {
		return nil, fmt.Errorf("cannot fetch %s: %w", s.Target.Reference, err)
	}
	if source.Manifest != s.Target.Manifest {
		source.close()
		return nil, fmt.Errorf("cannot fetch %s: it now resolves to %s instead of %s", s.Target.Reference,
			source.Manifest, s.Target.Manifest)
	}
	return u.metered(source), nil
}

// write removes the UKIs that refer to the spare slot, and then overwrites that slot.
func (u *Updater) write(ctx context.Context, s State) (Event, error) {
	source, err := u.open(ctx, s)
	if err != nil {
		return nil, err
	}
	defer source.close()
	write := func(from *Source) error {
		keep := u.keep(s)
		if err := u.Boot.Use(ctx, func(esp boot.ESP) error { return collect(esp, keep...) }); err != nil {
			return err
		}
		return u.Slots.Write(ctx, s.Slot, slot.Content{RootHash: s.Target.RootHash, Root: s.Target.Root,
			Verity: s.Target.Verity, Open: from.Open})
	}
	if u.writeByDelta(ctx, source, write) || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, write(source)
}

// keep returns the UKIs of the fallback release and of all other recorded releases with the same root.
func (u *Updater) keep(s State) []boot.UKI {
	list, err := u.records().List()
	if err != nil {
		u.Log.Warn("cannot read the record of slots", "error", err)
	}
	keep := []boot.UKI{ukiOf(*s.From)}
	for _, i := range list {
		if i.RootHash == s.From.RootHash && i.File != s.From.File && i.Manifest != s.Target.Manifest && !refused(s, i) {
			keep = append(keep, ukiOf(i))
		}
	}
	return keep
}

// collect removes all UKIs except the given ones. Only the first is required to exist.
func collect(esp boot.ESP, ukis ...boot.UKI) error {
	keep := ukis[:1:1]
	for _, uki := range ukis[1:] {
		if err := esp.Intact(uki); err == nil {
			keep = append(keep, uki)
		} else if !errors.Is(err, boot.ErrNotFound) {
			return err
		}
	}
	return esp.Collect(keep...)
}

// freeESP frees the space that was counted when the update was accepted. If necessary, it removes all UKIs except
// those of the target and the fallback.
func freeESP(esp boot.ESP, s State) error {
	_, free, err := esp.Volume.Space()
	if err != nil || free >= spaceFor(s.Target.UKI) {
		return err
	}
	return collect(esp, ukiOf(*s.From), ukiOf(s.Target.Installed))
}

func refused(s State, i slot.Installed) bool {
	return slices.ContainsFunc(s.Refused, func(r Refusal) bool { return r.Manifest == i.Manifest })
}

func (u *Updater) verify(ctx context.Context, s State) (Event, error) {
	slots, err := u.Slots.Slots()
	if err != nil {
		return nil, err
	}
	reused := slices.ContainsFunc(slots, func(h slot.Slot) bool {
		return h.ID == s.Slot &&
			h.RootHash == s.Target.RootHash
	})
	if err := u.Slots.Seal(ctx, s.Slot, s.Target.RootHash); err != nil {
		if reused && ctx.Err() == nil {
			u.Log.Warn("reused slot is damaged, rewriting it", "slot", s.Slot, "error", err)
			return Damaged{}, nil
		}
		return nil, err
	}
	return nil, nil
}

func (u *Updater) check(ctx context.Context, s State) (Event, error) {
	if s.Phase == Trial && u.SkipsRelease != nil && u.SkipsRelease() {
		return Skipped{}, nil
	}
	facts, err := u.Host.Facts(ctx)
	if err != nil {
		return nil, err
	}
	// A hanging gate must not delay the decision, so it times out at the deadline or, once that has passed, after a
	// second.
	timeout := time.Duration(s.Target.Update.GateSeconds) * time.Second
	gates := s.Target.Gates
	if s.Phase == Trial {
		timeout = max(timeout-facts.Uptime, time.Second)
	} else {
		gates = u.baselineGates(s)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	results := u.Gates.Check(limited, gates)
	cancel()
	// Not limited: a hanging gate would fail this check too, which in the baseline would exempt the trial from it.
	results = append(results, u.checkUplink(ctx, s)...)
	facts, err = u.Host.Facts(ctx)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err // results of canceled gates are meaningless
	}
	return Round{Results: results, Uptime: facts.Uptime}, nil
}

// baselineGates returns the target's gates without those for units and programs that the running release does not
// check. Such a gate usually fails before the update because its service is new, and that must not exempt it.
func (u *Updater) baselineGates(s State) []images.Gate {
	running := s.FromGates
	if running == nil {
		running = u.FirstGates
	}
	return slices.DeleteFunc(slices.Clone(s.Target.Gates), func(g images.Gate) bool {
		same := func(r images.Gate) bool { return r.Unit == g.Unit && slices.Equal(r.Exec, g.Exec) }
		return running != nil && (g.Kind == "unit" || g.Kind == "program") && !slices.ContainsFunc(running, same)
	})
}

func (u *Updater) arm(ctx context.Context, s State) error {
	source, err := u.open(ctx, s)
	if err != nil {
		return err
	}
	defer source.close()
	defer func() {
		if ctx.Err() == nil { // otherwise the action is repeated
			u.removeDeltas()
		}
	}()
	tries := s.Target.Update.Tries
	demote, err := boot.Plan(candidate(*s.From), candidate(s.Target.Installed), tries)
	if err != nil {
		return err
	}
	if u.Snapshots != nil {
		err := u.Snapshots.Prepare(root(*s.From), root(s.Target.Installed))
		if errors.Is(err, snapshot.ErrNoSpace) {
			u.removeDeltas() // the UKI is downloaded instead
			err = u.Snapshots.Prepare(root(*s.From), root(s.Target.Installed))
		}
		if err != nil {
			return err
		}
	}
	records := u.records()
	inSlot := func(i slot.Installed) bool { return i.RootHash == s.From.RootHash || i.RootHash == s.Target.RootHash }
	if err := errors.Join(records.Put(*s.From, inSlot), records.Put(s.Target.Installed, inSlot)); err != nil {
		return err
	}
	uki, missing := u.fetchUKI(ctx, source, ukiOf(s.Target.Installed)) // an error does not matter if it is armed
	if missing == nil {
		defer uki.Close()
		// After the download, so that the restart follows soon.
		if err := u.updateKeys(ctx, &source.Release); err != nil {
			return err
		}
	}
	if err := u.yieldRescue(false); err != nil {
		return err
	}
	return u.Boot.Use(ctx, func(esp boot.ESP) error {
		err := freeESP(esp, s)
		if err == nil {
			err = carryAddons(ctx, esp, s, source.Release.Addons)
		}
		if err == nil {
			err = u.prepareEncryption(ctx, esp, s.Target.Installed)
		}
		if err == nil {
			err = esp.Arm(ctx, ukiOf(s.Target.Installed), tries, func(context.Context) (io.ReadCloser, error) {
				return io.NopCloser(uki), missing
			})
		}
		if err == nil && demote {
			err = esp.Demote(ctx, ukiOf(*s.From))
		}
		if err != nil && ctx.Err() == nil {
			// An abandoned update must not boot later.
			err = errors.Join(err, esp.MarkBad(ukiOf(s.Target.Installed)), esp.Commit(ctx, ukiOf(*s.From)))
		}
		return err
	})
}

// fetchUKI returns the target's UKI, which needs no network to read. A download must not hold the EFI system
// partition, because requests wait for that, and the host's reports wait for them. It goes to memory, so that it works
// with a full state partition, and ends early if the update is aborted. After a rollback, the partition usually still
// has the UKI, marked bad.
func (u *Updater) fetchUKI(ctx context.Context, source *Source, target boot.UKI) (io.ReadCloser, error) {
	if uki, err := deltaDir(u.Deltas).openUKI(source); err == nil {
		return uki, nil
	}
	uki := bytes.NewBuffer(make([]byte, 0, target.Size+bytes.MinRead)) // it fits the partition
	if u.Boot.Use(ctx, func(esp boot.ESP) error { return esp.Copy(uki, target) }) == nil {
		return io.NopCloser(uki), nil
	}
	uki.Reset()
	u.Log.Info("fetching the UKI", "bytes", target.Size)
	u.downloading.Store(true)
	defer u.downloading.Store(false)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	content, err := source.Open(ctx, images.KindUKI)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	_, err = uki.ReadFrom(newPartReader(ctx, content, source.Release.UKI, func(int) {
		if u.Status().Phase != Armed {
			cancel()
		}
	}))
	if err != nil {
		return nil, fmt.Errorf("cannot download the UKI: %w", err)
	}
	return io.NopCloser(uki), nil
}

func candidate(i slot.Installed) boot.Candidate {
	return boot.Candidate{Base: i.File, Recipe: i.Name, Version: string(i.Version)}
}

func (u *Updater) commit(ctx context.Context, s State) error {
	return u.Boot.Use(ctx, func(esp boot.ESP) error {
		if err := esp.Commit(ctx, ukiOf(s.Target.Installed)); err != nil {
			return err
		}
		if err := esp.Collect(ukiOf(s.Target.Installed), ukiOf(*s.From)); err != nil {
			u.Log.Warn("cannot clean up the EFI system partition", "error", err)
		}
		return nil
	})
}

// markBad sorts the target after all other UKIs. It runs before the rollback reboot and again after it. The second run
// also restores the good name of the running version, in case it was demoted.
func (u *Updater) markBad(ctx context.Context, s State) error {
	if s.Phase == RollingBack && !s.onTrial() {
		if err := u.checkFallback(ctx, s); err != nil {
			return err
		}
		if err := u.yieldRescue(true); err != nil {
			return err
		}
	}
	return u.Boot.Use(ctx, func(esp boot.ESP) error {
		if err := esp.EndAddonTrial(ctx, ukiOf(s.Target.Installed)); err != nil { // its copy would still boot
			return err
		}
		if err := esp.MarkBad(ukiOf(s.Target.Installed)); err != nil || s.Phase != Returned {
			return err
		}
		return esp.Commit(ctx, ukiOf(*s.From))
	})
}

// checkFallback verifies the fallback release of a requested rollback, while the working release is still running.
func (u *Updater) checkFallback(ctx context.Context, s State) error {
	err := u.Boot.Use(ctx, func(esp boot.ESP) error {
		if err := esp.Intact(ukiOf(*s.From)); err != nil {
			return err
		}
		return u.prepareEncryption(ctx, esp, *s.From)
	})
	if err != nil || s.From.RootHash == s.Target.RootHash {
		return err
	}
	slots, err := u.Slots.Slots()
	if err != nil {
		return err
	}
	for _, h := range slots {
		if h.RootHash == s.From.RootHash {
			return u.Slots.Check(ctx, h.ID, h.RootHash)
		}
	}
	return fmt.Errorf("no slot holds %s %s: %w", s.From.Name, s.From.Version, ErrNoFallback)
}

func (u *Updater) gather(ctx context.Context, s State) (Event, error) {
	found, err := u.Host.Evidence(ctx, s.Left.Boot)
	if err != nil {
		if ctx.Err() != nil {
			return nil, err
		}
		found.Log = append(found.Log, "cannot collect all logs: "+err.Error())
	}
	return found, nil
}

func (u *Updater) records() slot.Records { return slot.Records{Dir: u.Journal} }

// machine collects the facts that Step needs to validate a request.
func (u *Updater) machine(ctx context.Context) (Machine, error) {
	facts, err := u.Host.Facts(ctx)
	if err != nil {
		return Machine{}, err
	}
	slots, err := u.Slots.Slots()
	if err != nil {
		return Machine{}, err
	}
	list, err := u.records().List()
	if err != nil {
		u.Log.Warn("cannot read the record of slots", "error", err)
	}
	m := Machine{Boot: facts.Boot, Option: facts.Started.Option, Architecture: facts.Architecture}
	state := u.Status()
	running := slices.IndexFunc(slots, func(h slot.Slot) bool { return h.RootHash == facts.RootHash })
	if running < 0 {
		return m, fmt.Errorf("no slot holds the running root %.12s…", facts.RootHash)
	}
	m.Spare = slots[1-running]
	err = u.Boot.Use(ctx, func(esp boot.ESP) error {
		m.Running, err = identify(esp, facts, list)
		if err != nil {
			return err
		}
		m.Running.Declaration = u.declare(m.Running.Declaration) // recorded when it becomes the fallback
		m.Running.Signers = cmp.Or(m.Running.Signers, u.Signers)
		m.Fallback = fallback(esp, state, m, list)
		m.ESPSpace, err = esp.Available(ukiOf(m.Running))
		return err
	})
	return m, err
}

// identify finds the record of the running release. If the record is lost, it adopts the UKI that the loader started.
func identify(esp boot.ESP, facts Facts, list []slot.Installed) (slot.Installed, error) {
	started := Started{RootHash: facts.RootHash, File: facts.Started.Entry.Base}
	if i := slices.IndexFunc(list, started.runs); i >= 0 {
		return list[i], nil
	}
	started.File = "" // the name may be a FAT alias
	if i := slices.IndexFunc(list, started.runs); i >= 0 && !slices.ContainsFunc(list[i+1:], started.runs) {
		return list[i], nil
	}
	started.File = facts.Started.Entry.Base
	uki, err := esp.Adopt(started.File)
	if err != nil {
		return slot.Installed{}, fmt.Errorf("cannot identify the running release: %w", err)
	}
	name, version := boot.SplitBase(uki.Base)
	return slot.Installed{Name: name, Version: images.Version(version), RootHash: facts.RootHash, File: uki.Base,
		UKI: images.Part{Digest: uki.Digest, Size: uki.Size}}, nil
}

// fallback returns the newest other release that this host can boot and that has not failed on it.
func fallback(esp boot.ESP, s State, m Machine, list []slot.Installed) *slot.Installed {
	list = slices.DeleteFunc(slices.Clone(list), func(i slot.Installed) bool {
		inSlot := i.RootHash == m.Running.RootHash || i.RootHash == m.Spare.RootHash
		_, found, err := esp.Find(ukiOf(i))
		return !inSlot || !found || err != nil || refused(s, i) || i.File == m.Running.File
	})
	if len(list) == 0 {
		return nil
	}
	newest := slices.MaxFunc(list,
		func(a, b slot.Installed) int { return cmp.Compare(a.Version.Compare(b.Version), 0) })
	return &newest
}
