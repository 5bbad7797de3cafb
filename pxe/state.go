package pxe

import (
	"net"
	"time"

	"roost/pxe/dhcp"
)

// Foreign is a DHCP server that is not ours.
type Foreign = dhcp.Foreign

// State is what somebody may have to act on.
type State struct {
	// DHCP servers beside ours on networks of our own, by interface. One that was not looked at yet is not in it
	Foreign map[string][]Foreign
	// addresses that are left for new machines, by interface; of several networks on one, those of the shortest
	Free map[string]int
	// machines that booted so often in a row as Repeats says, by MAC address, with the time when the first of these
	// boots began
	Repeated map[string]time.Time
	// when each installed machine last tried to boot from the network, by MAC address
	FromDisk map[string]time.Time
}

// Repeats is the number of boots after which a machine is in [State].
const Repeats = 5

// State returns how the server stands now.
func (s *Server) State() State {
	now := time.Now()
	out := State{Foreign: map[string][]Foreign{}, Free: map[string]int{}, Repeated: s.roster.repeated()}
	out.FromDisk = s.roster.fromDisk()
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

// met keeps who else answered on an interface.
func (s *Server) met(name string, found []Foreign) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.foreign[name] = found
}

// repeated returns the machines with [Repeats] boots, and when the first of these began.
func (r *roster) repeated() map[string]time.Time {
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
func (r *roster) fromDisk() map[string]time.Time {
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

// begin notes that a machine begins another boot.
func (v *visit) begin(now time.Time) {
	v.began, v.fetched = now, false
	v.boots = append(v.boots[max(0, len(v.boots)-Repeats+1):], now)
}
