package member

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/store"
)

// startsFile has one line with the boot ID for each consecutive start that failed while opening the store.
const startsFile = "starts"

// MaxFailedStarts is the number of failed starts within one boot after which the data counts as corrupt: etcd exits
// the process when it cannot read its data. Starts that a power cut interrupted belong to other boots and do not count.
const MaxFailedStarts = 3

// Repair restores the newest backup automatically if the store is lost or corrupt and no other member has a copy. Most
// sites have no operator nearby to do that.
type Repair struct {
	Store   store.Config
	BootID  string
	Restore func(ctx context.Context, reason string) (*api.Restoration, error)
}

// Open calls open, which opens the store. If a repair is needed, it restores the backup and calls open again.
func (r Repair) Open(ctx context.Context, open func(context.Context) error) error {
	dir := r.Store.Dir
	replicated, err := r.Store.Replicated()
	joining := r.Store.Peer != nil && !linux.Exists(filepath.Join(dir, "store.json"))
	if err != nil || joining || replicated { // other members have the data
		return open(ctx)
	}
	if failedStarts(dir, r.BootID) < MaxFailedStarts {
		if err := countStart(dir, r.BootID); err != nil { // the store may still open
			r.Store.Log.Warn("cannot count the starts of the store", "error", err)
		}
		err = open(ctx)
		if !errors.Is(err, store.ErrDamaged) {
			ResetFailedStarts(dir)
		}
		if !errors.Is(err, store.ErrLost) {
			return err
		}
	} else {
		err = fmt.Errorf("%w: the store (etcd) exited at %d starts in a row", store.ErrDamaged, MaxFailedStarts)
	}
	restored, failure := r.Restore(ctx, err.Error())
	ResetFailedStarts(dir) // if there is no backup, an operator may repair the data before the next start
	if failure != nil {
		return fmt.Errorf("%w, and no backup can be restored: %w", err, failure)
	}
	r.Store.Log.Warn("the site was restored from a backup", "time", restored.From, "cause", err)
	return open(ctx)
}

func failedStarts(dir, bootID string) int {
	b, err := os.ReadFile(filepath.Join(dir, startsFile))
	if err != nil {
		return 0
	}
	return strings.Count(string(b), bootID+"\n")
}

func countStart(dir, bootID string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lines := strings.Repeat(bootID+"\n", failedStarts(dir, bootID)+1)
	return os.WriteFile(filepath.Join(dir, startsFile), []byte(lines), 0o600)
}

// ResetFailedStarts resets the count of failed starts. If that fails, the count is one too high.
func ResetFailedStarts(dir string) { os.Remove(filepath.Join(dir, startsFile)) }
