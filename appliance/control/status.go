package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
)

const (
	UnitName          = "roost-control.service"
	controlStatusFile = "run/roost/control/status.json" // its directory outlives the unit, until the machine restarts
)

// status is what the control plane leaves for the daemon on the same machine.
type status struct {
	Process int    `json:"process"`           // id
	Trouble string `json:"trouble,omitempty"` // what it cannot do, or why it ended

	Wrong []api.Condition `json:"wrong,omitempty"` // on this host, for the daemon to report
	Hung  []time.Time     `json:"hung,omitempty"`  // when it hung, so that the watchdog ended it

	root string
	mu   sync.Mutex // guards the fields above, but root, and told
	told bool       // the file is there and says this
}

// tell writes what the trouble is now, nil when there is none.
func (s *status) tell(log *slog.Logger, trouble error) {
	text := ""
	if trouble != nil {
		text = trouble.Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.told || text != s.Trouble {
		s.Trouble = text
		s.write(log)
	}
}

// find writes what is wrong on this host.
func (s *status) find(log *slog.Logger, wrong []api.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.told || !slices.Equal(wrong, s.Wrong) {
		s.Wrong = wrong
		s.write(log)
	}
}

func (s *status) write(log *slog.Logger) {
	s.Process = os.Getpid()
	b, err := json.Marshal(s)
	if err == nil {
		err = linux.Replace(filepath.Join("/", s.root, controlStatusFile), b, 0o644)
	}
	if s.told = err == nil; !s.told {
		log.Warn("cannot tell the state of the control plane", "error", err)
	}
}

// readStatus returns what the control plane said last; it may have ended since.
func readStatus(root string) (s *status, err error) {
	s = &status{}
	b, err := os.ReadFile(filepath.Join("/", root, controlStatusFile))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(b, s)
	}
	if err != nil {
		return s, fmt.Errorf("cannot read the state of the control plane: %w", err)
	}
	return s, nil
}

// units knows the states of systemd units; linux.Machine does.
type units interface {
	UnitState(ctx context.Context, unit string) (string, error)
}

// Trouble returns what is wrong with the control plane of this machine, nil when all is well.
func Trouble(ctx context.Context, machine units, root string) error {
	said, err := readStatus(root)
	if err != nil {
		return err
	}
	switch state, err := machine.UnitState(ctx, UnitName); {
	case err != nil:
		return err
	case state != "active" && said.Trouble != "":
		return fmt.Errorf("the control plane does not run: %s", said.Trouble)
	case state != "active":
		return fmt.Errorf(
			"the control plane does not run: %s is %s; journalctl -u %s says more",
			UnitName,
			state,
			UnitName,
		)
	case said.Trouble != "":
		return errors.New(said.Trouble)
	}
	return nil
}

// Said returns what the control plane of this machine last reported as wrong; empty when nothing is.
func Said(root string) string {
	said, err := readStatus(root)
	if err != nil {
		return ""
	}
	return said.Trouble
}

// Wrong returns what the control plane of this machine finds wrong on it.
func Wrong(root string) ([]api.Condition, error) {
	said, err := readStatus(root)
	return said.Wrong, err
}

// Memory returns the resident memory of the control plane in bytes, 0 where none runs.
func Memory(machine linux.Machine) int64 {
	said, err := readStatus(machine.Root)
	if err != nil || said.Process == 0 {
		return 0
	}
	n, _ := machine.ResidentOf(said.Process) // it may have ended
	return n
}
