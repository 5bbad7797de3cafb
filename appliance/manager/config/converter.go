package config

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// converter converts between the configurations of many hosts and their documents. It converts each setting of a site
// once, however many hosts inherit it, so the cost of a host follows its overrides. The results share those settings,
// and must not be modified below their top level. The zero value is ready for use by one goroutine.
type converter struct {
	sites    []*convertedSite
	values   []*sharedValue        // distinct values of the sites
	compared map[string]comparison // latest comparison of each top-level setting, by name
}

// convertedSite is a site configuration with the values that do not depend on a host.
type convertedSite struct {
	config   *spec.SiteConfig
	settings document        // see [sharedSettings]
	values   []*sharedValue  // settings in the form that a host has them
	isValid  func() bool     // reports whether a host without overrides is valid
	problems func() []string // problems of a host without overrides
}

// sharedValue is the value of one top-level setting of [spec.Shared], in each of its forms.
type sharedValue struct {
	name    string
	index   []int // index sequence of the field in [spec.Shared]
	typed   any
	generic any      // value in a document
	text    []byte   // JSON of generic
	equal   []string // the last list that was found equal to typed; many hosts share it
}

// in returns the value's field in a configuration.
func (s *sharedValue) in(c *spec.Config) reflect.Value {
	return reflect.ValueOf(&c.Shared).Elem().FieldByIndex(s.index)
}

// comparison is the result of comparing two values of a top-level setting.
type comparison struct {
	before, after any
	changes       []api.FieldChange
}

// site returns the converted form of a site configuration, which must not be modified afterwards.
func (v *converter) site(config *spec.SiteConfig) *convertedSite {
	for _, s := range v.sites {
		if reflect.DeepEqual(s.config, config) {
			return s
		}
	}
	s := &convertedSite{
		config: config, settings: sharedSettings(config),
		isValid:  sync.OnceValue(func() bool { return config.Host().Validate() == nil }),
		problems: sync.OnceValue(config.Host().Problems),
	}
	v.sites = append(v.sites, s)
	host, err := fromDocument(s.settings)
	if err != nil { // the derivation of each host reports it
		return s
	}
	settings := toDocument(host)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[spec.Shared]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); settings[name] != nil {
			next := &sharedValue{name: name, index: f.Index, generic: settings[name]}
			next.typed = next.in(host).Interface()
			s.values = append(s.values, v.distinct(next))
		}
	}
	return s
}

// distinct returns the known value that equals s, or else adds s. Values that share memory compare in constant time.
func (v *converter) distinct(s *sharedValue) *sharedValue {
	for _, known := range v.values {
		if known.name == s.name && reflect.DeepEqual(known.typed, s.typed) {
			return known
		}
	}
	s.text = encode(s.generic)
	v.values = append(v.values, s)
	return s
}

// split is [converter.separate] with the other settings as a document.
func (v *converter) split(c *spec.Config) (known map[string]*sharedValue, own document) {
	known, rest := v.separate(c)
	return known, toDocument(rest)
}

// separate returns the known values that a configuration has, by name, and a copy without them.
func (v *converter) separate(c *spec.Config) (known map[string]*sharedValue, rest *spec.Config) {
	rest = c.Known()
	known = map[string]*sharedValue{}
	for _, s := range v.values {
		if field := s.in(rest); known[s.name] == nil && s.equals(field) {
			known[s.name] = s
			field.SetZero()
		}
	}
	return known, rest
}

func (s *sharedValue) equals(field reflect.Value) bool {
	lines, ok := s.typed.([]string)
	if !ok {
		return reflect.DeepEqual(s.typed, field.Interface())
	}
	other := field.Interface().([]string)
	if isSameList(other, lines) || isSameList(other, s.equal) {
		return true
	}
	if !slices.Equal(lines, other) { // ten times as fast as by reflection
		return false
	}
	s.equal = other
	return true
}

