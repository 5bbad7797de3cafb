package usage

import (
	"bufio"
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
)

// period is the shape of a ring of rows.
type period struct {
	seconds int64 // length of one step
	steps   int32
}

// Indexes into periods.
const (
	hour = iota
	day
	month
	year
)

// periods returns the shapes of the rings. The stored history depends on them.
func periods() [4]period {
	return [...]period{hour: {60, 60}, day: {600, 144}, month: {4 * 3600, 180}, year: {24 * 3600, 365}}
}

// view is the newest steps of a ring.
type view struct {
	ring  int
	steps int32
}

// views returns the rows that each of [api.Periods] shows. A week is a part of the ring of a month.
func views() map[string]view {
	all := func(ring int) view { return view{ring, periods()[ring].steps} }
	return map[string]view{
		"hour": all(hour), "day": all(day), "week": {month, 42}, "month": all(month), "year": all(year),
	}
}

// stepAt returns the step that contains a time, but at least 1.
func (p period) stepAt(t time.Time) int32 { return max(1, int32(t.Unix()/p.seconds)) }

func (p period) start(step int32) time.Time { return time.Unix(int64(step)*p.seconds, 0).UTC() }

// blockRows is the number of rows that fill an allocation of 2 KiB.
const blockRows = 21

// ring has the rows of one period, in blocks that are allocated at their first use.
type ring []*[blockRows]row

// rows yields the rows of the allocated blocks.
func (r ring) rows(yield func(*row) bool) {
	for _, block := range r {
		for i := 0; block != nil && i < blockRows; i++ {
			if !yield(&block[i]) {
				return
			}
		}
	}
}

// find returns the row of a step, or nil. It allocates no block.
func (r ring) find(p period, step int32) *row {
	position := step % p.steps
	if block := r[position/blockRows]; block != nil && block[position%blockRows].step == step {
		return &block[position%blockRows]
	}
	return nil
}

// rings has the rows of one subject by period. A step's position is its remainder, so no clock moves any row.
type rings [4]ring

// history is the rows of all subjects.
type history struct {
	mu       sync.Mutex // guards the fields below
	subjects map[string]*rings
	revision uint64 // increases with each change
}

// at returns the position of a step. The caller holds the lock.
func (h *history) at(subject string, period int, step int32) *row {
	r := h.subjects[subject]
	if r == nil {
		r = new(rings)
		for i, p := range periods() {
			r[i] = make(ring, (p.steps+blockRows-1)/blockRows)
		}
		h.subjects[strings.Clone(subject)] = r
	}
	position := step % periods()[period].steps
	block := &r[period][position/blockRows]
	if *block == nil {
		*block = new([blockRows]row)
	}
	return &(*block)[position%blockRows]
}

// add adds a sample, unless it is nil, and marks to the current step of each period.
func (h *history) add(subject string, now time.Time, sample *values, m marks) {
	if sample == nil && m == (marks{}) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.revision++
	for i, p := range periods() {
		r := h.at(subject, i, p.stepAt(now))
		if r.step != p.stepAt(now) {
			*r = row{step: p.stepAt(now)}
		}
		if sample != nil {
			r.add(sample)
		}
		if r.mark(m) || sample != nil {
			r.revision = h.revision
		}
	}
}

// restore applies a line of the file, in which the last line of a position is the current one. It does not use the
// clock, which can be wrong after a power cut.
func (h *history) restore(in *record) { h.merge(in, periods()[in.period].start(in.step)) }

// merge merges a replicated record. Of two steps for one position it keeps the one that is nearer to now, so that
// rows from a clock that was far ahead do not displace the present.
func (h *history) merge(in *record, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.at(in.subject, in.period, in.step)
	current := periods()[in.period].stepAt(now)
	distance := func(step int32) int32 { return max(step-current, current-step) }
	if r.step == 0 || distance(in.step) < distance(r.step) {
		*r = row{step: in.step}
	}
	if r.step == in.step && r.merge(&in.row) {
		h.revision++
		r.revision = h.revision
	}
}

// retain drops the subjects that keep rejects.
func (h *history) retain(keep func(subject string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.subjects, func(subject string, _ *rings) bool { return !keep(subject) })
}

// state returns the subjects and the current revision.
func (h *history) state() (subjects []string, revision uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.subjects)), h.revision
}

// write writes the lines of the rows that changed after a revision. It does not hold the lock while it writes.
func (h *history) write(w io.Writer, after uint64) error {
	out := bufio.NewWriterSize(w, 64<<10)
	subjects, _ := h.state()
	for _, subject := range subjects {
		if _, err := out.Write(h.appendLines(out.AvailableBuffer(), subject, after)); err != nil {
			return err
		}
	}
	return out.Flush()
}

func (h *history) appendLines(b []byte, subject string, after uint64) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.subjects[subject] == nil {
		return b
	}
	for period, ring := range h.subjects[subject] {
		for r := range ring.rows {
			if r.revision > after {
				b = (&record{subject, period, *r}).appendLine(b)
			}
		}
	}
	return b
}

// read merges replicated lines until they end, and counts the damaged ones.
func (h *history) read(in *bufio.Reader, now time.Time) (damaged int, err error) {
	return readLines(in, func(r *record) { h.merge(r, now) })
}

// readLines calls each with the record of every intact line, and counts the damaged ones.
func readLines(in *bufio.Reader, each func(*record)) (damaged int, err error) {
	for {
		line, err := in.ReadSlice('\n') // a line that exceeds the buffer counts as several damaged ones
		line = bytes.TrimSuffix(line, []byte("\n"))
		if r, ok := parseLine(line); ok {
			each(&r)
		} else if len(line) > 0 {
			damaged++
		}
		if err == io.EOF {
			return damaged, nil
		} else if err != nil && err != bufio.ErrBufferFull {
			return damaged, err
		}
	}
}

// graphs returns the period that ends with the current step.
func (h *history) graphs(subject string, gauges []api.Gauge, period string, now time.Time) *api.Graphs {
	v := views()[period]
	p := periods()[v.ring]
	first := p.stepAt(now) - v.steps + 1
	out := &api.Graphs{
		Period: period, From: p.start(first), To: p.start(first + v.steps), Step: int(p.seconds),
		Gauges: gauges, Points: []api.GraphPoint{}, Marks: []api.GraphMark{},
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for step := max(first, 1); h.subjects[subject] != nil && step < first+v.steps; step++ {
		r := h.subjects[subject][v.ring].find(p, step)
		from := p.start(step)
		to := p.start(step + 1)
		if r == nil {
			continue
		}
		if mean := r.mean.usage(gauges); r.samples > 0 && mean != nil {
			out.Points = append(out.Points, api.GraphPoint{Time: from, Mean: mean, Peak: r.peak.usage(gauges)})
		}
		m := r.marks()
		if m.severity != "" {
			extend(out, api.GraphMark{Kind: "alarm", Name: m.alarm, Severity: m.severity, From: from, To: to})
		}
		if m.version != "" {
			extend(out, api.GraphMark{Kind: "update", Name: m.version, From: from, To: to})
		}
	}
	return out
}

// extend adds the mark of one step, or extends the same mark of the step before.
func extend(g *api.Graphs, m api.GraphMark) {
	for i, other := range slices.Backward(g.Marks) {
		if other.Kind != m.Kind {
			continue
		}
		if other.Name == m.Name && other.Severity == m.Severity && other.To.Equal(m.From) {
			g.Marks[i].To = m.To
			return
		}
		break
	}
	g.Marks = append(g.Marks, m)
}
