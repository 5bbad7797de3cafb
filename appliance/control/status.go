package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/images/durable"
)

const (
	// UnitName is the systemd unit of the control plane.
	UnitName          = "roost-control.service"
	controlStatusFile = "run/roost/control/status.json" // its directory outlives the unit, until the next boot
)

// status is the file through which the control plane reports to the daemon on the same host.
type status struct {
	Process int    `json:"process"`           // process ID
	Error   string `json:"trouble,omitempty"` // frozen: JSON name; why it is out of service, or why it exited

	Conditions []api.Condition `json:"wrong,omitempty"` // this host's conditions, for the daemon to report
	Hung       []time.Time     `json:"hung,omitempty"`  // times when the watchdog killed it

	SkipsRelease bool `json:"skipsRelease,omitempty"` // see [SkipsRelease]

	root    string
	mu      sync.Mutex // guards all other fields except root
	written bool       // the file is up to date
}

// setError writes the current error, which is nil if there is none.
func (s *status) setError(log *slog.Logger, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.written || text != s.Error {
		s.Error = text
		s.write(log)
	}
}

// setConditions writes this host's conditions.
func (s *status) setConditions(log *slog.Logger, conditions []api.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.written || !slices.Equal(conditions, s.Conditions) {
		s.Conditions = conditions
		s.write(log)
	}
}

func (s *status) write(log *slog.Logger) {
	s.Process = os.Getpid()
	b, err := json.Marshal(s)
	if err == nil {
		err = linux.Replace(filepath.Join("/", s.root, controlStatusFile), b, 0o644)
	}
	s.written = err == nil
	if !s.written {
		log.Warn("cannot write the state of the control plane", "error", err)
	}
}

// readStatus returns the last status that the control plane wrote. It may have exited since.
func readStatus(root string) (s *status, err error) {
	s = &status{}
	path := filepath.Join("/", root, controlStatusFile)
	if _, err := durable.ReadJSON(os.ReadFile, path, s); err != nil {
		return s, fmt.Errorf("cannot read the state of the control plane: %w", err)
	}
	return s, nil
}

// units reads the states of systemd units. linux.Machine implements it.
type units interface {
	UnitState(ctx context.Context, unit string) (string, error)
}

// Check returns an error if this host's control plane is not in service.
func Check(ctx context.Context, machine units, root string) error {
	last, err := readStatus(root)
	if err != nil {
		return err
	}
	switch state, err := machine.UnitState(ctx, UnitName); {
	case err != nil:
		return err
	case state != "active" && last.Error != "":
		return fmt.Errorf("the control plane does not run: %s", last.Error)
	case state != "active":
		return fmt.Errorf("the control plane does not run: %s is %s; see roost host logs HOST --unit %[1]s",
			UnitName, state)
	case last.Error != "":
		return errors.New(last.Error)
	}
	return nil
}

// LastError returns the last error that this host's control plane reported, or "" if there is none.
func LastError(root string) string {
	last, err := readStatus(root)
	if err != nil {
		return ""
	}
	return last.Error
}

// Conditions returns the conditions that this host's control plane has reported.
func Conditions(root string) ([]api.Condition, error) {
	last, err := readStatus(root)
	return last.Conditions, err
}

// Memory returns the resident memory of the control plane in bytes, or 0 if it is not running.
func Memory(machine linux.Machine) int64 {
	last, err := readStatus(machine.Root)
	if err != nil || last.Process == 0 {
		return 0
	}
	n, _ := machine.ResidentOf(last.Process) // it may have exited
	return n
}
