package hub

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/rest"
	"roost/appliance/setup"
)

// Anyone can pose as a spare, so their number is limited. A machine with a valid one-time key counts only for its site.
const (
	maxSpares       = 1000
	maxSourceSpares = 32
	maxSiteMachines = 4
	machineTimeout  = 3 * setup.RenewInterval
)

// machine is a machine that waits for its installation. It is not stored, because it repeats its request.
type machine struct {
	api.WaitingMachine
	site *site // site whose medium it claims to have booted; may be nil
	seen time.Time
	idle chan net.Conn // holds its idle call, if it has one
	// The keys of the admins who have called it. After the first call, it may pull releases.
	callers []string
}

// calls reports whether the machine has the valid one-time key of a site.
func (m *machine) calls() bool { return m.site != nil && !m.Spent }

func (m *machine) closeIdle() {
	select {
	case conn := <-m.idle:
		conn.Close()
	default:
	}
}

func (h *Hub) machineRoutes() []*route {
	return []*route{
		on(http.MethodGet, "/v1/machines", reader, "listMachines", h.listMachines).reads("after", "limit"),
		stream(http.MethodPost, "/v1/machines/{machine}/calls", admin, "callMachine", rest.Bytes, h.callMachine).
			takes(rest.Bytes).audited("call machine").allGroups().withKey(),
		on(http.MethodPut, "/v1/link/machine", anyone, "announceMachine", h.announceMachine).
			reads("root", "proof", "model", "serial", "sealed"),
		stream(http.MethodPost, "/v1/link/machine/calls", anyone, "awaitCall", rest.Bytes, h.awaitCall).
			takes(rest.Bytes),
	}
}

func (h *Hub) announceMachine(c *call, _ *nothing) (out api.WaitingMachine, err error) {
	if c.peer.key == "" {
		return out, api.Denied.Errorf("cannot list machine: the connection has no client certificate")
	}
	next := machine{seen: h.config.Now(), idle: make(chan net.Conn, 1)}
	next.Key = c.peer.key
	next.Fingerprint = setup.Fingerprint(c.peer.key)
	next.Since = next.seen
	next.Model = api.Sanitize(c.query("model"), maxName)
	next.Serial = api.Sanitize(c.query("serial"), maxName)
	next.Sealed = api.Sanitize(c.query("sealed"), maxName)
	next.Source, _, _ = net.SplitHostPort(c.request.RemoteAddr)
	proof, _ := base64.RawURLEncoding.DecodeString(c.query("proof"))
	next.site = h.sites[c.query("root")]
	if next.site != nil {
		next.Site = next.site.name
		next.Spent = setup.CheckProof(next.site.plan, next.Key, proof) != nil
	}
	known := h.machines[next.Key]
	if known != nil {
		next.Since = known.Since
		next.idle = known.idle
		next.callers = known.callers
	}
	if known == nil || known.calls() != next.calls() || known.site != next.site {
		if err := h.checkMachines(&next); err != nil {
			return out, err
		}
	}
	h.machines[next.Key] = &next
	if next.calls() {
		next.site.calling = cmp.Or(next.site.calling, next.Since)
	}
	return next.WaitingMachine, nil
}

// checkMachines returns an error if the list has no room for another machine.
func (h *Hub) checkMachines(next *machine) error {
	var spares, source, site int
	from := network(next.Source)
	for _, m := range h.machines {
		if m.calls() && m.site == next.site {
			site++
		} else if !m.calls() {
			spares++
			if network(m.Source) == from {
				source++
			}
		}
	}
	if next.calls() && site >= maxSiteMachines || !next.calls() && (spares >= maxSpares || source >= maxSourceSpares) {
		return api.Busy.Errorf("cannot list machine: too many others are waiting at the hub")
	}
	return nil
}

// network returns the addresses that count as one source. A single IPv6 host can use all of a /64.
func network(source string) netip.Prefix {
	address, _ := netip.ParseAddr(source) // all invalid ones count as one
	address = address.Unmap()
	prefix, _ := address.Prefix(min(address.BitLen(), 64))
	return prefix
}

// dropMachines forgets the machines that have stopped their requests, and updates which sites are calling.
func (h *Hub) dropMachines(now time.Time) {
	for _, s := range h.byName {
		s.calling = time.Time{}
	}
	for key, m := range h.machines {
		if now.Sub(m.seen) > machineTimeout {
			m.closeIdle()
			delete(h.machines, key)
		} else if m.calls() && (m.site.calling.IsZero() || m.Since.Before(m.site.calling)) {
			m.site.calling = m.Since
		}
	}
}

// awaitCall holds a machine's idle call in place of its previous one.
func (h *Hub) awaitCall(c *call, w http.ResponseWriter) error {
	near, far := net.Pipe()
	h.mu.Lock()
	m := h.machines[c.peer.key]
	if m != nil {
		m.closeIdle()
		m.idle <- far
	}
	h.mu.Unlock()
	if m == nil {
		return api.NotFound.Errorf("cannot accept call: the machine has not announced itself")
	}
	link.Serve(w, c.request, near, link.SiteFrames)
	return nil
}

// callMachine connects an admin to a machine, and copies bytes that the hub cannot read.
func (h *Hub) callMachine(c *call, w http.ResponseWriter) error {
	idle, err := h.findMachine(c)
	c.action = ""
	if err != nil { // failures are not audited, because a client polls while the machine restarts
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, link.Timeout/3)
	defer cancel()
	select {
	case conn := <-idle:
		link.Serve(w, c.request, conn, link.PersonFrames)
		return nil
	case <-ctx.Done():
		return api.Busy.Errorf("cannot call the machine: it does not respond")
	}
}

// findMachine returns the idle call of the machine in the path, and audits each person's first call to it.
func (h *Hub) findMachine(c *call) (<-chan net.Conn, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.machines[c.request.PathValue("machine")]
	if m == nil {
		return nil, api.NotFound.Errorf("cannot call the machine: it is not waiting at the hub")
	}
	if !slices.Contains(m.callers, c.person.Key) {
		if err := h.db.Write(c.ctx, h.audit(c, "machine/"+m.Key, m.Fingerprint)); err != nil {
			return nil, err
		}
		m.callers = append(m.callers, c.person.Key)
	}
	return m.idle, nil
}

// listMachines omits a machine that has become its site.
func (h *Hub) listMachines(c *call, _ *nothing) (*api.HubPage[api.WaitingMachine], error) {
	list := slices.DeleteFunc(slices.Collect(maps.Values(h.machines)), func(m *machine) bool {
		if m.site == nil {
			return len(c.person.Groups) > 0
		}
		return !c.person.Covers(m.site.group) || m.calls() && m.site.link != nil
	})
	slices.SortFunc(list, func(a, b *machine) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Key, b.Key))
	})
	return page(c, list, func(m *machine) api.WaitingMachine { return m.WaitingMachine })
}

// target returns the releases of the finished campaigns that select a site, newest campaign first.
func (h *Hub) target(s *site) (out []api.ReleaseRef) {
	for _, r := range slices.Backward(h.campaigns) {
		if r.isTarget() && !r.Closed && r.State == api.Done && (&api.Person{Groups: r.Groups}).Covers(s.group) &&
			r.selector.Matches(s.values) {
			out = append(out, r.Releases...)
		}
	}
	return out
}
