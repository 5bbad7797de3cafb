package api

import (
	"net"
	"net/netip"
	"regexp"
	"strconv"
)

// PingRequest asks a host to test its connection to another machine.
type PingRequest struct {
	// Name or address of the machine. With a port, as in nas.example:445, the host also opens a TCP connection.
	Target string `json:"target"`
	// Size of the IP packets in bytes, from 128 to 9216; they may not be fragmented. The default is small packets.
	MTU int `json:"mtu,omitempty"`
}

var dnsName = regexp.MustCompile(`^([A-Za-z0-9_][A-Za-z0-9_-]{0,62}\.)*[A-Za-z0-9_][A-Za-z0-9_-]{0,62}\.?$`)

// Parse validates the request, and returns the name or address of its target, and its port or 0.
func (r *PingRequest) Parse() (name string, port uint16, err error) {
	if r.MTU != 0 && (r.MTU < 128 || r.MTU > 9216) {
		return "", 0, Invalid.Errorf("cannot ping with the MTU %d: want 128 to 9216, such as 1500", r.MTU)
	}
	invalid := Invalid.Errorf("cannot ping %.80q: want a name or an address, and optionally a port from 1 to 65535, "+
		"such as nas.example:445 or [2001:db8::1]:443", r.Target)
	name = r.Target
	if host, service, err := net.SplitHostPort(r.Target); err == nil {
		number, err := strconv.ParseUint(service, 10, 16)
		if err != nil || number == 0 {
			return "", 0, invalid
		}
		name = host
		port = uint16(number)
	}
	address, err := netip.ParseAddr(name)
	isAddress := err == nil && address.Zone() == ""
	if len(name) > 253 || !isAddress && !dnsName.MatchString(name) {
		return "", 0, invalid
	}
	return name, port, nil
}

// PingResult is the outcome of a [PingRequest].
type PingResult struct {
	// The TCP connection was accepted or, if the target has no port, it has answered a ping.
	Reachable bool       `json:"reachable"`
	Steps     []PingStep `json:"steps"` // the steps that the host has taken, in order
}

// PingStep is one step of the test of a connection.
type PingStep struct {
	Name   string `json:"name" enum:"lookup,route,ping,tcp"` // name of the step
	OK     bool   `json:"ok"`                                // the step has succeeded
	Detail string `json:"detail"`                            // its result
}
