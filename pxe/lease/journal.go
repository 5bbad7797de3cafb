package lease

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"roost/images/durable"
)

// journal stores leases in files named leases-<number>.log, each of which starts with a snapshot. Normally only one
// file exists.
type journal struct {
	medium   durable.Medium
	snapshot func() []byte // the live content as lines
	compact  int64         // minimum file size for compaction, which also requires three quarters to be stale
	log      *slog.Logger

	file   durable.File
	number int64
	size   int64 // bytes of the current file
	live   int64 // bytes of its snapshot
	broken bool  // the tail of the file may be damaged, so it must be rewritten
}

// Load reads the log. The next Save rewrites it.
func (j *journal) Load(context.Context) ([]Lease, error) {
	lines, err := j.read()
	if err != nil {
		return nil, err
	}
	j.broken = true
	leases := make([]Lease, 0, len(lines))
	bad := 0
	for _, line := range lines {
		l, err := parseRecord(line)
		if err != nil {
			bad++
			continue
		}
		leases = append(leases, l)
	}
	if bad > 0 {
		j.log.Warn("skipped damaged lines in the lease log", "lines", bad)
	}
	return leases, nil
}

// Save appends to the log or rewrites it. The tables already contain the changes, so the snapshot includes them.
func (j *journal) Save(_ context.Context, changed []Lease) error {
	if !j.broken && (j.size < j.compact || j.size < 4*j.live) {
		var lines []byte
		for i := range changed {
			lines = appendRecord(lines, &changed[i])
		}
		err := j.append(lines)
		if err == nil {
			return nil
		}
		j.log.Warn("lease log is damaged and will be rewritten", "error", err)
	}
	return j.rewrite(j.snapshot())
}

const logName = "leases-%016d.log"

// logs returns the names of the log's files, oldest first.
func (j *journal) logs() ([]string, error) {
	names, err := j.medium.Names()
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		var n int64
		_, err := fmt.Sscanf(name, logName, &n)
		return err != nil || name != fmt.Sprintf(logName, n)
	})
	slices.Sort(names)
	return names, nil
}

// read returns the lines of all files, oldest first. That includes a torn last line, which fails its checksum.
func (j *journal) read() ([][]byte, error) {
	names, err := j.logs()
	if err != nil {
		return nil, err
	}
	var lines [][]byte
	for _, name := range names {
		content, err := j.medium.ReadFile(name)
		if err != nil && !isNotExist(err) {
			return nil, err
		}
		for line := range bytes.SplitSeq(content, []byte("\n")) {
			if len(line) > 0 {
				lines = append(lines, line)
			}
		}
		if _, err := fmt.Sscanf(name, logName, &j.number); err != nil {
			return nil, err
		}
	}
	return lines, nil
}

// append makes lines durable at the end of the current file.
func (j *journal) append(lines []byte) error {
	if len(lines) == 0 {
		return nil
	}
	_, err := j.file.Write(lines)
	if err == nil {
		err = j.file.Sync()
	}
	if err != nil {
		j.broken = true
		return fmt.Errorf("cannot append to lease log: %w", err)
	}
	j.size += int64(len(lines))
	return nil
}

// rewrite starts a new file with snapshot, and removes the older files once it is durable.
func (j *journal) rewrite(snapshot []byte) error {
	j.broken = true
	old, err := j.logs()
	if err != nil {
		return fmt.Errorf("cannot list lease logs: %w", err)
	}
	j.number++
	name := fmt.Sprintf(logName, j.number)
	file, err := j.medium.Create(name)
	if err != nil {
		return fmt.Errorf("cannot create lease log: %w", err)
	}
	if _, err = file.Write(snapshot); err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = j.medium.Sync()
	}
	if err != nil {
		// On a full disk, a partial log would use the space that the next attempt needs.
		return errors.Join(fmt.Errorf("cannot write lease log: %w", err), file.Close(), j.medium.Remove(name))
	}
	for _, name := range old {
		if err := j.medium.Remove(name); err != nil && !isNotExist(err) {
			return errors.Join(fmt.Errorf("cannot remove old lease log: %w", err), file.Close())
		}
	}
	// The removals need no sync: a file that reappears has older records and is read first.
	err = j.Close()
	j.file = file
	j.size = int64(len(snapshot))
	j.live = int64(len(snapshot))
	j.broken = false
	return err
}

// Close closes the current file.
func (j *journal) Close() error {
	if j.file == nil {
		return nil
	}
	file := j.file
	j.file = nil
	return file.Close()
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
