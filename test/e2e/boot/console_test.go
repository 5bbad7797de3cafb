package boot

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"

	"roost/appliance/lab"
)

// awaitConsole waits for a line on the console and returns what the pattern found in it.
func awaitConsole(ctx context.Context, m *lab.Machine, pattern *regexp.Regexp) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	seen := &watcher{pattern: pattern, stop: cancel}
	in, hold := io.Pipe() // nothing is typed
	defer hold.Close()
	if err := m.Console(ctx, in, seen); err != nil {
		return nil, err
	}
	if seen.found == nil {
		log, _ := os.ReadFile(m.ConsoleLog())
		steps := bytes.Join(regexp.MustCompile(`roost: .*`).FindAll(log, 40), []byte("\n")) // of earlier boots, too
		return nil, fmt.Errorf("it is not up; it printed\n%s\nand its console ends with\n%s", steps,
			log[max(0, len(log)-4000):])
	}
	return seen.found, nil
}

// watcher looks for a pattern in what is written to it, line by line.
type watcher struct {
	pattern *regexp.Regexp
	stop    func()
	found   []string
	line    []byte
}

func (w *watcher) Write(b []byte) (int, error) {
	w.line = append(w.line, b...)
	for w.found == nil {
		line, rest, whole := bytes.Cut(w.line, []byte("\n"))
		if !whole {
			break
		}
		if found := w.pattern.FindSubmatch(line); found != nil {
			for _, f := range found {
				w.found = append(w.found, string(f))
			}
			w.stop()
		}
		w.line = rest
	}
	return len(b), nil
}