// isSameList reports whether two lists share their memory.
func isSameList(a, b []string) bool { return len(a) > 0 && len(a) == len(b) && &a[0] == &b[0] }

// document is [toDocument] for a host.
func (v *converter) document(c *spec.Config) document {
	known, out := v.split(c)
	for name, s := range known {
		out[name] = s.generic
	}
	return out
}

// decoded returns what the JSON of a configuration's known settings decodes to, without decoding the values that it
// shares with a site. It returns nil if it shares none.
func (v *converter) decoded(c *spec.Config) *spec.Config {
	known, rest := v.separate(c)
	out := &spec.Config{}
	if len(known) == 0 || json.Unmarshal(encode(rest), out) != nil {
		return nil
	}
	for _, s := range known {
		s.in(out).Set(reflect.ValueOf(s.typed))
	}
	return out
}

// same is [same] for hosts.
func (v *converter) same(a, b *spec.Config) bool {
	return reflect.DeepEqual(v.document(a), v.document(b))
}

// digest identifies a configuration, to detect changes by other writers. It is the SHA-256 of its document as JSON,
// with sorted keys. Digests are stored, and release 0.4 computes the same ones.
func (v *converter) digest(c *spec.Config) string {
	known, own := v.split(c)
	texts := make(map[string][]byte, len(known)+len(own))
	for name, value := range own {
		texts[name] = encode(value)
	}
	for name, s := range known {
		texts[name] = s.text
	}
	hash := sha256.New()
	separator := "{" // each document has a hostname
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		fmt.Fprintf(hash, "%s%q:", separator, name)
		hash.Write(texts[name])
		separator = ","
	}
	fmt.Fprint(hash, "}")
	return hex.EncodeToString(hash.Sum(nil))
}

// derive returns a host's configuration: the site's with the host's overrides applied. Only controllers get the site
// addresses. The caller may modify the section network.
func (v *converter) derive(site *spec.SiteConfig, patch document, controller bool) (*spec.Config, error) {
	converted := v.site(site)
	own := merge(converted.settings, patch)
	var inherited []*sharedValue
	for _, s := range converted.values {
		if _, overridden := patch[s.name]; !overridden && s.name != "network" {
			inherited = append(inherited, s)
			delete(own, s.name)
		}
	}
	out, err := fromDocument(own)
	if err != nil {
		return nil, err
	}
	for _, s := range inherited {
		s.in(out).Set(reflect.ValueOf(s.typed))
	}
	out.Schema = 1
	if out.Firewall != nil && out.Firewall.IsEmpty() && !site.Firewall.IsEmpty() { // overrides remove only its fields
		out.Firewall = out.Firewall.WithMode(spec.FirewallEnforce)
	}
	out.UPS = site.UPS // all hosts must decide alike
	if controller {
		out.SiteAddresses = site.Addresses
	}
	return out, nil
}

// changes is [changes] for the documents of a host.
func (v *converter) changes(before, after document) (out []api.FieldChange) {
	if v.compared == nil {
		v.compared = map[string]comparison{}
	}
	for _, name := range fieldNames(before, after) {
		was := before[name]
		is := after[name]
		if reflect.DeepEqual(was, is) {
			continue
		}
		if last := v.compared[name]; !reflect.DeepEqual(last.before, was) || !reflect.DeepEqual(last.after, is) {
			v.compared[name] = comparison{was, is, changes(document{name: was}, document{name: is})}
		}
		out = append(out, v.compared[name].changes...)
	}
	return out
}

// validate is [spec.Config.Validate] for a host of a site.
func (v *converter) validate(c *spec.Config, site *spec.SiteConfig) error {
	if v.site(site).isValid() {
		c = c.WithoutInherited(site)
	}
	return c.Validate()
}

func encode(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // documents and configurations always marshal
	}
	return text
}

func fromDocument(d document) (*spec.Config, error) {
	out := &spec.Config{}
	return out, json.Unmarshal(encode(d), out)
}
