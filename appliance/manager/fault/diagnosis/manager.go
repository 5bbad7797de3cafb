package diagnosis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/diskusage"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/store"
)

const (
	// margin is the time that a host gets beyond the limit that it applies itself.
	margin = 30 * time.Second
	// maxCaptureBytes exceeds the largest capture of a host that keeps to the limits of the request.
	maxCaptureBytes = 100_000_000
)

// Manager is the controller side. Both fields are required.
type Manager struct {
	Broker *remote.Broker
	Store  *store.Store
}

// DiskUsage returns what uses the state partition of a host. It is not audited, because it must not depend on a write.
func (m Manager) DiskUsage(ctx context.Context, host string) (*api.DiskUsage, error) {
	ctx, cancel := context.WithTimeout(ctx, diskusage.TimeLimit+margin)
	defer cancel()
	call := remote.Call{Host: host, Action: "measure the disk of", Request: api.RemoteRequest{DiskUsage: true}}
	r, err := m.open(ctx, call)
	if err != nil {
		return nil, err
	}
	out, err := r.next()
	if err != nil {
		return nil, err
	}
	if out.DiskUsage == nil {
		return nil, r.malformed()
	}
	for i, item := range out.DiskUsage.Items {
		out.DiskUsage.Items[i].Remedy = strings.ReplaceAll(diskusage.Remedy(item), "HOST", r.Host.Name)
	}
	return out.DiskUsage, nil
}

// Ping tests the connection from a host to another machine.
func (m Manager) Ping(ctx context.Context, by store.Actor, host string, in *api.PingRequest) (*api.PingResult, error) {
	if _, _, err := in.Parse(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout+pingTimeout+connectTimeout+margin)
	defer cancel()
	r, err := m.open(ctx, remote.Call{
		Host: host, Action: "ping from", Request: api.RemoteRequest{Ping: in}, By: by,
		Audit: func(tx *store.Tx, h *api.Host) {
			tx.AuditAccess(by, "ping from host", "host/"+h.ID, "name "+h.Name+", target "+in.Target)
		},
	})
	if err != nil {
		return nil, err
	}
	out, err := r.next()
	if err != nil {
		return nil, err
	}
	if out.Ping == nil {
		return nil, r.malformed()
	}
	return out.Ping, nil
}

// Capture captures packets on a host, and returns a summary. It first calls write without data, when the capture has
// begun, and then with each part of the output.
func (m Manager) Capture(
	ctx context.Context, by store.Actor, host string, in api.CaptureRequest, write func([]byte) error,
) (summary string, err error) {
	if err := in.Validate(); err != nil {
		return "", err
	}
	in = in.WithDefaults()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(in.Seconds)*time.Second+drainTime+margin)
	defer cancel()
	r, err := m.open(ctx, remote.Call{
		Host: host, Action: "capture packets on", Request: api.RemoteRequest{Capture: &in}, By: by,
		Audit: func(tx *store.Tx, h *api.Host) {
			detail := fmt.Sprintf("name %s, interface %s, filter %q, at most %d packets and %d seconds",
				h.Name, in.Interface, in.Filter, in.Packets, in.Seconds)
			tx.Audit(by, "request capture on host", "host/"+h.ID, detail)
		},
	})
	if err != nil {
		return "", err
	}
	for size := 0; ; {
		out, err := r.next()
		if err != nil {
			return "", err
		}
		if out.End != "" {
			return api.Sanitize(out.End, 200), nil
		}
		size += len(out.Data)
		if size > maxCaptureBytes {
			return "", r.failure("the size limit of 100 MB was reached")
		}
		if err := write(out.Data); err != nil {
			return "", err
		}
	}
}

// response is a host's response to a call.
type response struct {
	*remote.Exchange
	action string
}

func (m Manager) open(ctx context.Context, call remote.Call) (response, error) {
	exchange, err := m.Broker.Open(ctx, call)
	return response{exchange, call.Action}, err
}

// next returns the next line. It is an error if there is none, because the last line of a response declares that.
func (r response) next() (*api.RemoteOutput, error) {
	line, err := r.Next()
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, r.failure("it has not finished within the time limit")
	case errors.Is(err, context.Canceled):
		return nil, err
	case err == io.EOF:
		return nil, r.failure("its response has ended early")
	case err != nil:
		return nil, r.failure("the connection to it was lost")
	}
	out := &api.RemoteOutput{}
	if json.Unmarshal(line, out) != nil {
		return nil, r.malformed()
	}
	if out.Problem == nil {
		return out, nil
	}
	problem := r.failure(api.Sanitize(out.Problem.Detail, 1000)) // a host may not redirect the client
	problem.Hint = api.Sanitize(out.Problem.Hint, 1000)
	if out.Problem.Kind == api.Invalid {
		problem.Kind = api.Invalid
	}
	return nil, problem
}

func (r response) failure(reason string) *api.Problem {
	return api.Conflict.Errorf("cannot %s host %s: %s", r.action, r.Host.Name, reason)
}

func (r response) malformed() error { return r.failure("its response is malformed") }
