package archive

import (
	"sync"
	"time"
)

// Progress reports the progress of a Fetch or Snapshot. The totals grow as a snapshot discovers the files that it
// needs.
type Progress struct {
	Files, FilesTotal int
	Bytes, BytesTotal int64
	Name              string // a file that is being fetched; "" at the end
}

// meter adds up the progress of all transfers of one session.
type meter struct {
	report func(Progress)

	mu   sync.Mutex
	now  Progress
	last time.Time
}

const reportEvery = 100 * time.Millisecond

func (m *meter) expect(files int, bytes int64) {
	m.change(func(p *Progress) { p.FilesTotal += files; p.BytesTotal += bytes }, false)
}

// add counts bytes of the file name. The count is negative when a transfer restarts.
func (m *meter) add(name string, bytes int64) {
	m.change(func(p *Progress) { p.Bytes += bytes; p.Name = name }, false)
}

func (m *meter) done() { m.change(func(p *Progress) { p.Files++ }, false) }

// finish sends the final report, regardless of the rate limit.
func (m *meter) finish() { m.change(func(p *Progress) { p.Name = "" }, true) }

func (m *meter) change(apply func(*Progress), always bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	apply(&m.now)
	if m.report == nil {
		return
	}
	if at := time.Now(); always || at.Sub(m.last) >= reportEvery {
		m.last = at
		m.report(m.now)
	}
}
