package shell

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
)

// Namespace is the journal namespace of the recordings. Only admins may read it.
const Namespace = "roost-shell"

const (
	// maxRecording limits one recording, so that an endless output does not displace the earlier ones.
	maxRecording = 16 << 20
	entryCost    = 512  // bytes that the journal needs for an entry, besides its text
	maxPending   = 4096 // bytes that are recorded without waiting for the end of their line
)

var errRecordingFull = errors.New("its recording has reached the limit of 16 MiB")

// recorder writes a journal entry for each piece of complete lines.
type recorder struct {
	journal io.Writer // each write is one entry

	mu      sync.Mutex // guards the fields below
	size    int
	pending [2][]byte // incomplete last line, by direction
}

// direction is the side that has written some data.
type direction int

const (
	fromAdmin direction = iota
	fromShell
)

// decoration matches the control sequences for colors, modes and titles.
var decoration = regexp.MustCompile(`\x1b(\[[0-9;?]*[mhlK]|\]0;[^\a\n]*\a)`)

// record records the data up to the end of its last line.
func (r *recorder) record(from direction, data []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	text := append(r.pending[from], data...)
	end := bytes.LastIndexByte(text, '\n') + 1
	if from == fromAdmin {
		end = bytes.LastIndexAny(text, "\r\n\x04") + 1 // each of them passes the line to a program
	}
	if len(text)-end > maxPending {
		end = len(text)
	}
	r.pending[from] = bytes.Clone(text[end:])
	if r.size > maxRecording {
		return errRecordingFull
	}
	return r.write(from, string(text[:end]))
}

func (r *recorder) write(from direction, text string) error {
	if text == "" {
		return nil
	}
	label := "input: "
	if from == fromShell {
		label = "output: "
		text = decoration.ReplaceAllString(text, "")
		text = strings.TrimLeft(strings.NewReplacer("\r\n\r", "\n", "\r\n", "\n").Replace(text), "\r")
	}
	text = strings.ReplaceAll(strings.TrimRight(text, "\r\n"), "\x00", "^@") // the journal would end the entry there
	return r.entry(label + text)
}

func (r *recorder) entry(text string) error {
	r.size += len(text) + entryCost
	if _, err := io.WriteString(r.journal, text); err != nil {
		return fmt.Errorf("it cannot be recorded: %w", err)
	}
	return nil
}

// note records the incomplete lines, and then an event.
func (r *recorder) note(text string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	inputErr := r.write(fromAdmin, string(r.pending[fromAdmin]))
	outputErr := r.write(fromShell, string(r.pending[fromShell]))
	r.pending = [2][]byte{}
	return errors.Join(inputErr, outputErr, r.entry(text))
}
