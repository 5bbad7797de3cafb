package control

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/software"
	"roost/pxe"
)

// learner collects for the fault manager what the parts of the active controller know. What costs much is asked rarely.
type learner struct {
	control *Control

	mu    sync.Mutex // guards asked
	asked map[string]time.Time
}

const depotEvery = time.Minute

func (l *learner) learn(ctx context.Context, f *fault.Facts) {
	c := l.control
	f.Contacts = map[string]fault.Contact{}
	for id, contact := range c.host.Contacts() {
		f.Contacts[id] = fault.Contact(contact)
	}
	f.Refused = c.server.Refused()
	if own, err := c.trust.ConsoleCertificate(ctx); err == nil {
		f.Console = &own.Expires
	} else if api.NotFound.In(err) {
		f.Console = &time.Time{}
	}
	if authorities, err := c.trust.Authorities(ctx); err == nil {
		f.Authorities = authorities.Items
	}
	if c.boots != nil {
		f.Boots = c.boots.state(c.config.member())
	}
	l.rarely(ctx, "depot", depotEvery, func() (err error) {
		f.Depot, err = c.releases.state(ctx, c.config.full)
		return err
	})
}

// rarely asks if the last time was long ago.
func (l *learner) rarely(ctx context.Context, what string, every time.Duration, ask func() error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, asked := l.asked[what]; asked && time.Since(last) < every {
		return
	}
	l.asked[what] = time.Now()
	if err := ask(); err != nil && ctx.Err() == nil {
		l.control.config.Log.Warn("cannot tell whether something is wrong", "with", what, "error", err)
	}
}

// state returns how the depot stands; full says why nothing can be pushed, and may be nil.
func (s *Depot) state(ctx context.Context, full func() error) (*fault.Depot, error) {
	out := &fault.Depot{}
	entries, err := s.depot.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if entry.Err != nil {
			name := entry.Repository + ":" + entry.Tag
			out.Untrusted = append(out.Untrusted, fault.Untrusted{Name: name, Reason: entry.Err.Error()})
			continue
		}
		r, err := s.get(ctx, entry.Digest)
		switch {
		case api.Invalid.In(err):
			out.Untrusted = append(out.Untrusted, fault.Untrusted{
				Release: entry.Digest, Name: entry.Name + " " + string(entry.Version), Reason: err.Error(),
			})
		case err != nil:
			return nil, err
		default:
			out.Largest = max(out.Largest, software.Describe(r).Size)
		}
	}
	if full != nil {
		out.Full = full()
	}
	if out.Free, err = freeSpace(s.dir); err != nil {
		return nil, err
	}
	return out, nil
}

// state returns how new machines are served by the controller with the given id.
func (p *provisioner) state(host string) *fault.BootServer {
	out := &fault.BootServer{Host: host, Trouble: p.Trouble()}
	p.mu.Lock()
	server, wanted := p.server, p.server != nil || p.err != nil
	p.mu.Unlock()
	if !wanted {
		out.Free, out.Repeated, out.Rivals = map[string]int{}, map[string]time.Time{}, []fault.Rival{}
		out.FromDisk = map[string]time.Time{}
	}
	serves, is := server.(interface{ State() pxe.State })
	if !is {
		return out
	}
	now := serves.State()
	out.Free, out.Repeated, out.FromDisk = now.Free, now.Repeated, now.FromDisk
	if len(now.Foreign) > 0 {
		out.Rivals = []fault.Rival{}
	}
	for _, nic := range slices.Sorted(maps.Keys(now.Foreign)) {
		for _, found := range now.Foreign[nic] {
			out.Rivals = append(out.Rivals, fault.Rival{Interface: nic, Address: found.Server})
		}
	}
	return out
}
