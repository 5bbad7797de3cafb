package fault

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// turns lets the requests of each host be settled one after the other, in the order in which they were sent.
type turns struct {
	mu    sync.Mutex // guards hosts
	hosts map[string]*turn
}

type turn struct {
	mu     sync.Mutex // held while a request is settled; guards the fields below
	run    string
	serial int64
}

func (t *turns) of(host string) *turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hosts == nil {
		t.hosts = map[string]*turn{}
	}
	if t.hosts[host] == nil {
		t.hosts[host] = &turn{}
	}
	return t.hosts[host]
}

// Hear settles what a host finds wrong. A host speaks of itself, and of the components that it runs; all else is left
// out.
func (m *Manager) Hear(ctx context.Context, host string, said *api.HostAlarms) error {
	last := m.turns.of(host)
	last.mu.Lock()
	defer last.mu.Unlock()
	if said.Run == last.run && said.Serial <= last.serial || ctx.Err() != nil { // a newer one came before it
		return ctx.Err()
	}
	var wrong map[Scope][]api.Condition
	err := m.config.Store.Recent(ctx, func(tx *store.Tx) error { // mostly nothing is wrong, and nothing was
		h := store.Hosts().Peek(tx, host)
		if h == nil {
			return api.Gone.Errorf("cannot take alarms of host %s: it is no longer part of this site", host)
		}
		wrong = m.said(h, said, shift(said.Now, tx.Now()))
		for _, a := range store.Alarms().Scan(tx) {
			for _, source := range a.Sources() { // that are silent now, or gone
				at := Scope{source, a.Root()}
				if _, covered := wrong[at]; !covered && ends(said, host, source) {
					wrong[at] = nil
				}
			}
		}
		return nil
	})
	if err == nil && len(wrong) > 0 {
		err = m.settle(ctx, wrong)
	}
	if err == nil {
		last.run, last.serial = said.Run, said.Serial
	}
	return err
}

// said returns the conditions that a host may tell of, by their scope.
func (m *Manager) said(h *api.Host, all *api.HostAlarms, shift time.Duration) map[Scope][]api.Condition {
	wrong := map[Scope][]api.Condition{}
	for _, s := range all.Sources {
		source, refused := sourceOn(h.ID, s.Name), ""
		for _, c := range s.Wrong {
			if !mayTell(h, c.Entity) {
				refused = c.Entity
				continue
			}
			if !mayAdvise(c) {
				c.Next = ""
			}
			if !c.Since.IsZero() {
				c.Since = c.Since.Add(shift)
			}
			at := Scope{source, c.Root()}
			wrong[at] = append(wrong[at], c)
		}
		if refused != "" {
			m.config.Log.Warn("a host tells of what it does not run", "host", h.Name, "source", s.Name, "entity",
				refused)
		}
	}
	return wrong
}

// mayAdvise reports whether a host may name this command, which people copy to their shell: one that the catalogue
// has for the alarm, or one that reads a log.
func mayAdvise(c api.Condition) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:@ "
	reads := strings.HasPrefix(c.Next, "roost host logs ") && strings.Trim(c.Next, plain) == ""
	return reads || kindOf(c.Kind).Advises(c.Next)
}

// shift returns what to add to times of a host whose clock says that it is there.
func shift(there, here time.Time) time.Duration {
	if there.IsZero() {
		return 0
	}
	return here.Sub(there)
}

// sourceOn returns the name that a source on a host has on the site. Scopes are written with a space behind it.
func sourceOn(host, name string) string {
	return "host/" + host + "/" + strings.ReplaceAll(name, " ", "_")
}

// ends reports whether a source is one of the host that has said all it has to say, or is no more.
func ends(said *api.HostAlarms, host, source string) bool {
	if !strings.HasPrefix(source, sourceOn(host, "")) {
		return false
	}
	is := func(name string) bool { return sourceOn(host, name) == source }
	return slices.ContainsFunc(said.Sources, func(s api.AlarmSource) bool { return is(s.Name) }) ||
		len(said.Names) > 0 && !slices.ContainsFunc(said.Names, is)
}

// mayTell reports whether an entity is the host, part of it, or part of a component that runs on it.
func mayTell(h *api.Host, entity string) bool {
	own := "host/" + h.ID
	if entity == own || strings.HasPrefix(entity, own+"/") {
		return true
	}
	family, _, _ := strings.Cut(entity, "/")
	return family != "host" && slices.ContainsFunc(h.Components, func(c api.Component) bool {
		name, _, _ := strings.Cut(c.Name, "-")
		return name == family
	})
}

// isForgotten reports whether a path begins with a host that the site has no more.
func isForgotten(path string, hosts map[string]bool) bool {
	c := api.Condition{Entity: path}
	return strings.HasPrefix(path, "host/") && !hosts[c.Root()]
}
