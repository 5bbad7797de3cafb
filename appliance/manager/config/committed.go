package config

import (
	"fmt"
	"net/netip"

	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/durable"
)

// State files with the last committed configuration and the previous one.
const (
	lastFile     = linux.ConfigFile
	previousFile = "config.former.json"
)

// committed is the stored form of the last committed configuration.
type committed struct {
	spec.Config
	Trial   bool  `json:"trial,omitempty"`   // its network is not confirmed yet
	Refused int64 `json:"refused,omitempty"` // later revision that made the site unreachable

	Peers []netip.AddrPort `json:"peers,omitempty"` // peers against which the network is verified
	Cause string           `json:"cause,omitempty"` // reason for Refused; empty: the site did not respond

	Held *spec.Config `json:"held,omitempty"` // later revision, which applies except for its network
}

// Committed returns the configuration that this machine uses: the last committed one or, if the running release cannot
// use that, the previous one. It returns nil if there is none. The error explains why the last one is not used.
func Committed(read func(name string) ([]byte, error)) (*spec.Config, error) {
	c, err := load(read, lastFile)
	if err == nil {
		return c, nil
	}
	if previous, prevErr := load(read, previousFile); prevErr == nil && previous != nil {
		return previous, fmt.Errorf("%w; keeping the previous one", err)
	}
	return nil, err
}

// load reads and validates a configuration. It returns nil if there is none.
func load(read func(name string) ([]byte, error), name string) (*spec.Config, error) {
	c := &spec.Config{}
	found, err := durable.ReadJSON(read, name, c)
	if !found && err == nil {
		return nil, nil
	}
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use the committed configuration: %w", err)
	}
	return c, nil
}

// HasConfirmedNetwork reports whether this machine uses a network section that has passed its trial.
func HasConfirmedNetwork(read func(name string) ([]byte, error)) bool {
	var last committed
	_, err := durable.ReadJSON(read, lastFile, &last)
	return err == nil && last.NeedsNetworkSupport() && !last.Trial
}
