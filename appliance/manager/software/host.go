package software

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"roost/appliance/linux"
	"roost/images/durable"
	"roost/updater"
	"roost/updater/boot"
)

// Host implements the update engine's view of the machine.
type Host struct {
	Machine  linux.Machine
	RootHash string
	Vars     boot.Variables
	State    Files
	Kept     time.Duration               // time that this boot spent on the snapshot of component state
	Ready    func(context.Context) error // blocks until the update engine may restart the host; may be nil
	// HeldUntil returns the last uptime at which workloads were kept from running, given the current one. May be nil.
	HeldUntil func(uptime time.Duration) time.Duration

	stopping atomic.Bool
}

// crashFile stores the markers that distinguish the evidence of a failed boot from older records.
const crashFile = "crash.json"

type crashMarkers struct {
	Known []string `json:"known"`          // crash records that existed when the update started
	From  string   `json:"from,omitempty"` // ID of the last boot that ended with a planned restart
}

func (h *Host) loadMarkers() (n crashMarkers) {
	if _, err := durable.ReadJSON(h.State.Read, crashFile, &n); err != nil {
		return crashMarkers{} // old records then count as new, which is better than no evidence
	}
	return n
}

func (h *Host) saveMarkers(n crashMarkers) error {
	b, err := json.Marshal(n)
	if err == nil {
		err = h.State.Write(crashFile, b)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", crashFile, err)
	}
	return nil
}

// Begin records which crash records exist before an update.
func (h *Host) Begin() error {
	records, err := h.Machine.Pstore()
	if err != nil {
		return err
	}
	return h.saveMarkers(crashMarkers{Known: slices.Sorted(maps.Keys(records))})
}

// Facts returns the update engine's view of the current boot.
func (h *Host) Facts(context.Context) (updater.Facts, error) {
	id, err := h.Machine.BootID()
	if err != nil {
		return updater.Facts{}, err
	}
	uptime, err := h.Machine.Uptime()
	if err != nil {
		return updater.Facts{}, err
	}
	started, err := h.Vars.Started()
	if err != nil {
		return updater.Facts{}, err
	}
	excused := h.Kept // neither the snapshot nor a power outage counts against the gates' time limit
	if h.HeldUntil != nil {
		excused = max(excused, h.HeldUntil(uptime))
	}
	uptime -= excused
	return updater.Facts{
		Boot: id, Uptime: uptime, Architecture: runtime.GOARCH, RootHash: h.RootHash, Started: started,
	}, nil
}

// Evidence collects the evidence of a failed boot within a time limit. A boot that ended early may have left little,
// and the machine must continue in any case.
func (h *Host) Evidence(ctx context.Context, bootID string) (found updater.BootLogs, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	markers := h.loadMarkers()
	log, id, err := h.Machine.Journal(ctx, bootID, 60)
	switch {
	case err != nil:
		found.Log = []string{"no journal: " + err.Error()}
	case bootID != "" || id != markers.From: // otherwise the failed boot left no journal, and this is an earlier one
		found.Log = log
	}
	records, err := h.Machine.Pstore()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		if !slices.Contains(markers.Known, name) {
			found.Pstore = append(found.Pstore, records[name])
		}
	}
	return found, err
}

// Reboot restarts the machine as soon as running work allows it.
func (h *Host) Reboot(ctx context.Context) error {
	if h.Ready != nil {
		if err := h.Ready(ctx); err != nil {
			return err
		}
	}
	return h.Restart(ctx)
}

// Restart restarts the machine at once, and records that this boot ended as planned.
func (h *Host) Restart(ctx context.Context) error {
	return h.stop(ctx, h.Machine.Reboot)
}

// PowerOff switches the machine off, and records that this boot ended as planned.
func (h *Host) PowerOff(ctx context.Context) error {
	return h.stop(ctx, h.Machine.PowerOff)
}

func (h *Host) stop(ctx context.Context, how func(context.Context) error) error {
	marked := h.markPlanned()
	h.stopping.Store(true)
	err := how(ctx)
	h.stopping.Store(err == nil || ctx.Err() != nil)
	return errors.Join(marked, err)
}

// Stopping reports whether a restart or a power-off has begun, and has not failed.
func (h *Host) Stopping() bool { return h.stopping.Load() }

func (h *Host) markPlanned() error {
	markers := h.loadMarkers()
	if id, err := h.Machine.BootID(); err == nil {
		markers.From = id
	}
	return h.saveMarkers(markers)
}
