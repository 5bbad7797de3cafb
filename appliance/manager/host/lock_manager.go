package host

import (
	"fmt"
	"strings"

	"roost/appliance/api"
)

// updateLock updates the progress of a lock. Once locked, a host stays locked until an operator unlocks it,
// or the move of disks that has locked it ends.
func updateLock(h *api.Host, r *api.Report) {
	if h.Lock == nil {
		return
	}
	if armed := h.Lock.Reset && r.ResetArmed; armed != h.Lock.ResetArmed {
		h.Lock = new(*h.Lock)
		h.Lock.ResetArmed = armed
	}
	if r.Locked == h.Lock.ID {
		lock := *h.Lock
		lock.Left = r.Left
		if cloud := h.Cloud(); lock.MoveDisks && cloud.Hypervisor && cloud.LocalDisks.Count == 0 {
			lock.MoveDisks = false
			if lock.Temporary {
				h.Lock = nil
				h.Administrative = api.Unlocked
				return
			}
		}
		h.Lock = &lock
		if len(lock.Left) == 0 {
			h.Administrative = api.Locked
		}
	}
	if h.Reason == "" {
		h.SetReason(api.CodeLocked, lockReason(h))
	} else {
		h.Reason += "; " + lockReason(h)
	}
}

// operatorName returns the display name of an actor.
func operatorName(actor string) string { return strings.TrimPrefix(actor, "operator/") }

// lockReason describes the state of a host's lock.
func lockReason(h *api.Host) string {
	text := "locked by " + operatorName(h.Lock.By)
	left := strings.Join(h.Lock.Left, "; ")
	switch {
	case h.Administrative == api.Locked && left != "":
		text += "; still terminating: " + left
	case h.Administrative == api.Locked:
	case left != "":
		text = fmt.Sprintf("locking, %d workloads remain: %s", len(h.Lock.Left), left)
	default:
		text = "locking"
	}
	if h.Lock.MoveDisks {
		text = "moving the disks of VMs to Ceph, " + text
	}
	if h.Lock.Reset {
		text = "about to be erased, " + text
	}
	if h.Lock.Forget {
		text = "leaving the site, " + text
	}
	return text
}
