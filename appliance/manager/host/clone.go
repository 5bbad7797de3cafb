package host

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// Every machine that runs a copy of a host's disk has the host's key, so only the boot ID distinguishes them. One of
// them owns the host: its reports are stored and answered. Reports from the others are refused while the owner is
// alive.

const (
	// cloneTakeover is how long the owner must be silent before a known clone replaces it. A reboot takes less.
	cloneTakeover = 15 * time.Minute
	// missedHeartbeats is the same for a machine that is not known to be a clone: the disk may just have been moved.
	missedHeartbeats = 3
	formerKept       = 4
)

// machine is one boot of a machine that reports as a host.
type machine struct {
	boot     string
	hardware string // description for messages
}

// machines tracks the machines that report as one host.
type machines struct {
	owner  machine
	former []machine // previous owners, the oldest first

	conflict
}

// conflict is the last refused machine; the zero value is none.
type conflict struct {
	refused    machine
	refusedAt  time.Time
	ownerSince bool // the owner has reported since the first refusal
	cloned     bool // the other machine reported after that, so both are running
}

// admit returns an error if a report does not come from the machine that owns the host.
func (m *Manager) admit(h *api.Host, r *api.Report) error {
	if h.Phase != api.InService || h.BootID == "" || r.BootID == "" {
		return nil
	}
	now := m.config.Now()
	last := m.last(h.ID)
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.contacts[h.ID]
	timeout := min(missedHeartbeats*m.config.Interval, m.config.Offline)
	if now.Sub(c.refusedAt) > m.config.Offline {
		c.conflict = conflict{}
	}
	switch {
	case c.cloned:
		timeout = cloneTakeover
	case h.Availability == api.Offline && c.owner.boot == "":
		timeout = 0 // it went offline under another controller
	}
	admitted := c.admit(h, r, now.Sub(last) < timeout, now)
	m.contacts[h.ID] = c
	if admitted {
		return nil
	}
	return api.Conflict.Errorf("cannot accept report: another machine (%s) is running as host %s; "+
		"if this one has a copy of its disk, wipe the disk and start this machine from the network",
		c.owner.hardware, h.Name)
}

// admit reports whether the sender of a report is or becomes the owner. alive is true if the owner still reports.
func (s *machines) admit(h *api.Host, r *api.Report, alive bool, now time.Time) bool {
	if s.owner.boot == "" {
		s.owner = machine{h.BootID, describeHardware(h)}
	}
	if r.BootID == s.owner.boot {
		s.ownerSince = !s.refusedAt.IsZero()
		return true
	}
	// A replaced boot ID never returns, unless it belongs to another machine.
	before := slices.IndexFunc(s.former, func(m machine) bool { return m.boot == r.BootID })
	sender := machine{r.BootID, s.owner.hardware}
	another := before >= 0
	original := false
	if another {
		sender = s.former[before]
	}
	if r.Inventory != nil { // included in each report until one is accepted
		var reported api.Host
		r.Inventory.Describe(&reported)
		sender.hardware = describeHardware(&reported)
		another = another || !sameHardware(h, &reported)
		original = slices.Contains(reported.MACs, h.BootMAC) && !slices.Contains(h.MACs, h.BootMAC)
	}
	if another && alive && !original { // the machine that was installed has precedence
		s.refused = sender
		s.refusedAt = now
		s.cloned = s.ownerSince
		return false
	}
	if sender.boot == s.refused.boot {
		s.conflict = conflict{}
	}
	s.former = append(s.former[max(0, len(s.former)-formerKept+1):], s.owner)
	s.owner = sender
	return true
}

// sameHardware reports whether two records may describe the same machine.
func sameHardware(a, b *api.Host) bool {
	if a.Serial != "" && b.Serial != "" && a.Serial != b.Serial {
		return false
	}
	return len(a.MACs) == 0 || len(b.MACs) == 0 ||
		slices.ContainsFunc(a.MACs, func(mac string) bool { return slices.Contains(b.MACs, mac) })
}

func describeHardware(h *api.Host) string {
	var parts []string
	if h.Serial != "" {
		parts = append(parts, "serial number "+h.Serial)
	}
	if len(h.MACs) > 0 {
		parts = append(parts, "MAC address "+h.MACs[0])
	}
	return cmp.Or(strings.Join(parts, ", "), "unknown hardware")
}
