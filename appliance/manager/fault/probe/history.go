package probe

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"time"

	"roost/images/durable"
)

// history is the state of one probe. It survives a restart of the daemon.
type history struct {
	Boot     string              `json:"boot"`             // ID of the boot that Counts belongs to
	Counts   map[string]uint64   `json:"counts,omitempty"` // last values of counters
	Events   map[string][]event  `json:"events,omitempty"`
	Readings map[string]reading  `json:"said,omitempty"` // frozen: stored name
	Values   map[string][]sample `json:"values,omitempty"`
	Names    map[string]string   `json:"names,omitempty"` // strings, such as the names of disks that may disappear

	now     time.Time // time of the current run
	changed bool      // the history has changed since the last save
	saved   time.Time
	writing boundedCall[error]
	late    bool // the last write timed out and is still running
}

// event counts N occurrences at about the same time.
type event struct {
	Time time.Time `json:"time"`
	N    uint64    `json:"n"`
}

type sample struct {
	Time  time.Time `json:"time"`
	Value float64   `json:"value"`
}

const (
	saveInterval = time.Minute // minimum time between two saves
	saveTimeout  = 2 * time.Second
	buckets      = 20               // number of buckets in a counting window
	maxClockJump = 10 * time.Minute // events further in the future than this are discarded
)

func stateFile(name string) string { return "probe-" + name + ".json" }

// load returns the saved state of a probe. If the file is unreadable, the probe starts with empty state.
func (p *Probes) load(name string) *history {
	h := &history{}
	if _, err := durable.ReadJSON(p.State.Read, stateFile(name), h); err != nil {
		p.Log.Warn("cannot load probe state; starting empty", "probe", name, "error", err)
		*h = history{}
	}
	boot, _ := os.ReadFile(filepath.Join(p.Root, "proc/sys/kernel/random/boot_id"))
	if id := strings.TrimSpace(string(boot)); h.Boot != id {
		h.Boot = id
		h.Counts = nil
	}
	if h.Counts == nil {
		h.Counts = map[string]uint64{}
	}
	if h.Events == nil {
		h.Events = map[string][]event{}
	}
	if h.Names == nil {
		h.Names = map[string]string{}
	}
	if h.Values == nil {
		h.Values = map[string][]sample{}
	}
	return h
}

// due reports whether there are changes and it is time to save them.
func (h *history) due(now time.Time) bool {
	since := now.Sub(h.saved)
	return h.changed && (since >= saveInterval || since < 0)
}

// save writes the state of a probe. A hung disk delays it by at most saveTimeout.
func (p *Probes) save(name string, h *history) {
	if !h.changed {
		return
	}
	b, err := json.Marshal(h)
	if err != nil {
		p.Log.Warn("cannot save probe state", "probe", name, "error", err)
		return
	}
	write := func() error { return p.State.Write(stateFile(name), b) }
	err, done := h.writing.do(context.Background(), "", saveTimeout, write)
	if err != nil {
		p.Log.Warn("cannot save probe state", "probe", name, "error", err)
	}
	h.changed = !done || h.late // a late write saved an older state
	h.late = !done
	h.saved = p.Now()
}

// delta returns the increase of a counter since it was last read. The first read in a boot returns 0, because the time
// of the increase is unknown. A decrease is treated as a counter reset.
func (h *history) delta(name string, value uint64) uint64 {
	before, known := h.Counts[name]
	if !known || before != value {
		h.Counts[name] = value
		h.changed = true
	}
	switch {
	case !known:
		return 0
	case value < before:
		return value
	}
	return value - before
}

// count records n more occurrences, and returns the total within the window and the time of the oldest.
func (h *history) count(name string, n uint64, window time.Duration) (total uint64, since time.Time) {
	var recent []event
	for _, e := range h.Events[name] {
		if age := h.now.Sub(e.Time); age < window && age > -maxClockJump {
			recent = append(recent, e)
		}
	}
	if last := len(recent) - 1; n > 0 && last >= 0 && h.now.Sub(recent[last].Time) < window/buckets {
		recent[last].N += n
	} else if n > 0 {
		recent = append(recent, event{h.now, n})
	}
	h.changed = h.changed || n > 0
	if len(recent) == 0 {
		delete(h.Events, name)
		return 0, time.Time{}
	}
	h.Events[name] = recent
	for _, e := range recent {
		total += e.N
	}
	return total, recent[0].Time
}
