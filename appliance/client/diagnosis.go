package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"roost/appliance/api"
)

// DiskUsage measures what uses the system disk of a host. That can take minutes if the host has millions of files.
func (c *Client) DiskUsage(ctx context.Context, host string) (*api.DiskUsage, error) {
	return callFor[api.DiskUsage](ctx, c, http.MethodGet, hostsPath(host, "disk-usage"), nil)
}

// Ping tests the connection from a host to another machine.
func (c *Client) Ping(ctx context.Context, host string, in api.PingRequest) (*api.PingResult, error) {
	return callFor[api.PingResult](ctx, c, http.MethodPost, hostsPath(host, "ping"), in)
}

// Capture is a packet capture in progress. Read returns its output, and closing it ends the capture.
type Capture struct {
	io.ReadCloser
	response *http.Response
}

// Capture starts a packet capture on a host, and returns when that has begun.
func (c *Client) Capture(ctx context.Context, host string, in api.CaptureRequest) (*Capture, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("cannot encode request: %w", err)
	}
	response, err := c.send(ctx, hostsPath(host, "capture"), "application/json", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return &Capture{response.Body, response}, nil
}

// Result returns the numbers of captured and dropped packets as text, or why the capture was cut short. It is valid
// after Read has returned [io.EOF].
func (c *Capture) Result() (summary string, err error) {
	if summary := c.response.Trailer.Get(api.CaptureEndTrailer); summary != "" {
		return summary, nil
	}
	return "", errors.New(cmp.Or(c.response.Trailer.Get(api.CaptureErrorTrailer), "the capture has ended early"))
}

// Shell is an open root shell. Closing it ends the shell.
type Shell struct {
	output *json.Decoder
	body   io.Closer

	mu    sync.Mutex // guards input
	input *io.PipeWriter
}

// Shell opens a root shell on a host.
func (c *Client) Shell(ctx context.Context, host string, in api.ShellRequest) (*Shell, error) {
	first, err := json.Marshal(api.ShellInput{Open: &in})
	if err != nil {
		return nil, fmt.Errorf("cannot encode request: %w", err)
	}
	rest, input := io.Pipe()
	body := struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(append(first, '\n')), rest), rest}
	response, err := c.send(ctx, hostsPath(host, "shell"), jsonLines, body)
	if err != nil {
		input.Close()
		return nil, err
	}
	return &Shell{output: json.NewDecoder(response.Body), body: response.Body, input: input}, nil
}

// Send sends keystrokes, or a new size of the terminal. It is safe for concurrent use.
func (s *Shell) Send(in api.ShellInput) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.NewEncoder(s.input).Encode(in)
}

// Receive returns the next part of the output. The last part has [api.Output.End].
func (s *Shell) Receive() (*api.Output, error) {
	part := &api.Output{}
	if err := s.output.Decode(part); err != nil {
		return nil, fmt.Errorf("the connection to the shell was lost: %w", err)
	}
	return part, nil
}

// Close implements [io.Closer].
func (s *Shell) Close() error {
	s.input.Close()
	return s.body.Close()
}
