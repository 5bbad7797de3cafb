package probe

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// history is what a look remembers, also over a restart of the daemon.
type history struct {
	Boot   string              `json:"boot"`             // id of the boot that the counters belong to
	Counts map[string]uint64   `json:"counts,omitempty"` // counters as they were read last
	Events map[string][]event  `json:"events,omitempty"`
	Said   map[string]said     `json:"said,omitempty"`
	Values map[string][]sample `json:"values,omitempty"`
	Names  map[string]string   `json:"names,omitempty"` // of what can go away

	now     time.Time // of the present look
	changed bool      // since it was kept
	kept    time.Time
	writing apart[error]
	late    bool // the last write took too long, and is under way
}

// event is something that happened N times at about one moment.
type event struct {
	Time time.Time `json:"time"`
	N    uint64    `json:"n"`
}

type sample struct {
	Time  time.Time `json:"time"`
	Value float64   `json:"value"`
}

const (
	keepPause = time.Minute      // between two writes of a history
	keepLimit = 2 * time.Second  // for one
	parts     = 20               // into which the time that events are counted in is divided
	jump      = 10 * time.Minute // of the clock: events from further ahead are as good as unknown
)

func stateFile(look string) string { return "probe-" + look + ".json" }

// recall returns what a look remembers. A file that cannot be read costs no more than the memory.
func (p *Probes) recall(look string) *history {
	h := &history{}
	b, err := p.State.Read(stateFile(look))
	if err == nil {
		err = json.Unmarshal(b, h)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.Log.Warn("what was measured before is lost", "of", look, "error", err)
		*h = history{}
	}
	boot, _ := os.ReadFile(filepath.Join(p.Root, "proc/sys/kernel/random/boot_id"))
	if id := strings.TrimSpace(string(boot)); h.Boot != id {
		h.Boot, h.Counts = id, nil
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

// due reports whether it is time to keep what changed.
func (h *history) due(now time.Time) bool {
	since := now.Sub(h.kept)
	return h.changed && (since >= keepPause || since < 0)
}

// keep writes what a look remembers. A disk that hangs does not hold the look up.
func (p *Probes) keep(look string, h *history) {
	if !h.changed {
		return
	}
	b, err := json.Marshal(h)
	if err != nil {
		p.Log.Warn("cannot keep what was measured", "of", look, "error", err)
		return
	}
	write := func() error { return p.State.Write(stateFile(look), b) }
	err, done := h.writing.do(context.Background(), "", keepLimit, write)
	if err != nil {
		p.Log.Warn("cannot keep what was measured", "of", look, "error", err)
	}
	h.changed = !done || h.late // else it was an older state that was written
	h.late, h.kept = !done, p.Now()
}

// grown returns by how much a counter has grown since it was read last. The first time in a boot it is 0: nobody
// knows when it grew. One that went back was set to 0 meanwhile.
func (h *history) grown(name string, value uint64) uint64 {
	before, known := h.Counts[name]
	if !known || before != value {
		h.Counts[name], h.changed = value, true
	}
	switch {
	case !known:
		return 0
	case value < before:
		return value
	}
	return value - before
}

// count notes that something happened n times more, and returns how often it did within the last time, and since when.
func (h *history) count(name string, n uint64, within time.Duration) (total uint64, since time.Time) {
	var recent []event
	for _, e := range h.Events[name] {
		if age := h.now.Sub(e.Time); age < within && age > -jump {
			recent = append(recent, e)
		}
	}
	if last := len(recent) - 1; n > 0 && last >= 0 && h.now.Sub(recent[last].Time) < within/parts {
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
