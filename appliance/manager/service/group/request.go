package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Verbs returns the requests that [Manager.Request] accepts.
func Verbs() []string {
	return []string{"move", "restart", "stop", "start", "clear", "pause", "resume"}
}

// List returns the built-in group, and then the others by name.
func (m *Manager) List(ctx context.Context) (out *api.List[*api.ServiceGroup], err error) {
	active, err := m.config.Store.Active(ctx)
	if err != nil {
		return nil, err
	}
	if m.config.Store.Stale(ctx) {
		active = nil
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		all := append([]*api.ServiceGroup{siteGroup(tx, active)}, store.ServiceGroups().Scan(tx)...)
		out = &api.List[*api.ServiceGroup]{Revision: tx.Revision()}
		out.Items = slices.DeleteFunc(all, func(g *api.ServiceGroup) bool {
			return g.State == api.Removed && len(g.Instances) == 0
		})
		return nil
	})
	return out, err
}

// Show returns one group.
func (m *Manager) Show(ctx context.Context, name string) (*api.ServiceGroup, error) {
	list, err := m.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range list.Items {
		if g.Name == name {
			return g, nil
		}
	}
	return nil, notFound(name)
}

func notFound(name string) error {
	return api.NotFound.Errorf("cannot find service group %q; roost service list shows the configured ones", name)
}

// siteGroup describes the site's addresses, boot server and managers, which follow the store's leader.
func siteGroup(tx *store.Tx, active *store.Active) *api.ServiceGroup {
	g := &api.ServiceGroup{Name: spec.SiteGroup, State: api.Down, Reason: "no controller is active"}
	if active == nil {
		return g
	}
	in := api.ServiceInstance{
		State: api.InstanceActive, Since: active.Since, Reason: "its store is the leader", Host: active.Host,
		Epoch: active.Epoch, Address: strings.Join(siteConfig(tx).Addresses, ","),
	}
	others := 0 // voters
	for _, h := range store.Hosts().Scan(tx) {
		if h.ID == active.Host {
			in.HostName = h.Name
		} else if v := store.Votes().Peek(tx, h.ID); v != nil && v.State == api.Voter && h.Availability != api.Offline {
			others++
			if h.Personality.RunsControlPlane() {
				g.Standby = append(g.Standby, h.Name)
			}
		}
	}
	slices.Sort(g.Standby)
	if others >= 2 {
		in.Successor = strings.Join(g.Standby, " or ")
	}
	g.State = api.Up
	g.Reason = ""
	g.Epoch = in.Epoch
	g.SiteEpoch = in.Epoch
	g.Instances = []api.ServiceInstance{in}
	return g
}

// Request applies one of the [Verbs] to a group, and returns its record without waiting for the hosts.
func (m *Manager) Request(
	ctx context.Context, by store.Actor, verb, name string, r *api.ServiceRequest,
) (out *api.ServiceGroup, err error) {
	if name == spec.SiteGroup {
		return nil, api.Invalid.Errorf("cannot %s service group site: it follows the active controller; "+
			"move that with roost site handover", verb)
	}
	if r.To != "" && verb != "move" || r.Host != "" && verb != "move" && verb != "restart" {
		return nil, api.Invalid.Errorf("cannot %s service group %s: this request takes no such host", verb, name)
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		have := store.ServiceGroups().Get(tx, name)
		t := m.term.Load()
		if have == nil || have.Spec == nil {
			return notFound(name)
		}
		if t == nil {
			return api.Busy.Errorf("cannot %s service group %s: the controller is starting; try again", verb, name)
		}
		p := newPlacer(have, have.Spec, m.read(tx, t))
		if err := p.request(verb, *r); err != nil {
			return api.Conflict.Errorf("cannot %s service group %s: %v", verb, name, err)
		}
		p.summarize(have)
		out = place(p.ServiceGroup, have.Spec, p.facts)
		tx.Audit(by, verb+" service", "service/"+name, strings.TrimSpace(label("on ", r.Host)+label(" to ", r.To)))
		write(tx, have, out)
		return nil
	})
	signal(m.changed)
	return out, err
}

func label(prefix, value string) string {
	if value == "" {
		return ""
	}
	return prefix + value
}

// request changes the record as an operator requests.
func (p *placer) request(verb string, r api.ServiceRequest) error {
	if p.Paused && (verb == "start" || verb == "move" || verb == "restart") {
		return errors.New("it is paused; run roost service resume " + p.Name)
	}
	switch verb {
	case "stop", "start":
		p.Stopped = verb == "stop"
	case "pause", "resume":
		p.Paused = verb == "pause"
	case "clear":
		p.Failures = nil
		p.Retry = time.Time{}
		p.Attempts = 0
	default:
		return p.relocate(verb, r)
	}
	return nil
}

// relocate moves one instance, or restarts some.
func (p *placer) relocate(verb string, r api.ServiceRequest) error {
	var chosen []*api.ServiceInstance
	p.each(true, func(in *api.ServiceInstance) {
		if r.Host == "" || r.Host == in.HostName {
			chosen = append(chosen, in)
		}
	})
	switch {
	case len(chosen) == 0:
		return fmt.Errorf("no instance runs%s; see roost service show %s", label(" on ", r.Host), p.Name)
	case verb == "move" && len(chosen) > 1:
		return errors.New("it has several instances; choose one with --host")
	case verb == "move":
		return p.move(chosen[0], r.To)
	}
	for _, in := range chosen {
		if !in.Stop {
			orderStop(in, in.HostName, "an operator restarted it")
		}
	}
	return nil
}

func (p *placer) move(in *api.ServiceInstance, to string) error {
	next := p.successor(in)
	why := "no other host can take it"
	if to != "" {
		next = nil
		why = fmt.Sprintf("the site has no host %q", to)
	}
	for _, n := range p.nodes {
		switch blocker := p.ineligible(n, in.Address); {
		case n.Name != to:
		case blocker != "":
			why = to + " " + blocker
		case p.taken(n, in.Index):
			why = to + " already has an instance"
		default:
			next = n
		}
	}
	if next == nil {
		return fmt.Errorf("%s; see roost service show %s", why, p.Name)
	}
	orderStop(in, next.Name, "an operator moved it from "+in.HostName)
	return nil
}
