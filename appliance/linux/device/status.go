package device

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/durable"
)

// Files, relative to the root. Like the state of the hardware, those in /run last for one boot.
const (
	requestFile = "run/roost/devices/request.json"
	statusFile  = "run/roost/devices/status.json"
	historyDir  = linux.StateDir + "/devices"
	historyFile = "history.json"
)

// Function is a PCI function that is ready for its owner.
type Function struct {
	api.Device // address, IDs, NUMA node and IOMMU group

	Entry  spec.Device `json:"entry"`            // the entry of the configuration that yields it
	Index  int         `json:"index"`            // number of the virtual function
	Netdev string      `json:"netdev,omitempty"` // network interface of the physical function, if it has one
	Nodes  []string    `json:"nodes,omitempty"`  // device nodes that a program opens to use it
}

// ErrNotApplied means that the host has not processed its list of devices yet.
var ErrNotApplied = errors.New("the host's devices are not bound yet")

// Bound returns the functions of an owner on the host at root, in the order of the entries and then by number. It
// returns [ErrNotApplied] until the host has processed the devices of c, which normally takes seconds. A device that
// cannot be bound has an alarm, and is omitted.
func Bound(root string, c *spec.Config, owner spec.Owner) ([]Function, error) {
	want := c.Devices.For(owner)
	if len(want) == 0 {
		return nil, nil
	}
	s, err := readStatus(root)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(s.Devices.For(owner), want) {
		return nil, ErrNotApplied
	}
	return s.functionsOf(owner), nil
}

// request is the input of the [Binder].
type request struct {
	Config  *spec.Config `json:"config"`
	Host    string       `json:"host"`    // host ID
	Disk    string       `json:"disk"`    // system disk
	Drained bool         `json:"drained"` // the host is locked, and its workloads have left
	Early   bool         `json:"early"`   // the host has just booted
}

// status is the result of the [Binder]. Its maps are keyed by PCI address.
type status struct {
	Devices   spec.Devices           `json:"devices"` // the list that was processed
	Functions []Function             `json:"functions"`
	Problems  []problem              `json:"problems"`
	Held      map[string]spec.Device `json:"held"`   // the entries with which cards were changed
	Failed    map[string]problem     `json:"failed"` // the binds that failed and were undone
}

// problem is the reason that an entry is not in effect.
type problem struct {
	Entry spec.Device `json:"entry"`
	Kind  string      `json:"kind"` // kind of the alarm
	Text  string      `json:"text"`
}

// Kinds of alarms.
const (
	missing = "device-missing"
	failed  = "device-failed"
	pending = "device-pending"
)

func readStatus(root string) (*status, error) {
	s := &status{Held: map[string]spec.Device{}, Failed: map[string]problem{}}
	return s, readFile(root, statusFile, s)
}

func (s *status) functionsOf(owner spec.Owner) []Function {
	return slices.DeleteFunc(slices.Clone(s.Functions), func(f Function) bool { return f.Entry.For != owner })
}

// readFile leaves value unchanged if the file does not exist.
func readFile(root, name string, value any) error {
	if _, err := durable.ReadJSON(linux.ReadOnly(filepath.Join("/", root)).Read, name, value); err != nil {
		return fmt.Errorf("cannot read the state of devices: %w", err)
	}
	return nil
}

func writeFile(root, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return linux.Replace(filepath.Join("/", root, name), text, 0o600)
}
