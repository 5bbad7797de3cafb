package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/linux"
	"roost/appliance/store"
)

// startsFile has one line, the id of the boot, for each consecutive start that failed while the store was opened.
const startsFile = "starts"

// patience is how many such starts within one boot mean that the data are damaged: the store's engine exits when it
// cannot read them. Starts that a power cut ended do not count.
const patience = 3

// openOrRepair opens the control plane. If the store is lost or damaged, and no other controller has a copy, it
// restores the newest backup on this controller: most sites have nobody nearby to do it.
func openOrRepair(ctx context.Context, config Config) (*Control, error) {
	replicated, err := config.store().Replicated()
	joins := config.place != nil && !linux.Exists(filepath.Join(config.Dir, "store.json"))
	if err != nil || joins || replicated { // other members have the data
		return Open(ctx, config)
	}
	if starts(config.Dir, config.boot) < patience {
		if err := countStart(config.Dir, config.boot); err != nil { // the store may open all the same
			config.Log.Warn("cannot count the starts of the store", "error", err)
		}
		var control *Control
		control, err = Open(ctx, config)
		if !errors.Is(err, store.ErrDamaged) {
			forgetStarts(config.Dir)
		}
		if !errors.Is(err, store.ErrLost) {
			return control, err
		}
	} else {
		err = fmt.Errorf("%w: the store's engine ended at %d starts in a row", store.ErrDamaged, patience)
	}
	restored, failure := config.backups(nil, nil).Repair(ctx, err.Error())
	forgetStarts(config.Dir) // without a backup, an operator may have repaired the data by the next start
	if failure != nil {
		return nil, fmt.Errorf("%w, and no backup can be restored: %w", err, failure)
	}
	config.Log.Warn("the site was restored from a backup", "time", restored.From, "cause", err)
	return Open(ctx, config)
}

func starts(dir, boot string) int {
	b, err := os.ReadFile(filepath.Join(dir, startsFile))
	if err != nil {
		return 0
	}
	return strings.Count(string(b), boot+"\n")
}

func countStart(dir, boot string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lines := strings.Repeat(boot+"\n", starts(dir, boot)+1)
	return os.WriteFile(filepath.Join(dir, startsFile), []byte(lines), 0o600)
}

func forgetStarts(dir string) { os.Remove(filepath.Join(dir, startsFile)) } // if it stays, one start counts too many

// Repaired returns the last restore if the controller did it by itself.
func (c *Control) Repaired(ctx context.Context) *api.Restoration {
	status, err := c.backups.Status(ctx)
	if err != nil || !backup.ByItself(status.Restored) {
		return nil
	}
	return status.Restored
}

// lost tells operators for a day which changes such a restore lost.
func lost(r *api.Restoration, now time.Time) error {
	if r == nil || now.Sub(r.Time).Abs() > 24*time.Hour {
		return nil
	}
	return fmt.Errorf(
		"the controller restored the site from its backup of %s, and later changes are lost: %s",
		r.From.Format(time.RFC3339), r.Reason,
	)
}
