package pxe

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"roost/pxe/dhcp"
)

// clientTable stores the DHCP data of each machine, so that TFTP and HTTP can identify a client by its address. It is
// in memory only: a machine that was booting during a server restart starts over.
type clientTable struct {
	mu        sync.Mutex
	byMAC     map[string]*session
	byAddress map[netip.Addr]*session
}

// session is the latest boot of one machine.
type session struct {
	client  Client
	began   time.Time
	boots   []time.Time // start times of the most recent boots
	seen    time.Time
	refused time.Time // last refusal because the machine is installed
	fetched bool      // a file was downloaded, so the next firmware DISCOVER is a new boot
	started bool      // the initrd of a release has got a lease
}

const (
	maxSessions    = 16384
	sessionTimeout = 15 * time.Minute // idle time after which TFTP and HTTP forget a proxied machine
	newBootAfter   = 2 * time.Minute  // idle time after which a DISCOVER counts as a new boot
)

func newClientTable() *clientTable {
	return &clientTable{byMAC: map[string]*session{}, byAddress: map[netip.Addr]*session{}}
}

// observe records a DHCP packet from c and its current address.
func (r *clientTable) observe(now time.Time, step dhcp.Step, c Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.byMAC[string(c.MAC)]
	if v == nil {
		r.evict(now)
		v = &session{seen: now}
		v.begin(now)
		r.byMAC[string(c.MAC)] = v
	}
	firmware := c.Method != dhcp.Initrd && c.Method != dhcp.IPXE && c.Method != dhcp.IPXEUEFI
	if step == dhcp.Discovered && firmware && (v.fetched || now.Sub(v.seen) > newBootAfter) {
		v.begin(now)
	}
	if step == dhcp.FromDisk {
		v.refused = now
	}
	if step == dhcp.Acked && c.Method == dhcp.Initrd {
		v.started = true
	}
	had := v.client.Address
	v.client = merge(v.client, c)
	v.seen = now
	if step != dhcp.Requested && step != dhcp.Acked && step != dhcp.Binl {
		v.client.Address = had // not assigned yet
		return
	}
	if had != c.Address && r.byAddress[had] == v {
		delete(r.byAddress, had)
	}
	if c.Address.IsValid() {
		r.byAddress[c.Address] = v
	}
}

// merge fills in fields that the newer packet omits: the initrd sends no UUID, and on amd64 no architecture.
func merge(old, c Client) Client {
	if c.UUID == "" {
		c.UUID = old.UUID
	}
	if !c.HasArch {
		c.Arch = old.Arch
		c.HasArch = old.HasArch
	}
	return c
}

// complete fills in c from earlier packets of the same machine.
func (r *clientTable) complete(c Client) Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.byMAC[string(c.MAC)]; v != nil {
		return merge(v.client, c)
	}
	return c
}

// evict removes sessions if the table is full.
func (r *clientTable) evict(now time.Time) {
	if len(r.byMAC) < maxSessions {
		return
	}
	oldest := ""
	when := now
	for mac, v := range r.byMAC {
		if now.Sub(v.seen) > sessionTimeout {
			r.drop(mac)
		} else if v.seen.Before(when) {
			oldest = mac
			when = v.seen
		}
	}
	if len(r.byMAC) >= maxSessions {
		r.drop(oldest)
	}
}

func (r *clientTable) drop(mac string) {
	v := r.byMAC[mac]
	if v == nil {
		return
	}
	delete(r.byMAC, mac)
	if r.byAddress[v.client.Address] == v {
		delete(r.byAddress, v.client.Address)
	}
}

// byIP returns the machine that was last seen with address.
func (r *clientTable) byIP(now time.Time, address netip.Addr) (Client, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.byAddress[address]
	if v == nil || now.Sub(v.seen) > sessionTimeout {
		return Client{}, false
	}
	v.seen = now
	return v.client, true
}

// byHardwareAddr returns the machine with the given MAC.
func (r *clientTable) byHardwareAddr(now time.Time, mac net.HardwareAddr) (Client, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.byMAC[string(mac)]
	if v == nil || now.Sub(v.seen) > sessionTimeout {
		return Client{}, false
	}
	v.seen = now
	return v.client, true
}

// startedRecently reports whether a machine has just started a release from this server.
func (r *clientTable) startedRecently(now time.Time, mac net.HardwareAddr) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.byMAC[string(mac)]
	return v != nil && v.started && now.Sub(v.seen) <= sessionTimeout
}

// fetched records that a machine downloaded a file.
func (r *clientTable) fetched(c Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.byMAC[string(c.MAC)]; v != nil {
		v.fetched = true
	}
}

func (r *clientTable) began(c Client) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.byMAC[string(c.MAC)]; v != nil {
		return v.began
	}
	return time.Time{}
}
