package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/linux"
	"roost/images/durable"
	"roost/updater/snapshot"
)

const (
	snapshotDir      = "/" + linux.StateDir + "/kept"
	stageDir         = "/" + linux.StateDir + "/staged"
	snapshotTimeFile = "run/roost/kept" // seconds that this boot spent on the snapshot
)

// State takes a snapshot of the components' state when a new release first boots, and restores it when the previous
// release runs again. It runs before any unit that has state. If the snapshot fails, the trial ends immediately with a
// reboot. Once the boot attempts are used up, the previous release starts with its state untouched.
func State(root string, log *slog.Logger) error {
	machine := linux.Machine{Root: root}
	started, err := machine.Boot()
	if err != nil {
		return err
	}
	journal, err := durable.Open(filepath.Join(root, linux.StateDir), 0o600)
	if err != nil {
		return err
	}
	store, err := openSnapshots(root, started, journal, log)
	if err != nil || store == nil {
		return err
	}
	id, err := machine.BootID()
	if err != nil {
		return err
	}
	loaded, varsErr := variables(root, started).Started()
	loaded.Trial = loaded.ReleaseTrial() // a committed release must not get its snapshot back
	outcome, err := store.Boot(snapshot.Start{
		ID: id, RootHash: started.RootHash, Trial: varsErr == nil && loaded.Trial,
	})
	if err == nil {
		return writeSnapshotTime(root, outcome.Took)
	}
	if !outcome.Exposed {
		return err
	}
	if varsErr == nil && loaded.Trial {
		log.Error("cannot start the trial of this release; rolling back", "error", err)
		return errors.Join(err, machine.RebootEarly())
	}
	// There is nothing to roll back to. The host keeps running and changes its state, so the snapshot is abandoned.
	return errors.Join(err, varsErr, store.Forget())
}

// openSnapshots opens a machine's snapshot store. It returns nil if there is no slot to roll back to.
func openSnapshots(root string, started *linux.Boot, journal *durable.Dir, log *slog.Logger) (*snapshot.Store, error) {
	if started.Origin != "disk" && !started.Contained() {
		return nil, nil
	}
	image, err := linux.ImageComponents(root)
	if err != nil {
		return nil, err
	}
	store := &snapshot.Store{
		Journal: journal, Tree: snapshot.Disk{Root: root}, Area: snapshotDir, Now: time.Now, Log: log,
		Versioned: controlplane.Databases(),
	}
	for _, c := range image {
		store.Declared = append(store.Declared, c.State...)
	}
	return store, nil
}

// writeSnapshotTime and readSnapshotTime pass the duration of the snapshot to the update engine.
func writeSnapshotTime(root string, took time.Duration) error {
	if took == 0 {
		return nil
	}
	if err := os.WriteFile(
		filepath.Join(root, snapshotTimeFile), fmt.Appendln(nil, int(took.Seconds()+0.5)), 0o600,
	); err != nil {
		return fmt.Errorf("cannot record the duration of the snapshot: %w", err)
	}
	return nil
}

func readSnapshotTime(root string) time.Duration {
	b, err := os.ReadFile(filepath.Join(root, snapshotTimeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	n, parseErr := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || parseErr != nil || n < 0 {
		return 0 // the health gates get slightly less time
	}
	return time.Duration(n) * time.Second
}
