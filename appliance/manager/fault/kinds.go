package fault

import (
	"reflect"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Kinds is the catalogue with the overrides of the site and its hosts. A nil *Kinds has no overrides.
type Kinds struct {
	site  spec.Alarms
	hosts map[string]spec.Alarms // settings by host entity; each includes the site's overrides
}

// ReadKinds reads the alarm overrides from the stored configurations.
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

// Of returns a kind with the overrides that apply to an entity. Unknown kinds, which a host with a newer release may
// report, are treated as custom.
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

// Condition returns a condition with the effective severity and the command of its kind. fill has the values of the
// command's upper-case placeholders.
func (k *Kinds) Condition(kind, entity string, fill map[string]string, text string) api.Condition {
	c := NewCondition(kind, entity, fill, text)
	c.Severity = api.Severity(k.Of(kind, entity).Severity)
	return c
}

// Measure returns a condition and true if value crosses the threshold of its kind. previous is the last severity,
// which provides hysteresis.
func (k *Kinds) Measure(
	kind, entity string, fill map[string]string, value float64, previous api.Severity, text string,
) (c api.Condition, exceeded bool) {
	severity := k.Of(kind, entity).Evaluate(value, catalogue.Severity(previous))
	if severity == "" {
		return c, false
	}
	c = NewCondition(kind, entity, fill, text)
	c.Severity = api.Severity(severity)
	return c, true
}

// SetKinds sets the overrides for later rounds. If they changed, all alarms are evaluated again. It does not block.
func (m *Manager) SetKinds(next *Kinds) {
	if !reflect.DeepEqual(m.kinds.Load(), next) {
		m.kinds.Store(next)
	}
}
