package updater

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/images"
	"roost/images/durable"
	"roost/updater/boot"
)

// addonsFile holds the AddonFailure, and exists once the host has used add-ons. All other state of add-ons is on the
// EFI system partition.
const addonsFile = "addons.json"

// addonTimeout is the uptime at which a trial of add-ons fails. It lets the controllers boot first after a power cut.
const addonTimeout = 10 * time.Minute

// Addons connects an [Updater] to the kernel add-ons of its host.
type Addons struct {
	Available images.Addons            // add-ons of the running release
	Selected  func() ([]string, error) // names in the host's configuration
	// Command line of the running kernel; empty in a container, where it is not checked.
	CommandLine string
}

// AddonFailure is a selection of add-ons that failed its trial. It is not tried again until the selection changes.
type AddonFailure struct {
	Names  []string `json:"names"`
	Reason string   `json:"reason"`
	Boot   string   `json:"boot,omitempty"` // ID of the boot that rejected them while running with them
}

// AddonStatus is the state of a host's kernel add-ons.
type AddonStatus struct {
	Pending  bool          // the next boot tries the selection
	Trial    bool          // this boot tries a selection, and has not reached the site yet
	Reboot   bool          // this boot failed its trial, so the caller must reboot
	Failure  *AddonFailure // nil unless the selection has failed
	Unloaded []string      // committed add-ons that are not on the kernel's command line
}

// ReconcileAddons decides a trial of add-ons, and prepares one if the selection differs from the committed add-ons.
// unreachable is nil if the host has reached its site, where an operator can then undo the selection. It is idempotent,
// and may run concurrently with an update.
func (u *Updater) ReconcileAddons(ctx context.Context, unreachable error) (status AddonStatus, err error) {
	facts, err := u.Host.Facts(ctx)
	if err != nil || !u.usesAddons(facts) {
		return status, err
	}
	list, _ := u.records().List() // without records, identify adopts the UKI
	err = u.Boot.Use(ctx, func(esp boot.ESP) error {
		running, err := identify(esp, facts, list)
		if err != nil {
			return err
		}
		r := addonRound{Updater: u, esp: esp, uki: ukiOf(running), facts: facts}
		status.Trial, err = r.decide(ctx, unreachable)
		status.Failure = u.addonFailure()
		status.Reboot = r.rejected || status.Failure != nil && status.Failure.Boot == facts.Boot
		// An update sets its phase before it uses the partition, and then removes a trial that was armed earlier.
		if err != nil || status.Trial || status.Reboot || u.Status().Phase.Busy() {
			return err
		}
		status, err = r.prepare(ctx)
		return err
	})
	if err != nil && facts.Started.Addons && facts.Started.Trial && unreachable != nil && facts.Uptime >= addonTimeout {
		status.Reboot = true // without access to the partition, reboots use up the tries
	}
	return status, err
}

// usesAddons reports whether the host has ever selected add-ons, and records the first time.
func (u *Updater) usesAddons(facts Facts) bool {
	if found, err := durable.ReadJSON(u.Journal.Read, addonsFile, new(AddonFailure)); found || err != nil {
		return true
	}
	if selected, _ := u.Addons.Selected(); len(selected) == 0 && !facts.Started.Addons {
		return false
	}
	if err := u.saveAddonFailure(nil); err != nil { // a trial must still be decided
		u.Log.Warn("cannot record the use of kernel add-ons", "error", err)
	}
	return true
}

// addonRound is one call of ReconcileAddons.
type addonRound struct {
	*Updater
	esp   boot.ESP
	uki   boot.UKI // UKI of the running release
	facts Facts

	rejected bool // this boot failed its trial
}

