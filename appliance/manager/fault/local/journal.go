package local

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"roost/appliance/linux"
)

const (
	maxJournal   = 4 << 20 // bytes; a larger journal is compacted
	journalRetry = 10 * time.Second

	serialGap = 1_000_000 // far more than the messages that can be sent before they are saved to disk
)

// journal is a file on tmpfs to which every change is appended before the notice is answered. After a crash, the
// daemon recovers from it everything that it had accepted.
type journal struct {
	path string
	log  *slog.Logger

	file *os.File // nil while it cannot be written; the copy on disk is then authoritative
	size int
	next time.Time // time of the next attempt to write it
}

// add appends a change. The caller holds b.mu.
func (j *journal) add(b *state, c *change) {
	if j.file == nil && time.Now().Before(j.next) {
		return
	}
	var err error
	if j.file == nil || j.size > maxJournal {
		err = j.compact(b)
	} else {
		var line []byte
		line, err = json.Marshal(c)
		if err == nil {
			line = append(line, '\n')
			j.size += len(line)
			_, err = j.file.Write(line)
		}
	}
	if err != nil {
		j.log.Warn("cannot write the notice journal; saving to disk only", "error", err)
		j.close()
		os.Remove(j.path) // an incomplete journal would be mistaken for a complete one
		j.next = time.Now().Add(journalRetry)
	}
}

// compact replaces the file with the minimal changes that rebuild the state.
func (j *journal) compact(b *state) error {
	changes, _ := b.changes()
	text, err := encodeChanges(changes)
	if err != nil {
		return err
	}
	if err := linux.Replace(j.path, text, 0o600); err != nil {
		return err
	}
	j.close()
	j.file, err = os.OpenFile(j.path, os.O_WRONLY|os.O_APPEND, 0)
	j.size = len(text)
	return err
}

func (j *journal) close() {
	if j.file != nil {
		j.file.Close() // on tmpfs, so no write can be pending
		j.file = nil
	}
}

// encodeChanges encodes changes in the journal's format, one JSON object per line.
func encodeChanges(changes []change) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	for _, c := range changes {
		if err := encoder.Encode(&c); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), nil
}

// replay applies the changes of a journal. It skips incomplete lines, whose notices were never answered.
func (b *state) replay(text []byte, now time.Time) (damaged int) {
	lines := bufio.NewScanner(bytes.NewReader(text))
	lines.Buffer(nil, len(text)+1)
	for lines.Scan() {
		c := &change{}
		if err := json.Unmarshal(lines.Bytes(), c); err != nil {
			damaged++
			continue
		}
		if a := c.Alarm; a != nil && !a.Until.IsZero() { // the clock may have been set since
			a.Until = now.Add(min(a.Until.Sub(now), a.Lasts))
		}
		b.apply(c)
	}
	return damaged
}

// open recovers the state of the previous daemon: from the journal on tmpfs or, after a reboot, from disk.
func open(path string, disk Files, log *slog.Logger) *state {
	b := newState()
	fromDisk := false
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		fromDisk = true
		text, err = disk.Read(savedFile)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read saved notices", "error", err)
	}
	if damaged := b.replay(text, time.Now()); damaged > 0 {
		log.Warn("skipping damaged saved notices", "lines", damaged)
	}
	if fromDisk { // the site may have received messages that were not saved
		b.serial += serialGap
	}
	b.journal = &journal{path: path, log: log}
	b.journal.add(b, &change{})
	return b
}
