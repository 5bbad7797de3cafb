package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// stallTimeout is the time for which a request may make no progress. It covers the longest single steps, such as the
// removal of a large image.
const stallTimeout = 30 * time.Minute

// ErrMissing reports that the release does not contain backupd.
var ErrMissing = errors.New("the controller's release has no backupd; its recipe needs the part backup.yaml")

// ErrStopped reports that backupd has exited.
var ErrStopped = errors.New("backupd has stopped; the journal of roost-control.service has the reason")

// ErrStalled reports that backupd was killed because a request made no progress.
var ErrStalled = errors.New("no data has moved for 30 minutes; check the target, and roost site status")

// Process is a running backupd. It is not safe for concurrent use.
type Process struct {
	command *exec.Cmd
	in      io.WriteCloser
	out     *json.Decoder
	timeout time.Duration // timeout for the next response

	prepareCeph func() error // nil once it has succeeded
}

// Start starts a program with a low priority. The end of ctx ends it.
func Start(ctx context.Context, program string, config Config) (*Process, error) {
	path, err := exec.LookPath(program)
	if err != nil {
		return nil, ErrMissing
	}
	command := exec.CommandContext(ctx, "nice", path)
	in, inErr := command.StdinPipe()
	out, outErr := command.StdoutPipe()
	if err := cmp.Or(inErr, outErr); err != nil {
		return nil, err
	}
	command.Env = append(os.Environ(), config.Env...)
	command.Stderr = os.Stderr
	command.Cancel = in.Close
	command.WaitDelay = 10 * time.Second
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("cannot start backupd: %w", err)
	}
	_ = json.NewEncoder(in).Encode(config) // the first call fails if this does
	return &Process{
		command: command, in: in, out: json.NewDecoder(out), timeout: stallTimeout, prepareCeph: config.PrepareCeph,
	}, nil
}

// Call sends a request, and waits for its response. That is never nil.
func (p *Process) Call(request Request) (*Response, error) {
	if p.prepareCeph != nil && request.needsCeph() {
		if err := p.prepareCeph(); err != nil {
			return &Response{}, err
		}
		p.prepareCeph = nil
	}
	if err := p.inTime(func() error { return json.NewEncoder(p.in).Encode(request) }); err != nil {
		return &Response{}, err
	}
	var writeErr error
	for {
		out := &Response{}
		switch err := p.inTime(func() error { return p.out.Decode(out) }); {
		case err != nil:
			return &Response{}, err
		case out.Progress:
		case out.Offset != nil && writeErr == nil:
			_, writeErr = request.To.WriteAt(out.Data, *out.Offset)
		case out.Offset != nil: // the remaining chunks are skipped
		case out.Error != "":
			return out, errors.New(out.Error)
		default:
			return out, writeErr
		}
	}
}

// inTime kills the process if an exchange with it takes too long.
func (p *Process) inTime(exchange func() error) error {
	watchdog := time.AfterFunc(p.timeout, func() { _ = p.command.Process.Kill() }) // it may just have exited
	err := exchange()
	switch {
	case !watchdog.Stop():
		return ErrStalled
	case err != nil:
		return ErrStopped
	}
	return nil
}

// Close ends the process.
func (p *Process) Close() {
	p.in.Close()
	_ = p.inTime(p.command.Wait) // each call has had its result
}