// decide commits or discards the add-ons that the loader has tried. It returns true if that has to wait.
func (r *addonRound) decide(ctx context.Context, unreachable error) (wait bool, err error) {
	name, ok, err := r.esp.Find(r.uki.AddonTrial())
	if err != nil || !ok || name.Counted && name.Done == 0 {
		return false, err
	}
	files, err := r.esp.Addons(r.uki.AddonTrial())
	if err != nil {
		return false, err
	}
	failure := &AddonFailure{Names: files.Names(), Boot: r.facts.Boot}
	switch unloaded := r.unloaded(files); {
	case !name.Counted: // the commit was interrupted
		return false, r.esp.CommitAddons(ctx, r.uki)
	case !r.facts.Started.Addons:
		failure.Reason = fmt.Sprintf("the host did not come up in %d boot attempts", name.Done)
		failure.Boot = ""
	case len(unloaded) > 0:
		failure.Reason = "the firmware did not load " + strings.Join(unloaded, ", ")
	case unreachable == nil:
		r.Log.Info("committing kernel add-ons", "names", files.Names())
		return false, r.esp.CommitAddons(ctx, r.uki)
	case r.facts.Uptime < addonTimeout:
		return true, nil
	default:
		failure.Reason = "the host did not reach its site: " + unreachable.Error()
	}
	r.Log.Warn("kernel add-ons failed their trial", "names", failure.Names, "reason", failure.Reason)
	r.rejected = r.facts.Started.Addons // if the record cannot be written, reboots use up the tries
	if err := r.saveAddonFailure(failure); err != nil {
		return false, err
	}
	return false, r.esp.EndAddonTrial(ctx, r.uki)
}

// prepare arms a trial of the selection, or removes one that is no longer needed.
func (r addonRound) prepare(ctx context.Context) (status AddonStatus, err error) {
	selected, err := r.Addons.Selected()
	if err != nil {
		return status, err
	}
	have, err := r.esp.Addons(r.uki)
	if err != nil {
		return status, err
	}
	want := boot.FilesOf(r.Addons.Available.Select(selected))
	status = AddonStatus{Failure: r.addonFailure(), Unloaded: r.unloaded(have)}
	if status.Failure != nil && (have.Equal(want) || !slices.Equal(status.Failure.Names, want.Names())) {
		if err := r.saveAddonFailure(nil); err != nil {
			return status, err
		}
		status.Failure = nil
	}
	if have.Equal(want) || status.Failure != nil {
		return status, r.esp.EndAddonTrial(ctx, r.uki)
	}
	if r.Encryption != nil {
		if err := r.Encryption.Prepare(ctx, r.Signers, argumentsOf(want)); err != nil {
			return status, err
		}
	}
	err = r.esp.ArmAddons(ctx, r.uki, want)
	status.Pending = err == nil
	return status, err
}

// unloaded returns the add-ons whose arguments the kernel did not get. The stub skips a file that the firmware rejects.
func (r addonRound) unloaded(files boot.AddonFiles) (names []string) {
	line := strings.Fields(r.Addons.CommandLine)
	for _, a := range r.Addons.Available.Select(files.Names()) {
		if len(line) > 0 && slices.ContainsFunc(a.Arguments, func(s string) bool { return !slices.Contains(line, s) }) {
			names = append(names, a.Name)
		}
	}
	return names
}

// carryAddons gives the target of an update its own files of the committed add-ons. A pending selection gets its trial
// after the update, so that a release is never refused because of an untried add-on.
func carryAddons(ctx context.Context, esp boot.ESP, s State, available images.Addons) error {
	if err := esp.EndAddonTrial(ctx, ukiOf(*s.From)); err != nil {
		return err
	}
	committed, err := esp.Addons(ukiOf(*s.From))
	if err != nil {
		return err
	}
	return esp.SetAddons(ctx, ukiOf(s.Target.Installed), boot.FilesOf(available.Select(committed.Names())))
}

func (u *Updater) addonFailure() (failure *AddonFailure) {
	if _, err := durable.ReadJSON(u.Journal.Read, addonsFile, &failure); err != nil {
		return nil // a damaged record costs one more trial
	}
	return failure
}

func (u *Updater) saveAddonFailure(failure *AddonFailure) error {
	data, err := json.Marshal(failure)
	if err == nil {
		err = u.Journal.Write(addonsFile, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", addonsFile, err)
	}
	return nil
}
