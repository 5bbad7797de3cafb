package fault

import (
	"reflect"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Kinds are the kinds of alarms as the site and its hosts judge them. A nil one is the catalogue.
type Kinds struct {
	site  spec.Alarms
	hosts map[string]spec.Alarms // by entity of the host; each has the site's, and what it has differently
}

// ReadKinds reads what the configurations say of alarms.
func ReadKinds(tx *store.Tx) *Kinds {
	out := &Kinds{hosts: map[string]spec.Alarms{}}
	if last := store.SiteRevisions().Last(tx); last != nil {
		out.site = last.Config.Alarms
	}
	byName := map[string]spec.Alarms{}
	for _, c := range store.Configs().Scan(tx) {
		byName[c.Hostname] = c.Alarms
	}
	for _, h := range store.Hosts().Scan(tx) {
		if alarms, configured := byName[h.Name]; configured {
			out.hosts["host/"+h.ID] = alarms
		}
	}
	return out
}

// Of returns the kind of an alarm about an entity. A host may know more kinds than the controller, until that is
// updated.
func (k *Kinds) Of(id, entity string) catalogue.Kind {
	var alarms spec.Alarms
	if k != nil {
		at := api.Condition{Entity: entity}
		if own, configured := k.hosts[at.Root()]; configured {
			alarms = own
		} else {
			alarms = k.site
		}
	}
	if kind, known := catalogue.Of(alarms, id); known {
		return kind
	}
	return kindOf(id)
}

// Condition returns a condition with the severity and the command that its kind has. fill has what the words in
// capitals in the command stand for.
func (k *Kinds) Condition(kind, entity string, fill map[string]string, text string) api.Condition {
	c := NewCondition(kind, entity, fill, text)
	c.Severity = api.Severity(k.Of(kind, entity).Severity)
	return c
}

// Measure returns the condition of a value that is beyond the limit of its kind, and false if it is not. have is the
// severity that the value had before, so that one close to a limit does not come and go.
func (k *Kinds) Measure(
	kind, entity string, fill map[string]string, value float64, have api.Severity, text string,
) (c api.Condition, is bool) {
	severity := k.Of(kind, entity).Judge(value, catalogue.Severity(have))
	if severity == "" {
		return c, false
	}
	c = NewCondition(kind, entity, fill, text)
	c.Severity = api.Severity(severity)
	return c, true
}

// Learn has later rounds judge by these kinds. If they are others than before, all alarms are judged anew. It waits for
// nothing.
func (m *Manager) Learn(next *Kinds) {
	if !reflect.DeepEqual(m.kinds.Load(), next) {
		m.kinds.Store(next)
	}
}
