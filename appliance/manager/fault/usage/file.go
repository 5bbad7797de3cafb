package usage

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"roost/images/durable"
)

const (
	fileName = "history.tsv"
	// compactAt is the size for each subject from which the file is rewritten. All rows of a subject take about
	// 170 KB, and at most 350 KB.
	compactAt = 512 << 10
)

// file stores a history. Appending only the changed rows takes one write for all hosts, which spares flash memory.
type file struct {
	dir   string
	saved uint64 // revision of the history that the file has
}

// load merges the file into an empty history, and counts the damaged lines.
func (f *file) load(h *history) (damaged int, err error) {
	in, err := os.Open(filepath.Join(f.dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	defer in.Close()
	damaged, err = readLines(bufio.NewReaderSize(in, 64<<10), h.restore)
	if damaged == 0 && err == nil {
		_, f.saved = h.state() // otherwise the next save replaces the file
	}
	return damaged, err
}

// save makes all changes durable. After a failure, the next call tries again.
func (f *file) save(h *history) error {
	subjects, revision := h.state()
	if revision == f.saved {
		return nil
	}
	info, err := os.Stat(filepath.Join(f.dir, fileName))
	if err != nil || f.saved == 0 || info.Size() >= int64(len(subjects))*compactAt {
		err = f.rewrite(h)
	} else {
		err = f.append(h)
	}
	if err == nil {
		f.saved = revision
	}
	return err
}

func (f *file) append(h *history) error {
	out, err := os.OpenFile(filepath.Join(f.dir, fileName), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = out.WriteString("\n") // ends a line that a full disk has cut
	return errors.Join(err, h.write(out, f.saved), out.Sync(), out.Close())
}

func (f *file) rewrite(h *history) error {
	dir, err := durable.Open(f.dir, 0o600)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(h.write(w, 0))
	}()
	_, err = dir.WriteFrom(fileName, r)
	r.Close()
	<-done
	return err
}
