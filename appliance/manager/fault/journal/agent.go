package journal

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/shell"
)

// maxBuffered is the number of bytes of lines that are buffered to reverse their order.
const maxBuffered = 16 << 20

// Agent is the host side: it reads the local journal. The zero value is ready to use.
type Agent struct {
	// Start runs journalctl and returns its output, whose Read fails if the program does; nil: it runs the real one.
	Start func(ctx context.Context, args ...string) (io.ReadCloser, error)
}

// Serve writes the lines that a request selects. It is a [remote.Handler].
func (a *Agent) Serve(ctx context.Context, request *api.RemoteRequest, _ io.Reader, output io.Writer) {
	w := &writer{out: output}
	if err := a.read(ctx, request, w); err != nil && ctx.Err() == nil {
		_ = w.write(&api.JournalLine{Truncated: err.Error()}) // fails only if the reader has disconnected
	}
}

// writer writes journal lines, and holds the cursor of the newest entry.
type writer struct {
	out    io.Writer
	cursor string
}

func (w *writer) write(line *api.JournalLine) error {
	text, err := json.Marshal(line)
	if len(text) >= remote.MaxLine { // escaping can make it six times as long
		text, err = json.Marshal(placeholder(line.Time))
	}
	if err != nil {
		return err
	}
	_, err = w.out.Write(append(text, '\n'))
	return err
}

// placeholder replaces an entry that is too large, which would otherwise end every read that reaches it. It has no
// priority, so that no filter hides it.
func placeholder(at time.Time) *api.JournalLine {
	return &api.JournalLine{Time: at, Source: "roostd", Message: "a journal entry is too large to send"}
}

// read writes the existing lines and then, if the query follows the journal, new ones.
func (a *Agent) read(ctx context.Context, request *api.RemoteRequest, w *writer) error {
	q := &request.Query
	filter, err := arguments(q)
	if err != nil {
		return err
	}
	if request.Recordings {
		filter = append(filter, "--namespace="+shell.Namespace)
	}
	begin := time.Now()
	if q.Lines > 0 {
		err = a.last(ctx, q, filter, w)
	} else {
		err = a.each(ctx, filter, func(line *api.JournalLine, cursor string) error {
			w.cursor = cmp.Or(cursor, w.cursor)
			if !matches(line, q) {
				return nil
			}
			return w.write(line)
		})
	}
	if err != nil || !q.Follow {
		return err
	}
	filter = slices.DeleteFunc(filter, func(f string) bool { return strings.HasPrefix(f, "--since=") })
	from := "--after-cursor=" + w.cursor
	if w.cursor == "" {
		from = "--since=@" + strconv.FormatInt(begin.Unix(), 10)
	}
	return a.each(ctx, append(filter, "--follow", "--no-tail", from), func(line *api.JournalLine, _ string) error {
		if !matches(line, q) {
			return nil
		}
		return w.write(line)
	})
}

var errEnough = errors.New("enough")

// last writes the last lines of a query. It reads backward, because a journal may be gigabytes long.
func (a *Agent) last(ctx context.Context, q *api.JournalQuery, filter []string, w *writer) error {
	var found []*api.JournalLine
	size := 0
	err := a.each(ctx, append(slices.Clone(filter), "--reverse"), func(line *api.JournalLine, cursor string) error {
		if w.cursor == "" {
			w.cursor = cursor
		}
		if !matches(line, q) {
			return nil
		}
		found = append(found, line)
		size += len(line.Message)
		if len(found) == q.Lines || size > maxBuffered {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	for _, line := range slices.Backward(found) {
		if err := w.write(line); err != nil {
			return err
		}
	}
	return nil
}

// each calls f for every entry that journalctl writes. A placeholder has no cursor, and the time of the entry before.
func (a *Agent) each(ctx context.Context, args []string, f func(line *api.JournalLine, cursor string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := a.Start
	if start == nil {
		start = journalctl
	}
	out, err := start(ctx, args...)
	if err != nil {
		return err
	}
	defer func() {
		cancel()
		out.Close()
	}()
	for in, previous := bufio.NewReaderSize(out, 64<<10), time.Now().UTC(); ; {
		entry, err := remote.ReadLine(in)
		line := placeholder(previous)
		cursor := ""
		switch {
		case err == io.EOF:
			return nil
		case err == remote.ErrTooLong:
			for err = bufio.ErrBufferFull; err == bufio.ErrBufferFull; {
				_, err = in.ReadSlice('\n')
			}
		case err == nil && len(bytes.TrimSpace(entry)) == 0:
			continue
		case err == nil:
			*line, cursor, err = parse(entry)
		}
		if err != nil {
			return err
		}
		previous = line.Time
		if err := f(line, cursor); err != nil {
			return err
		}
	}
}

// arguments returns the journalctl arguments for a query. Priority is not among them, because the agent derives it
// from the text.
func arguments(q *api.JournalQuery) ([]string, error) {
	args := []string{"--output=json", "--all", "--no-pager", "--quiet", "--output-fields=" + strings.Join([]string{
		"MESSAGE", "PRIORITY", "SYSLOG_IDENTIFIER", "SYSLOG_PID", "UNIT", "_COMM", "_PID", "_SYSTEMD_UNIT",
	}, ",")}
	if !q.Since.IsZero() {
		args = append(args, "--since=@"+strconv.FormatInt(q.Since.Unix(), 10))
	}
	if !q.Until.IsZero() {
		args = append(args, "--until=@"+strconv.FormatInt(q.Until.Unix(), 10))
	}
	if q.Boot != nil {
		args = append(args, "--boot="+strconv.Itoa(*q.Boot))
	}
	units := q.Units
	switch q.Component {
	case "":
	case "kernel":
		return append(args, "_TRANSPORT=kernel"), nil
	case "roost":
		units = []string{"roost*.service"}
	default: // openstack-controller and similar names select their family
		units = api.Describe(q.Component).Units
		if units == nil {
			return nil, fmt.Errorf("component %q is not known: want %s, roost or kernel",
				q.Component, strings.Join(api.Families(), ", "))
		}
	}
	for _, unit := range units {
		args = append(args, "--unit="+unit)
	}
	return args, nil
}

// journalctl starts journalctl and returns its output.
func journalctl(ctx context.Context, args ...string) (io.ReadCloser, error) {
	command := exec.CommandContext(ctx, "journalctl", args...)
	out, in := io.Pipe()
	errs := &bytes.Buffer{}
	// No WaitDelay: it would cut off a slow reader.
	command.Stdout = in
	command.Stderr = errs
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("cannot read the journal: %w", err)
	}
	go func() {
		err := command.Wait()
		stderr := strings.TrimSpace(errs.String())
		if strings.HasSuffix(stderr, "No data available") { // no entries match the units
			err = nil
		}
		if err != nil {
			err = fmt.Errorf("cannot read the journal: %w: %s", err, stderr)
		}
		in.CloseWithError(err)
	}()
	return out, nil
}
