package spec

import (
	"encoding/json"
	"strings"
)

// minForwardDelay is the shortest forward delay in seconds that the kernel allows with STP.
const minForwardDelay = 2

// BridgeParameters are the settings of a bridge.
type BridgeParameters struct {
	// STP enables the Spanning Tree Protocol. If unset, it is on for a bridge that has parameters, as in netplan.
	STP bool `json:"stp,omitempty"`
	// ForwardDelay is the time in seconds of each of STP's listening and learning states, 15 if unset.
	ForwardDelay int `json:"forward-delay,omitempty" minimum:"0" maximum:"20" example:"4"`

	// NoSTP stands for stp: false, as opposed to an omitted field. STP takes precedence.
	NoSTP bool `json:"-"`

	noDelay bool   // forward-delay is 0, as opposed to omitted
	empty   bool   // the mapping is present, but has no fields
	unknown string // a field of the mapping that this release does not have
}

// bridgeFields is the JSON form of [BridgeParameters]. In netplan, a zero value differs from an omitted one.
type bridgeFields struct {
	STP          *bool `json:"stp,omitempty"`
	ForwardDelay *int  `json:"forward-delay,omitempty"`
}

// MarshalJSON keeps the zero values that were written.
func (p BridgeParameters) MarshalJSON() ([]byte, error) {
	var f bridgeFields
	if p.STP || p.NoSTP {
		f.STP = &p.STP
	}
	if p.ForwardDelay != 0 || p.noDelay {
		f.ForwardDelay = &p.ForwardDelay
	}
	return json.Marshal(f)
}

// UnmarshalJSON records the zero values that are written. An unknown field fails validation, but not decoding, because
// a later release may have stored it.
func (p *BridgeParameters) UnmarshalJSON(text []byte) error {
	var f bridgeFields
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &f); err != nil || json.Unmarshal(text, &all) != nil || all == nil {
		return err
	}
	*p = BridgeParameters{empty: f == bridgeFields{}}
	if f.STP != nil {
		p.STP = *f.STP
		p.NoSTP = !*f.STP
	}
	if f.ForwardDelay != nil {
		p.ForwardDelay = *f.ForwardDelay
		p.noDelay = *f.ForwardDelay == 0
	}
	for name := range sorted(all) {
		if !strings.EqualFold(name, "stp") && !strings.EqualFold(name, "forward-delay") {
			p.unknown = name
		}
	}
	return nil
}
