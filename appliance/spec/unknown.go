package spec

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/spec/patch"
)

// A configuration carries the settings of a later release from its decoding to its encoding, so that no host, store or
// client deletes what it does not know. Such a setting lasts as long as the section, entry or item that contains it.

// unknownSettings are the settings that the type of a configuration has no fields for. The zero value has none.
type unknownSettings struct {
	source string // the JSON that contained them
	first  string // the decoder's error for the first one
}

// plainConfig and plainSiteConfig have the fields of the configurations, without their methods.
type (
	plainConfig     Config
	plainSiteConfig SiteConfig
)

// MarshalJSON includes the settings that this release does not know.
func (c Config) MarshalJSON() ([]byte, error) { return c.unknown.encode(plainConfig(c)) }

// MarshalJSON includes the settings that this release does not know.
func (s SiteConfig) MarshalJSON() ([]byte, error) { return s.unknown.encode(plainSiteConfig(s)) }

// UnmarshalJSON keeps the settings that this release does not know. Use [Config.CheckKnown] to refuse them.
func (c *Config) UnmarshalJSON(text []byte) error { return c.unknown.decode(text, (*plainConfig)(c)) }

// UnmarshalJSON keeps the settings that this release does not know. Use [SiteConfig.CheckKnown] to refuse them.
func (s *SiteConfig) UnmarshalJSON(text []byte) error {
	return s.unknown.decode(text, (*plainSiteConfig)(s))
}

// CheckKnown returns an error if the configuration was decoded with a setting that this release does not know.
func (c *Config) CheckKnown() error { return c.unknown.check() }

// CheckKnown returns an error if the configuration was decoded with a setting that this release does not know.
func (s *SiteConfig) CheckKnown() error { return s.unknown.check() }

// Known returns the configuration without the settings that this release does not know.
func (c *Config) Known() *Config { return c.WithUnknownOf(&Config{}) }

// Known returns the configuration without the settings that this release does not know.
func (s *SiteConfig) Known() *SiteConfig { return s.WithUnknownOf(&SiteConfig{}) }

// WithUnknownOf returns the configuration with those settings of have that this release does not know.
func (c *Config) WithUnknownOf(have *Config) *Config {
	out := *c
	out.unknown = have.unknown.remainingIn(plainConfig(out))
	return &out
}

// WithUnknownOf returns the configuration with those settings of have that this release does not know.
func (s *SiteConfig) WithUnknownOf(have *SiteConfig) *SiteConfig {
	out := *s
	out.unknown = have.unknown.remainingIn(plainSiteConfig(out))
	return &out
}

func (u *unknownSettings) decode(text []byte, into any) error {
	*u = unknownSettings{}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	strict := decoder.Decode(into)
	if strict == nil {
		return nil
	}
	if err := json.Unmarshal(text, into); err != nil {
		return err
	}
	if current, found := withoutRetired(text); found {
		return u.decode(current, into)
	}
	*u = unknownSettings{source: string(text), first: strings.TrimPrefix(strict.Error(), "json: ")}
	return nil
}

func (u unknownSettings) check() error {
	if u.source == "" {
		return nil
	}
	return errors.New(u.first)
}

func (u unknownSettings) encode(config any) ([]byte, error) {
	text, err := json.Marshal(config)
	if err != nil || u.source == "" {
		return text, err
	}
	known, errKnown := patch.Parse(text)
	source, errSource := patch.Parse([]byte(u.source))
	if err := errors.Join(errKnown, errSource); err != nil {
		return nil, err
	}
	copyUnknown(known, source, reflect.TypeOf(config))
	return json.Marshal(known)
}

// remainingIn returns the settings without those whose sections a configuration no longer has.
func (u unknownSettings) remainingIn(config any) unknownSettings {
	if u.source != "" {
		text, _ := u.encode(config) // plain structs always marshal, and the source has been decoded
		u.source = string(text)
	}
	return u
}

// copyUnknown adds the fields that a type does not have from one of its JSON values to another. It replaces none.
func copyUnknown(to, from any, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer:
		copyUnknown(to, from, t.Elem())
	case reflect.Slice:
		items, _ := to.([]any)
		earlier, _ := from.([]any)
		for _, item := range items {
			if i := slices.IndexFunc(earlier, func(other any) bool { return sameItem(item, other, t.Elem()) }); i >= 0 {
				copyUnknown(item, earlier[i], t.Elem())
			}
		}
	case reflect.Map:
		entries, _ := to.(patch.Object)
		earlier, _ := from.(patch.Object)
		for key, entry := range entries {
			copyUnknown(entry, earlier[key], t.Elem())
		}
	case reflect.Struct:
		if fields, ok := to.(patch.Object); ok {
			earlier, _ := from.(patch.Object)
			copyUnknownFields(fields, earlier, t)
		}
	}
}

func copyUnknownFields(to, from patch.Object, t reflect.Type) {
	for name, value := range from {
		known := memberType(t, name)
		_, present := to[name]
		switch {
		case known == nil && present:
		case known == nil:
			to[name] = value
		case to[name] == nil && known.Kind() == reflect.Struct: // it is omitted if no known field is set
			section := patch.Object{}
			copyUnknown(section, value, known)
			if len(section) > 0 {
				to[name] = section
			}
		default:
			copyUnknown(to[name], value, known)
		}
	}
}

// memberType returns the type of a map's entries, or that of a struct's field with a JSON name, or else nil.
func memberType(t reflect.Type, name string) reflect.Type {
	switch t.Kind() {
	case reflect.Map:
		return t.Elem()
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			if name != "" && strings.EqualFold(settingName(f), name) {
				return f.Type
			}
		}
	}
	return nil
}

// sameItem reports whether an item of a list continues an earlier one: it has the same identity, or else the same known
// fields. Positions mean nothing, because items are added and removed.
func sameItem(item, earlier any, t reflect.Type) bool {
	fields, isObject := item.(patch.Object)
	was, _ := earlier.(patch.Object)
	if !isObject || was == nil {
		return false
	}
	for _, key := range []string{"name", "mac", "path"} {
		if fields[key] != nil {
			return reflect.DeepEqual(fields[key], was[key]) && reflect.DeepEqual(fields["host"], was["host"])
		}
	}
	return knownForm(item, t) == knownForm(earlier, t)
}

// knownForm returns a JSON value as its type encodes it.
func knownForm(value any, t reflect.Type) string {
	text, _ := json.Marshal(value) // it has been decoded, also into this type
	typed := reflect.New(t)
	if err := json.Unmarshal(text, typed.Interface()); err != nil {
		return string(text)
	}
	return storedForm(typed)
}
