package diagnosis

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/store"
)

// Terminal is an admin's side of a root shell.
type Terminal struct {
	Input io.ReadCloser // lines of [api.ShellInput]; closing it must interrupt a read
	// Output receives each part of the output. The first has no data, and shows that the shell is open.
	Output func(*api.Output) error
}

// Shell opens a root shell on a host, and relays until that ends. It audits the beginning and the end. It returns an
// error only if the shell was not opened.
func (m Manager) Shell(ctx context.Context, by store.Actor, host string, t Terminal) error {
	var typing sync.WaitGroup
	defer typing.Wait()
	defer t.Input.Close()
	input := bufio.NewReader(t.Input)
	request, err := readShellRequest(input)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, request.Limit()+margin)
	defer cancel()
	r, err := m.open(ctx, remote.Call{
		Host: host, Action: "open a shell on", Request: api.RemoteRequest{Shell: request, Actor: by.Name}, By: by,
		Audit: func(tx *store.Tx, h *api.Host) { // without the command, because readers see the audit log
			detail := fmt.Sprintf("name %s, limit %s", h.Name, request.Limit())
			tx.Audit(by, "request root shell on host", "host/"+h.ID, detail)
		},
	})
	if err != nil {
		return err
	}
	first, err := r.next()
	if err != nil {
		return err
	}
	typing.Go(func() {
		defer cancel() // the admin has disconnected
		for {
			line, err := remote.ReadLine(input)
			if err != nil || r.Send(line) != nil {
				return
			}
		}
	})
	began := time.Now()
	last := relayShell(r, &first.Output, t)
	m.auditEnd(ctx, by, r.Host, fmt.Sprintf("after %s: %s", time.Since(began).Round(time.Second), last.End))
	_ = t.Output(last) // fails only if the admin has disconnected
	return nil
}

func readShellRequest(input *bufio.Reader) (*api.ShellRequest, error) {
	var first api.ShellInput
	line, err := remote.ReadLine(input)
	if err != nil || json.Unmarshal(line, &first) != nil || first.Open == nil {
		return nil, api.Invalid.Errorf(`cannot open a shell: want {"open":{}} as the first line; run roost host shell`)
	}
	return first.Open, first.Open.Validate()
}

// relayShell passes all parts of the output on, except for the last, which it returns.
func relayShell(r response, part *api.Output, t Terminal) *api.Output {
	const disconnected = "the connection to the admin has ended"
	for part.End == "" {
		if t.Output(part) != nil {
			return &api.Output{End: disconnected}
		}
		out, err := r.next()
		if errors.Is(err, context.Canceled) {
			return &api.Output{End: disconnected}
		} else if err != nil {
			return &api.Output{End: "the connection to the host has ended"}
		}
		part = &out.Output
	}
	part.End = api.Sanitize(part.End, 200)
	return part
}

// auditEnd records the end of a shell, unless this controller can no longer write. The recording has the end, too.
func (m Manager) auditEnd(ctx context.Context, by store.Actor, h *api.Host, detail string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	_, _ = m.Store.Update(ctx, func(tx *store.Tx) error {
		tx.Audit(by, "close root shell on host", "host/"+h.ID, "name "+h.Name+", "+detail)
		return nil
	})
}
