package pxe

import (
	"net"
	"time"

	"roost/pxe/dhcp"
)

// Foreign is another DHCP server on the network.
type Foreign = dhcp.Foreign

// State reports conditions that may need an operator's attention.
type State struct {
	// foreign DHCP servers by interface, in Own mode; an interface is absent until its first probe
	Foreign map[string][]Foreign
	// free addresses by interface; the minimum if the interface has several networks
	Free map[string]int
	// machines that booted at least Repeats times, by MAC address, with the start of the oldest of their last Repeats
	// boots
	Repeated map[string]time.Time
	// when each installed machine last tried to boot from the network, by MAC address
	FromDisk map[string]time.Time
}

// Repeats is the number of boots after which a machine appears in [State.Repeated].
const Repeats = 5

// State returns the current state of the server.
func (s *Server) State() State {
	now := time.Now()
	out := State{Foreign: map[string][]Foreign{}, Free: map[string]int{}, Repeated: s.clients.repeated()}
	out.FromDisk = s.clients.fromDisk()
	s.mu.Lock()
	for name, found := range s.foreign {
		out.Foreign[name] = found
	}
	s.mu.Unlock()
	index := 0
	for _, iface := range s.config.Interfaces {
		if iface.Mode != Own {
			continue
		}
		for _, network := range append([]Network{iface.Network}, iface.Relayed...) {
			if network.First.IsValid() {
				free := s.leases.Free(now, index)
				if least, known := out.Free[iface.Name]; !known || free < least {
					out.Free[iface.Name] = free
				}
			}
			index++
		}
	}
	return out
}

// setForeign records the foreign servers found on an interface.
func (s *Server) setForeign(name string, found []Foreign) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.foreign[name] = found
}

// repeated returns the machines with [Repeats] boots, and when the first of these began.
func (r *clientTable) repeated() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]time.Time{}
	for mac, v := range r.byMAC {
		if len(v.boots) == Repeats {
			out[net.HardwareAddr(mac).String()] = v.boots[0]
		}
	}
	return out
}

// fromDisk returns when each installed machine was last refused.
func (r *clientTable) fromDisk() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]time.Time{}
	for mac, v := range r.byMAC {
		if !v.refused.IsZero() {
			out[net.HardwareAddr(mac).String()] = v.refused
		}
	}
	return out
}

// begin records the start of a new boot.
func (v *session) begin(now time.Time) {
	v.began = now
	v.fetched = false
	v.boots = append(v.boots[max(0, len(v.boots)-Repeats+1):], now)
}
