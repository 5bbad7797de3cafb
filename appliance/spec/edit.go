package spec

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/spec/patch"
)

// The API replaces a configuration, but keeps some sections that a request omits. The functions of this file turn a
// file or an edit into a request that changes exactly what was named. The request has the revision that it is based on,
// so it cannot undo a concurrent change.

// Patched returns the request that applies a JSON merge patch (RFC 7386) to the configuration: omitted settings are
// kept, and null removes one. A list, and a backup's choice of directory, s3 or smb, is replaced whole. An unknown
// field is an error.
func (s *SiteConfig) Patched(changes []byte) (*SiteConfig, error) {
	want, err := patched(s.Known(), changes)
	if err != nil {
		return nil, err
	}
	if err := want.CheckKnown(); err != nil {
		return nil, err
	}
	want.Schema = s.Schema
	want.Revision = cmp.Or(want.Revision, s.Revision)
	want.keepFirewallOn(&s.Shared)
	want.ClearSections(s)
	return want, nil
}

// Patched is [SiteConfig.Patched] for a host.
func (c *Config) Patched(changes []byte) (*Config, error) {
	want, err := patched(c.Known(), changes)
	if err != nil {
		return nil, err
	}
	if err := want.CheckKnown(); err != nil {
		return nil, err
	}
	return want.AsEditOf(c), nil
}

func patched[T Config | SiteConfig](have *T, text []byte) (*T, error) {
	changes, err := patch.Parse(text)
	if err != nil {
		return nil, err
	}
	text, err = json.Marshal(have)
	if err != nil {
		return nil, err
	}
	base, err := patch.Parse(text)
	if err != nil {
		return nil, err
	}
	dropChosen(section(base, "backup"), section(changes, "backup"))
	dropChosen(section(base, "backup.data"), section(changes, "backup.data"))
	text, err = json.Marshal(patch.Merge(base, changes))
	if err != nil {
		return nil, err
	}
	want := new(T)
	return want, json.Unmarshal(text, want)
}

// section returns the object at a dotted path, or nil.
func section(o patch.Object, path string) patch.Object {
	for name := range strings.SplitSeq(path, ".") {
		o, _ = o[name].(patch.Object)
	}
	return o
}

// dropChosen removes the location from a backup target if the changes choose one.
func dropChosen(target, changes patch.Object) {
	choices := []string{"directory", "s3", "smb"}
	if slices.ContainsFunc(choices, func(name string) bool { return changes[name] != nil }) {
		for _, name := range choices {
			delete(target, name)
		}
	}
}

// AsEditOf returns the request for a configuration that is an edited copy of have. Every deleted setting is removed,
// and a new kind of backup location replaces the former one.
func (s *SiteConfig) AsEditOf(have *SiteConfig) *SiteConfig {
	want := *s
	want.Schema = have.Schema
	want.Revision = cmp.Or(want.Revision, have.Revision)
	want.Backup = want.Backup.withoutFormerLocation(have.Backup)
	want.keepFirewallOn(&have.Shared)
	want.ClearSections(have)
	return &want
}

// AsEditOf is [SiteConfig.AsEditOf] for a host.
func (c *Config) AsEditOf(have *Config) *Config {
	want := *c
	want.Schema = have.Schema
	want.Revision = cmp.Or(want.Revision, have.Revision)
	want.keepFirewallOn(&have.Shared)
	want.ClearSections(have)
	return &want
}

// keepFirewallOn makes the default mode explicit in a section that has lost its last field. Release 0.4 would
// otherwise turn the firewall off.
func (s *Shared) keepFirewallOn(have *Shared) {
	if s.Firewall != nil && s.Firewall.IsEmpty() && !have.Firewall.IsEmpty() {
		s.Firewall = &Firewall{Mode: FirewallEnforce}
	}
}

// withoutFormerLocation returns a target that has a new location without that of have. Both may be nil.
func (t *BackupTarget) withoutFormerLocation(have *BackupTarget) *BackupTarget {
	if t == nil || have == nil {
		return t
	}
	out := *t
	switch {
	case have.Directory != "" && (t.S3 != nil || t.SMB != nil):
		out.Directory = ""
	case have.S3 != nil && (t.Directory != "" || t.SMB != nil):
		out.S3 = nil
	case have.SMB != nil && (t.Directory != "" || t.S3 != nil):
		out.SMB = nil
	}
	if t.Data != nil {
		location := t.Data.Target().withoutFormerLocation(have.Data.Target())
		out.Data = new(*t.Data)
		out.Data.Directory = location.Directory
		out.Data.S3 = location.S3
		out.Data.SMB = location.SMB
	}
	return &out
}

// withoutEmptyTargets removes the targets that have no setting left, because a site keeps an SMB target that is sent
// empty. The section and the result may be nil.
func (t *BackupTarget) withoutEmptyTargets() *BackupTarget {
	if t == nil {
		return nil
	}
	out := *t
	if out.Data != nil && reflect.ValueOf(*out.Data).IsZero() {
		out.Data = nil
	}
	if out == (BackupTarget{}) {
		return nil
	}
	return &out
}

// ClearSections makes the sections that were removed from have empty, because a site keeps them if they are omitted.
// It takes over the settings of have that this release does not know, since no user can have meant to remove them.
func (s *SiteConfig) ClearSections(have *SiteConfig) {
	s.unknown = s.WithUnknownOf(have).unknown
	s.Shared.clearSections(&have.Shared)
	s.Backup = s.Backup.withoutEmptyTargets()
	s.Updates = s.Updates.Replacing(have.Updates)
	if s.Fencing == nil && have.Fencing != nil {
		s.Fencing = &Fencing{}
	}
	if s.Services == nil && have.Services != nil {
		s.Services = map[string]Service{}
	}
}

// ClearSections is [SiteConfig.ClearSections] for a host.
func (c *Config) ClearSections(have *Config) {
	c.unknown = c.WithUnknownOf(have).unknown
	c.Shared.clearSections(&have.Shared)
	if c.Devices == nil && have.Devices != nil {
		c.Devices = Devices{}
	}
}

func (s *Shared) clearSections(have *Shared) {
	if s.Network == nil && have.Network != nil {
		s.Network = &Network{}
	}
	if s.Firewall == nil && have.Firewall != nil {
		s.Firewall = &Firewall{Mode: FirewallEnforce} // release 0.4 would turn an empty one off
		if have.Firewall.EffectiveMode() == FirewallAudit {
			s.Firewall.Mode = "" // the site enforces it, unless its migration is auditing
		}
	}
	if s.DiskEncryption == "" && have.DiskEncryption != "" {
		s.DiskEncryption = EncryptionAuto
	}
}
