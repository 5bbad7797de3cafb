package fleet

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// Paths gives access to the settings on which the path from the site to its hub depends.
type Paths interface {
	// Show returns the desired settings.
	Show(context.Context) (*Snapshot, error)
	// Change returns to earlier settings in the configuration of a scope, which is [SiteScope] or a controller's host
	// ID. It accepts values that an operator's change could not set.
	Change(ctx context.Context, by Actor, scope string, settings Settings) error
}

// SiteScope is the scope of the site configuration.
const SiteScope = "site"

// Snapshot has the desired settings of the site and of all its controllers.
type Snapshot struct {
	Settings Settings
	Active   string // host ID of the active controller
	Applied  bool   // that controller has applied its configuration, and confirmed its network
	Refused  bool   // the controller reports an error with its configuration, and may never apply it
	// Holding means that the controller holds back its network, because a host has rolled one back. It has applied the
	// fields in heldApplies.
	Holding bool
}

// heldApplies returns the fields that a host applies even while it holds back its network.
func heldApplies() []string { return []string{"proxy", "searchDomains"} }

// Settings maps SCOPE/FIELD to the JSON value of a field, with passwords, or to "" if the field is not set.
type Settings map[string]string

// pathFields returns the fields that can cut the path to the hub. The list is not longer, because an outage of the hub
// undoes a change, too: a stolen hub must not bring back a removed SSH key, nor an outage remove a component. The CAs
// are missing because the link does not use them.
func pathFields() []string {
	return []string{
		"network", "interfaces", "subnetAddresses", "addresses", "dns", "searchDomains", "hosts", "proxy", "sysctl",
		networkMarker,
	}
}

// networkMarker is the field that selects the stored form of network; see [spec.Config.WithNetplanDefaults].
const networkMarker = "networkDefaults"

// Add adds the settings of a configuration.
func (s Settings) Add(scope string, config any) {
	var fields map[string]json.RawMessage
	text, _ := json.Marshal(config) // plain structs always marshal
	_ = json.Unmarshal(text, &fields)
	for _, name := range pathFields() {
		s[scope+"/"+name] = string(fields[name])
	}
}

// WithSettings returns a configuration in which the settings replace those of have.
func WithSettings[T spec.SiteConfig | spec.Config](have *T, settings Settings) (*T, error) {
	text, _ := json.Marshal(have) // plain structs always marshal
	fields, err := patch.Parse(text)
	if err != nil {
		return nil, err
	}
	delete(fields, "revision")
	for key, value := range settings {
		switch _, name, _ := strings.Cut(key, "/"); {
		case value != "":
			fields[name] = json.RawMessage(value)
		case name == "network" || name == "subnetAddresses": // the site keeps these if they are omitted
			fields[name] = patch.Object{}
		default:
			delete(fields, name)
		}
	}
	want := new(T)
	text, err = json.Marshal(fields)
	if err == nil {
		err = json.Unmarshal(text, want)
	}
	return want, err
}

// in returns the settings of some scopes.
func (s Settings) in(scopes ...string) Settings {
	out := maps.Clone(s)
	maps.DeleteFunc(out, func(key, _ string) bool {
		scope, _, _ := strings.Cut(key, "/")
		return !slices.Contains(scopes, scope)
	})
	return out
}

// fields returns the sorted names of the fields, without their scopes.
func (s Settings) fields() (names []string) {
	for key := range s {
		_, name, _ := strings.Cut(key, "/")
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Path is the stored state of the settings. Its maps are replaced, never changed.
type Path struct {
	Confirmed Settings `json:"confirmed,omitempty"` // the values to return to
	Pending   Settings `json:"pending,omitempty"`   // the last seen values that differ from those
}

func (p Path) equal(q Path) bool {
	return maps.Equal(p.Confirmed, q.Confirmed) && maps.Equal(p.Pending, q.Pending)
}

// observe returns the path with the present settings. linked is whether the link was up since the last call. A change
// without a link needs no confirmation: it has cut nothing off, and may be the repair.
func (p Path) observe(present Settings, linked bool) Path {
	p = p.inFormOf(present)
	next := Path{Confirmed: maps.Clone(present), Pending: Settings{}}
	for key, value := range present {
		confirmed, known := p.Confirmed[key]
		seen, pending := p.Pending[key]
		if known && value != confirmed && (linked || pending && value == seen) {
			next.Confirmed[key] = confirmed
			next.Pending[key] = value
		}
	}
	return next
}

// inFormOf returns the path with the legacy network values written out in each scope that has been migrated since. The
// migration is then no change, and an undo keeps the meaning of the earlier network.
func (p Path) inFormOf(present Settings) Path {
	next := Path{Confirmed: maps.Clone(p.Confirmed), Pending: maps.Clone(p.Pending)}
	for key, marker := range present {
		scope, name, _ := strings.Cut(key, "/")
		if confirmed, known := p.Confirmed[key]; name != networkMarker || marker == "" || !known || confirmed != "" {
			continue
		}
		next.Confirmed[key] = marker
		next.Confirmed.writeOutNetwork(scope)
		next.Pending.writeOutNetwork(scope)
	}
	return next
}

// writeOutNetwork gives the legacy network of a scope explicit values, if it has one.
func (s Settings) writeOutNetwork(scope string) {
	key := scope + "/network"
	legacy := &spec.Config{}
	if json.Unmarshal([]byte(s[key]), &legacy.Network) == nil {
		text, _ := json.Marshal(legacy.WithNetplanDefaults().Network) // plain structs always marshal
		s[key] = string(text)
	}
}

// onTrial returns the pending settings that a connection from the active controller tests. Those that only a standby
// controller has remain pending until it becomes active.
func (p Path) onTrial(active string) Settings { return p.Pending.in(SiteScope, active) }

// replaced returns the confirmed values of the pending settings.
func (p Path) replaced() Settings {
	out := Settings{}
	for key := range p.Pending {
		out[key] = p.Confirmed[key]
	}
	return out
}

// confirm returns the path after the active controller has reached the hub with the given fields. That also confirms
// the values that other controllers share with it, and their parts of the site's network.
func (p Path) confirm(active string, fields []string) Path {
	next := Path{Confirmed: maps.Clone(p.Confirmed), Pending: maps.Clone(p.Pending)}
	_, network := p.Pending[SiteScope+"/network"]
	for key, value := range p.Pending {
		scope, name, _ := strings.Cut(key, "/")
		if !slices.Contains(fields, name) {
			continue
		}
		tested, pending := p.Pending[active+"/"+name]
		if !pending {
			tested = p.Confirmed[active+"/"+name]
		}
		if scope == SiteScope || value == tested || network && (name == "network" || name == "subnetAddresses") {
			next.Confirmed[key] = value
			delete(next.Pending, key)
		}
	}
	return next
}
