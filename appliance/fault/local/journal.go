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
)

const (
	longestJournal = 4 << 20 // bytes; then it is written anew
	retryJournal   = 10 * time.Second

	leap = 1_000_000 // far more than the messages that are sent before the disk has them
)

// journal is a file in memory that every change is appended to before a notice is answered. With it a daemon that was
// killed knows all that its predecessor had accepted.
type journal struct {
	path string
	log  *slog.Logger

	file *os.File // nil: it cannot be written for now; then the disk has what there is
	size int
	next time.Time // when it is tried again
}

// add appends a change of a book, whose lock is held.
func (j *journal) add(b *book, c *change) {
	if j.file == nil && time.Now().Before(j.next) {
		return
	}
	var err error
	if j.file == nil || j.size > longestJournal {
		err = j.renew(b)
	} else {
		var line []byte
		if line, err = json.Marshal(c); err == nil {
			line = append(line, '\n')
			j.size += len(line)
			_, err = j.file.Write(line)
		}
	}
	if err != nil {
		j.log.Warn("what programs report is kept on the disk only", "error", err)
		j.close()
		os.Remove(j.path) // a part of the truth would be taken for all of it
		j.next = time.Now().Add(retryJournal)
	}
}

// renew replaces the file by one that has just what makes the book.
func (j *journal) renew(b *book) error {
	changes, _ := b.changes()
	text, err := lines(changes)
	if err != nil {
		return err
	}
	fresh := j.path + ".new"
	if err := os.WriteFile(fresh, text, 0o600); err != nil {
		return err
	}
	if err := os.Rename(fresh, j.path); err != nil {
		return err
	}
	j.close()
	j.file, err = os.OpenFile(j.path, os.O_WRONLY|os.O_APPEND, 0)
	j.size = len(text)
	return err
}

func (j *journal) close() {
	if j.file != nil {
		j.file.Close() // it is in memory: nothing can be left to write
		j.file = nil
	}
}

// lines returns changes as they are in a journal.
func lines(changes []change) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	for _, c := range changes {
		if err := encoder.Encode(&c); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), nil
}

// read repeats the changes of a journal. A line that is not whole is passed over: its notice was not answered.
func (b *book) read(text []byte, now time.Time) (damaged int) {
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

// open returns the book of the daemon before: from its journal in memory, or after a restart of the machine from the
// disk.
func open(path string, disk Files, log *slog.Logger) *book {
	b, fromDisk := newBook(), false
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		fromDisk = true
		text, err = disk.Read(savedFile)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read what programs reported before", "error", err)
	}
	if damaged := b.read(text, time.Now()); damaged > 0 {
		log.Warn("some of what programs reported before is damaged", "lines", damaged)
	}
	if fromDisk { // the site may have messages that came after it
		b.serial += leap
	}
	b.journal = &journal{path: path, log: log}
	b.journal.add(b, &change{})
	return b
}
