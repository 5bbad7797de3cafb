// Package script calls Ceph's libraries in a child process of Python, because Go's bindings need cgo.
//
// A script passes an object to serve, whose methods are the requests. Each request and response is a line of JSON,
// which may be followed by data.
package script

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

//go:embed serve.py
var prelude string

// ErrStopped reports that a script has exited, as after a crash of its library.
var ErrStopped = errors.New("the client has stopped; the journal has the reason")

// Arguments are the keyword arguments of a method.
type Arguments map[string]any

// Process is a running script.
type Process struct {
	command *exec.Cmd

	mu  sync.Mutex // one request at a time
	in  io.WriteCloser
	out *bufio.Reader
}

// Start starts a script, and calls its method connect. The end of ctx ends the process and its calls.
func Start(ctx context.Context, source string, access Arguments) (*Process, error) {
	const quiet = "-Wignore::DeprecationWarning" // Ceph's binding warns for each image in a trash
	p := &Process{command: exec.CommandContext(ctx, "python3", "-I", quiet, "-c", prelude+source)}
	in, inErr := p.command.StdinPipe()
	out, outErr := p.command.StdoutPipe()
	if err := cmp.Or(inErr, outErr); err != nil {
		return nil, err
	}
	p.in = in
	p.out = bufio.NewReader(out)
	// At the end of its input, a script releases what it holds. After a kill, others would wait for a timeout of Ceph.
	p.command.Stderr = os.Stderr
	p.command.Cancel = in.Close
	p.command.WaitDelay = 5 * time.Second
	if err := p.command.Start(); err != nil {
		return nil, fmt.Errorf("cannot connect to Ceph: %w", err)
	}
	if err := p.Call("connect", access, nil, nil); err != nil {
		p.Close() // err has the cause
		return nil, fmt.Errorf("cannot connect to Ceph as %v: %w", access["user"], err)
	}
	return p, nil
}

// Close ends the process.
func (p *Process) Close() error {
	p.in.Close()
	return p.command.Wait()
}

// Call sends a request with its data. A result of the type []byte is filled with the data of the response.
func (p *Process) Call(method string, args Arguments, data []byte, result any) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := json.NewEncoder(p.in).Encode(Arguments{"method": method, "args": args, "length": len(data)}); err != nil {
		return ErrStopped
	}
	if _, err := p.in.Write(data); err != nil {
		return ErrStopped
	}
	var response struct {
		Error  string
		Errno  syscall.Errno
		Length int
		Result any
	}
	buffer, wantsData := result.([]byte)
	if !wantsData {
		response.Result = result
	}
	line, err := p.out.ReadBytes('\n')
	switch {
	case err != nil || json.Unmarshal(line, &response) != nil:
		return ErrStopped
	case response.Error != "":
		return &failure{response.Error, response.Errno}
	case response.Length != len(buffer):
		_, _ = p.out.Discard(response.Length) // the next call fails if this does
		return io.ErrUnexpectedEOF
	}
	if _, err := io.ReadFull(p.out, buffer); err != nil {
		return ErrStopped
	}
	return nil
}

// failure is an error of a library. It matches its errno, such as [syscall.ENOENT].
type failure struct {
	text  string
	errno syscall.Errno
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.errno }
