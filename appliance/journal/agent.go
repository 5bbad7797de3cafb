package journal

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
)

const (
	poll       = 50 * time.Second // that a question to the site stays open
	pause      = 5 * time.Second  // before a site that does not answer is asked again
	older      = time.Minute      // likewise, where the controller's release does not know the question
	readers    = 4                // journals that are read at once
	heldBytes  = 16 << 20         // of lines that are held to be turned round
	longestRow = 4 << 20          // bytes of an entry
)

// Site is what a host asks its controller; client.Client is one. It has a connection of its own: a reader who pauses
// holds up what else is sent on the same one.
type Site interface {
	// AwaitJournal returns what somebody wants to read, or nil when nobody asked in that time.
	AwaitJournal(ctx context.Context, d time.Duration) (*api.JournalRequest, error)
	// SendJournal sends lines until they end, or the reader has gone.
	SendJournal(ctx context.Context, id string, lines io.Reader) error
	// Close gives up the connections, so that the next is made anew and with the newest certificate.
	Close()
}

// Agent is the half on the host.
type Agent struct {
	Site Site
	// starts journalctl and returns its output, which fails as the program does; nil: that of the machine
	Start func(ctx context.Context, args ...string) (io.ReadCloser, error)
	Log   *slog.Logger

	mu      sync.Mutex // guards the fields below
	epoch   int64      // of the last orders
	reports int        // since then
	leave   func()     // ends the open question; nil before the first
}

// Run answers until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	if a.Start == nil {
		a.Start = journalctl
	}
	var group sync.WaitGroup
	defer group.Wait()
	room := make(chan struct{}, readers)
	for ctx.Err() == nil {
		request, err := a.await(ctx)
		if err != nil {
			a.Site.Close()
		}
		switch {
		case errors.Is(err, errBroken):
		case api.NotFound.In(err):
			linux.Sleep(ctx, older)
		case err != nil:
			linux.Sleep(ctx, pause) // that the site does not answer, others log
		case request != nil:
			room <- struct{}{}
			group.Go(func() {
				defer func() { <-room }()
				if err := a.answer(ctx, request); err != nil && ctx.Err() == nil {
					a.Log.Warn("cannot send the journal", "error", err)
				}
			})
		}
	}
	return nil
}

// answer sends what was asked for.
func (a *Agent) answer(ctx context.Context, request *api.JournalRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	lines, out := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		w := &writer{out: out, least: request.Query.Priority}
		if err := a.read(ctx, &request.Query, w); err != nil && ctx.Err() == nil && !errors.Is(err, io.ErrClosedPipe) {
			_ = w.write(&api.JournalLine{Cut: err.Error()}) // SendJournal tells when nobody reads
		}
		out.Close()
	}()
	err := a.Site.SendJournal(ctx, request.ID, lines)
	cancel()
	lines.Close()
	<-ended
	return err
}

// writer writes the lines that are grave enough, and knows the newest entry that there was.
type writer struct {
	out    io.Writer
	least  string
	cursor string
}

func (w *writer) write(line *api.JournalLine) error {
	text, err := json.Marshal(line)
	if err != nil {
		return err
	}
	_, err = w.out.Write(append(text, '\n'))
	return err
}

// read writes the lines that are there, and then those that come where they are wanted.
func (a *Agent) read(ctx context.Context, q *api.JournalQuery, w *writer) error {
	filter, err := arguments(q)
	if err != nil {
		return err
	}
	begin := time.Now()
	if q.Lines > 0 {
		err = a.last(ctx, q.Lines, filter, w)
	} else {
		err = a.each(ctx, filter, func(line *api.JournalLine, cursor string) error {
			w.cursor = cursor
			if !grave(line, w.least) {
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
		if !grave(line, w.least) {
			return nil
		}
		return w.write(line)
	})
}

var errEnough = errors.New("enough")

// last writes the last n lines. They are found from the end, for a journal may have gigabytes.
func (a *Agent) last(ctx context.Context, n int, filter []string, w *writer) error {
	var found []*api.JournalLine
	size := 0
	err := a.each(ctx, append(slices.Clone(filter), "--reverse"), func(line *api.JournalLine, cursor string) error {
		if w.cursor == "" {
			w.cursor = cursor
		}
		if !grave(line, w.least) {
			return nil
		}
		found = append(found, line)
		if size += len(line.Message); len(found) == n || size > heldBytes {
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

// each calls f for every entry that journalctl writes.
func (a *Agent) each(ctx context.Context, args []string, f func(line *api.JournalLine, cursor string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := a.Start(ctx, args...)
	if err != nil {
		return err
	}
	defer func() {
		cancel()
		out.Close()
	}()
	rows := bufio.NewScanner(out)
	rows.Buffer(make([]byte, 0, 64<<10), longestRow)
	for rows.Scan() {
		if len(bytes.TrimSpace(rows.Bytes())) == 0 {
			continue
		}
		line, cursor, err := parse(rows.Bytes())
		if err != nil {
			return err
		}
		if err := f(&line, cursor); err != nil {
			return err
		}
	}
	return rows.Err()
}

// arguments are those of journalctl for a query. Priorities are judged here.
func arguments(q *api.JournalQuery) ([]string, error) {
	args := []string{"--output=json", "--all", "--no-pager", "--quiet", "--output-fields=" + strings.Join([]string{
		"MESSAGE", "PRIORITY", "SYSLOG_IDENTIFIER", "SYSLOG_PID", "UNIT", "_COMM", "_PID", "_SYSTEMD_UNIT",
	}, ",")}
	if !q.Since.IsZero() {
		args = append(args, "--since=@"+strconv.FormatInt(q.Since.Unix(), 10))
	}
	units := q.Units
	switch name, _, _ := strings.Cut(q.Component, "-"); name { // openstack-controller and its like are one here
	case "":
	case "kernel":
		return append(args, "_TRANSPORT=kernel"), nil
	case "roost":
		units = []string{"roost*.service"}
	case "ceph":
		units = []string{"ceph*.service", "volume*.service"}
	case "kubernetes":
		units = []string{"kube*.service", "containerd.service", "volume*.service"}
	case "openstack":
		units = []string{"openstack*.service"}
	default:
		return nil, fmt.Errorf("component %q is not known: want kubernetes, ceph, openstack, roost or kernel",
			q.Component)
	}
	for _, unit := range units {
		args = append(args, "--unit="+unit)
	}
	return args, nil
}

// journalctl starts the program of that name.
func journalctl(ctx context.Context, args ...string) (io.ReadCloser, error) {
	command := exec.CommandContext(ctx, "journalctl", args...)
	out, in := io.Pipe()
	errs := &bytes.Buffer{}
	command.Stdout, command.Stderr = in, errs
	command.WaitDelay = time.Second
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("cannot read the journal: %w", err)
	}
	go func() {
		err := command.Wait()
		said := strings.TrimSpace(errs.String())
		if strings.HasSuffix(said, "No data available") { // of the units that were named: so there are no lines
			err = nil
		}
		if err != nil {
			err = fmt.Errorf("cannot read the journal: %w: %s", err, said)
		}
		in.CloseWithError(err)
	}()
	return out, nil
}
