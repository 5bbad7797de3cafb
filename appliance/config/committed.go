package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Files of the state with the last committed configuration, and with the one before it.
const (
	lastFile   = linux.ConfigFile
	formerFile = "config.former.json"
)

// last is the last committed configuration as it is stored.
type last struct {
	spec.Config
	Trial   bool  `json:"trial,omitempty"`   // its network was not seen to reach the site
	Refused int64 `json:"refused,omitempty"` // revision after it that made the site unreachable

	Peers []netip.AddrPort `json:"peers,omitempty"` // against which the network is tried
	Cause string           `json:"cause,omitempty"` // why the refused one failed its trial; empty: the site was silent
}

// Committed returns the configuration that this machine uses: the last committed one or, where the running release
// cannot use that, the one before. It is nil when there is none. The error says why it is not the last.
func Committed(read func(name string) ([]byte, error)) (*spec.Config, error) {
	c, err := usable(read, lastFile)
	if err == nil {
		return c, nil
	}
	if former, other := usable(read, formerFile); other == nil && former != nil {
		return former, fmt.Errorf("%w; the one before it stays", err)
	}
	return nil, err
}

// usable reads a configuration; nil when there is none.
func usable(read func(name string) ([]byte, error), name string) (*spec.Config, error) {
	b, err := read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	c := &spec.Config{}
	if err == nil {
		err = json.Unmarshal(b, c)
	}
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use the committed configuration: %w", err)
	}
	return c, nil
}
