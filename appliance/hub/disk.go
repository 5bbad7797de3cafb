package hub

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/hub/alarm"
)

// removedRetention is how long the backups of a removed site are kept.
const removedRetention = 30 * 24 * time.Hour

// checkSpace returns an error of kind Conflict unless the hub's directory can take size bytes and keep its reserve.
func (h *Hub) checkSpace(size int64) error {
	var s unix.Statfs_t
	if err := unix.Statfs(h.config.Dir, &s); err != nil {
		return fmt.Errorf("cannot read the free space of the hub: %w", err)
	}
	if free := int64(s.Bavail) * s.Bsize; free-h.config.Reserve < size {
		return api.Conflict.Errorf("the hub's disk is nearly full: %d MiB are free, and %d MiB are reserved; "+
			"enlarge it, or run roost fleet release remove or roost fleet package remove",
			free>>20, h.config.Reserve>>20)
	}
	return nil
}

// diskAlarms returns the alarm about the hub's disk, which begins while twice the reserve is still free.
func (h *Hub) diskAlarms(now time.Time) []alarm.Alarm {
	if !api.Conflict.In(h.checkSpace(h.config.Reserve)) {
		h.diskLow = time.Time{}
		return nil
	}
	if h.diskLow.IsZero() {
		h.diskLow = now
	}
	return hubAlarm("hub-disk-low", h.diskLow, fmt.Sprintf("less than %d MiB are free", h.config.Reserve>>19))
}

// retireBackups starts the retention of a removed site's backups.
func (h *Hub) retireBackups(s *site) {
	_ = os.Chtimes(h.backupDir(s.id), time.Time{}, h.config.Now()) // the site may have none
}

// trimBackups deletes the backups of removed sites after their retention. Those of a site that is only unknown stay,
// because it may return after a restore of the hub.
func (h *Hub) trimBackups(now time.Time) (err error) {
	for id := range h.removed {
		if info, missing := os.Stat(h.backupDir(id)); missing == nil && now.Sub(info.ModTime()) > removedRetention {
			err = errors.Join(err, os.RemoveAll(h.backupDir(id)))
		}
	}
	return err
}
