package guard

import (
	"hash"
	"slices"
	"time"

	"roost/appliance/api"
)

const (
	nonceLifetime = 5 * time.Second
	// The time that hosts have to return. The ports of a switch come up one by one, and hosts boot at different speeds.
	outageGrace = time.Minute
	startGrace  = 5 * time.Minute
)

// voter answers heartbeats.
type voter struct {
	process  uint64 // see [nonce]
	clients  map[id]*client
	bootTime time.Duration
}

// client is a voter's state of one host.
type client struct {
	host       string
	mac        hash.Hash
	revocation api.Revocation

	added    time.Duration
	boot     id            // boot ID of the last heartbeat
	sent     time.Duration // time of the last heartbeat, by the host's clock
	silentAt time.Duration // the host counts as silent from this time
	awaited  time.Duration // time until which its silence is no failure
	granted  time.Duration // time of the last renewal
}

func (v *voter) configure(now time.Duration, secret []byte, orders *api.VoterOrders) {
	known := v.clients
	v.clients = nil
	if orders == nil {
		return
	}
	v.clients = map[id]*client{}
	v.bootTime = orders.BootTime
	for _, host := range orders.Hosts {
		c := known[idOf(host)]
		if c == nil {
			c = &client{host: host, mac: newMAC(Key(secret, host)), added: now, granted: now, awaited: now + startGrace}
		}
		v.clients[idOf(host)] = c
		c.revocation = orders.Revocations[host]
	}
}

// answer returns the answer to the heartbeat p with the encoding b, or nil.
func (v *voter) answer(now time.Duration, p packet, b []byte) []byte {
	c := v.clients[p.host]
	if c == nil || !authentic(c.mac, b) {
		return nil
	}
	fresh := p.nonce.process == v.process && now-p.nonce.issued < nonceLifetime
	if fresh && (p.boot != c.boot || p.sent > c.sent) { // otherwise a replay, or the same one over another path
		c.boot = p.boot
		c.sent = p.sent
		c.silentAt = now + PathTimeout
		c.awaited = 0
	}
	p.nonce = (nonce{v.process, now})
	switch {
	case !fresh:
		p.kind = challenge
	case c.revocation.Fence != "" && idOf(c.revocation.BootID) == p.boot:
		p.kind = refused
	default:
		p.kind = granted
		c.granted = now
	}
	return p.seal(c.mac)
}

// observe returns the voter's status. isolated means that it does not reach a majority of the voters itself.
func (v *voter) observe(now time.Duration, isolated bool) *api.VoterStatus {
	if v.clients == nil {
		return nil
	}
	out := &api.VoterStatus{}
	for _, c := range v.clients {
		if isolated {
			c.awaited = max(c.awaited, now+outageGrace)
		}
		switch {
		case now < c.silentAt:
		case now < c.awaited:
			out.Awaited = append(out.Awaited, c.host)
		default:
			out.Silent = append(out.Silent, c.host)
		}
		if c.silentAt == 0 && now-c.added < v.bootTime {
			out.Booting = append(out.Booting, c.host)
		}
		if c.revocation.Fence != "" && now-c.granted >= c.revocation.Wait {
			out.Expired = append(out.Expired, c.revocation.Fence)
		}
	}
	for _, list := range [][]string{out.Silent, out.Awaited, out.Expired, out.Booting} {
		slices.Sort(list)
	}
	return out
}
