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

// sequencers serializes the requests of each host, so that they apply in the order in which they were sent.
type sequencers struct {
	mu    sync.Mutex // guards hosts
	hosts map[string]*sequencer
}

type sequencer struct {
	mu     sync.Mutex // held while a request is applied; guards the fields below
	run    string
	serial int64
}

func (t *sequencers) of(host string) *sequencer {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hosts == nil {
		t.hosts = map[string]*sequencer{}
	}
	if t.hosts[host] == nil {
		t.hosts[host] = &sequencer{}
	}
	return t.hosts[host]
}

// Ingest reconciles the conditions that a host reports. A host may report only on itself and on the components that it
// runs; other conditions are ignored.
func (m *Manager) Ingest(ctx context.Context, host string, report *api.HostAlarms) error {
	last := m.sequencers.of(host)
	last.mu.Lock()
	defer last.mu.Unlock()
	if report.Run == last.run && report.Serial <= last.serial || ctx.Err() != nil { // superseded by a newer request
		return ctx.Err()
	}
	var conditions map[Scope][]api.Condition
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error { // usually there are no conditions and no alarms
		h := store.Hosts().Peek(tx, host)
		if h == nil {
			return api.Gone.Errorf("cannot accept alarms from host %s: it is no longer part of this site", host)
		}
		conditions = m.permitted(h, report, clockOffset(report.Now, tx.Now()))
		own := sourceOn(host, "")
		for _, d := range digests(tx) {
			for _, at := range d.scopes {
				if !strings.HasPrefix(at.Source, own) {
					continue
				}
				// The source reports nothing now, or is gone.
				if _, covered := conditions[at]; !covered && coversSource(report, host, at.Source) {
					conditions[at] = nil
				}
			}
		}
		return nil
	})
	if err == nil && len(conditions) > 0 {
		err = m.reconcile(ctx, conditions)
	}
	if err == nil {
		last.run = report.Run
		last.serial = report.Serial
	}
	return err
}

// permitted returns the conditions that the host may report, by scope.
func (m *Manager) permitted(h *api.Host, all *api.HostAlarms, offset time.Duration) map[Scope][]api.Condition {
	conditions := map[Scope][]api.Condition{}
	for _, s := range all.Sources {
		source := sourceOn(h.ID, s.Name)
		refused := ""
		for _, c := range s.Conditions {
			if !mayReport(h, c.Entity) {
				refused = c.Entity
				continue
			}
			if !allowedCommand(c) {
				c.Next = ""
			}
			if !c.Since.IsZero() {
				c.Since = c.Since.Add(offset)
			}
			at := Scope{source, c.Root()}
			conditions[at] = append(conditions[at], c)
		}
		if refused != "" {
			m.config.Log.Warn("ignoring an alarm for an entity that the host does not own",
				"host", h.Name, "source", s.Name, "entity", refused)
		}
	}
	return conditions
}

// allowedCommand reports whether a host may suggest this command. Operators paste it into a shell, so it must be one
// of the kind's commands in the catalogue, or one that reads logs.
func allowedCommand(c api.Condition) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:@ "
	reads := strings.HasPrefix(c.Next, "roost host logs ") && strings.Trim(c.Next, plain) == ""
	return reads || kindOf(c.Kind).Advises(c.Next)
}

// clockOffset returns the duration that converts a host's times to the controller's clock.
func clockOffset(hostTime, now time.Time) time.Duration {
	if hostTime.IsZero() {
		return 0
	}
	return now.Sub(hostTime)
}

// sourceOn returns the site-wide name of a source on a host. It replaces spaces, which separate the parts of a scope.
func sourceOn(host, name string) string {
	return "host/" + host + "/" + strings.ReplaceAll(name, " ", "_")
}

// coversSource reports whether a request is authoritative for a source: the source belongs to the host, and the
// request either includes it or shows that it no longer exists.
func coversSource(report *api.HostAlarms, host, source string) bool {
	if !strings.HasPrefix(source, sourceOn(host, "")) {
		return false
	}
	is := func(name string) bool { return sourceOn(host, name) == source }
	return slices.ContainsFunc(report.Sources, func(s api.AlarmSource) bool { return is(s.Name) }) ||
		len(report.Names) > 0 && !slices.ContainsFunc(report.Names, is)
}

// mayReport reports whether an entity is the host, a part of it, or a part of a component that runs on it.
func mayReport(h *api.Host, entity string) bool {
	own := "host/" + h.ID
	if entity == own || strings.HasPrefix(entity, own+"/") {
		return true
	}
	family, _, _ := strings.Cut(entity, "/")
	return family != "host" && h.Runs(family)
}

// isForgotten reports whether a path starts with a host that was removed from the site.
func isForgotten(path string, hosts map[string]bool) bool {
	c := api.Condition{Entity: path}
	return strings.HasPrefix(path, "host/") && !hosts[c.Root()]
}
