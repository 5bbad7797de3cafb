package helm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"roost/appliance/linux/transient"
)

// margin is the time beyond its timeout after which Helm is stopped. Helm applies the timeout to each hook anew.
const margin = 10 * time.Second

// FailedError means that Helm has run, and has failed or timed out. Its text may contain secret values.
type FailedError struct{ Reason string }

func (e *FailedError) Error() string { return e.Reason }

// Run runs a job in a transient unit. chart is the archive for an upgrade, or nil.
func Run(ctx context.Context, j *Job, chart io.Reader) error {
	unit := "roost-helm-" + j.Release
	_ = exec.CommandContext(ctx, "systemctl", "stop", unit+".service").Run() // it fails if there is none
	input, err := j.encode(chart)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, j.Timeout+margin)
	defer cancel()
	var output, diagnostics bytes.Buffer // Serve limits both
	command := transient.Command(limited, unit, j.sandbox(), "/usr/bin/roostd", "helm")
	command.Stdin = input
	command.Stdout = &output
	command.Stderr = &diagnostics
	err = command.Run()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case limited.Err() != nil:
		return &FailedError{fmt.Sprintf("Helm has not finished within %s", j.Timeout)}
	case output.Len() > 0:
		return &FailedError{strings.TrimSpace(output.String())}
	}
	return fmt.Errorf("cannot run Helm: %w", errors.Join(err, errors.New(strings.TrimSpace(diagnostics.String()))))
}

// encode returns the input of [Serve]: the job as a line of JSON, and then the chart.
func (j *Job) encode(chart io.Reader) (io.Reader, error) {
	var input bytes.Buffer
	if err := json.NewEncoder(&input).Encode(j); err != nil {
		return nil, err
	}
	if chart != nil {
		if _, err := input.ReadFrom(chart); err != nil {
			return nil, fmt.Errorf("cannot read the chart: %w", err)
		}
	}
	return &input, nil
}

// WorkDir is the only directory that the unit can write. It is in memory.
const WorkDir = "/run"

func (j *Job) sandbox() []string {
	return []string{
		"Description=Helm for the application " + j.Release, "BindsTo=roost-control.service",
		"DynamicUser=yes", "CapabilityBoundingSet=", "PrivateDevices=yes", "PrivateIPC=yes", "ProtectProc=invisible",
		"ProtectHome=yes", "RestrictNamespaces=yes", "RestrictAddressFamilies=AF_INET", "IPAddressDeny=any",
		"IPAddressAllow=127.0.0.1", "TemporaryFileSystem=/var:ro /etc:ro " + WorkDir + ":mode=1777,size=256M",
		"SystemCallFilter=@system-service", "SystemCallErrorNumber=EPERM", "SystemCallArchitectures=native",
		"MemoryMax=1G", "OOMPolicy=continue", "OOMScoreAdjust=1000", "TasksMax=256", "LimitCORE=0", "TimeoutStopSec=5",
		fmt.Sprintf("RuntimeMaxSec=%.0f", (j.Timeout + 2*margin).Seconds()),
	}
}
