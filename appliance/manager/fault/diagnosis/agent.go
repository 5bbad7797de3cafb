package diagnosis

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os/exec"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/images/subprocess"
)

// Agent is the host side. All fields are required.
type Agent struct {
	// Command returns a command that runs as a transient unit; see transient.Command.
	Command func(ctx context.Context, unit string, properties []string, args ...string) *exec.Cmd
	// Allow checks the target of a ping.
	Allow   func(netip.Addr) error
	Journal remote.Handler
	// Shell serves a root shell. It returns an error only if it has written nothing.
	Shell func(ctx context.Context, request *api.RemoteRequest, input io.Reader, output io.Writer) error
}

// Serve serves a request of any kind. It is a [remote.Handler].
func (a *Agent) Serve(ctx context.Context, request *api.RemoteRequest, input io.Reader, output io.Writer) {
	lines := json.NewEncoder(output)
	var last api.RemoteOutput
	var err error
	switch {
	case request.DiskUsage:
		last.DiskUsage, err = a.diskUsage(ctx)
	case request.Ping != nil:
		last.Ping, err = a.ping(ctx, request.Ping)
	case request.Capture != nil:
		last.End, err = a.capture(ctx, *request.Capture, lines)
	case request.Shell != nil:
		if err = a.Shell(ctx, request, input, output); err == nil {
			return
		}
	default:
		a.Journal(ctx, request, input, output)
		return
	}
	if err != nil {
		last = api.RemoteOutput{}
		errors.As(api.Conflict.Wrap(err), &last.Problem)
	}
	_ = lines.Encode(&last) // fails only if the operator has disconnected
}

// confined returns a command that can write no file, and has only the rights that its properties add. It has no
// DynamicUser or PrivateTmp, because they need space on the disk.
func (a *Agent) confined(ctx context.Context, name string, properties []string, args ...string) *exec.Cmd {
	always := []string{
		"NoNewPrivileges=yes", "ProtectSystem=strict", "PrivateDevices=yes", "RestrictNamespaces=yes",
		"SystemCallFilter=@system-service", "SystemCallErrorNumber=EPERM", "SystemCallArchitectures=native",
		"MemoryMax=512M", "LimitCORE=0", "TimeoutStopSec=3", "OOMScoreAdjust=1000",
	}
	return a.Command(ctx, "roost-"+name+"-"+rand.Text(), slices.Concat(always, properties), args...)
}

// diskUsage runs roostd disk-usage, because the daemon's sandbox hides some directories.
func (a *Agent) diskUsage(ctx context.Context) (*api.DiskUsage, error) {
	text, err := subprocess.Output(a.confined(ctx, "disk-usage", []string{
		"Description=Measurement of the disk usage", "CapabilityBoundingSet=CAP_DAC_READ_SEARCH",
		"RestrictAddressFamilies=AF_UNIX", "Nice=10", "RuntimeMaxSec=10min",
	}, "/usr/bin/roostd", "disk-usage"))
	if err != nil {
		return nil, err
	}
	usage := &api.DiskUsage{}
	if err := json.Unmarshal(text, usage); err != nil {
		return nil, fmt.Errorf("cannot read the result: %w", err)
	}
	return usage, nil
}
