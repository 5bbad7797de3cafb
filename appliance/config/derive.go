package config

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// document is a configuration as JSON has it, without schema, revision and nulls. Groups of fields are documents, too.
type document = map[string]any

// toDocument takes a [spec.Config] or a [spec.SiteConfig].
func toDocument(config any) document {
	b, err := json.Marshal(config)
	if err != nil {
		panic(err) // they are plain structures
	}
	out := parse(b)
	delete(out, "schema")
	delete(out, "revision")
	dropNulls(out)
	return out
}

// shared returns what hosts have of their site's configuration.
func shared(site *spec.SiteConfig) document {
	out := toDocument(site)
	delete(out, "backup")
	delete(out, "addresses")
	return out
}

// variable returns what may differ on a host: all but the addresses of its site.
func variable(host *spec.Config) document {
	out := toDocument(host)
	delete(out, "siteAddresses")
	return out
}

func parse(text []byte) (out document) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&out) != nil || out == nil {
		return document{}
	}
	return out
}

func dropNulls(d document) {
	for name, value := range d {
		if value == nil {
			delete(d, name)
		}
		if group, ok := value.(document); ok {
			dropNulls(group)
		}
	}
}

// differ returns the merge patch (RFC 7386) that makes one document of another.
func differ(from, to document) document {
	patch := document{}
	for name := range from {
		if _, ok := to[name]; !ok {
			patch[name] = nil
		}
	}
	for name, value := range to {
		group, isGroup := value.(document)
		before, wasGroup := from[name].(document)
		switch {
		case isGroup && wasGroup:
			if below := differ(before, group); len(below) > 0 {
				patch[name] = below
			}
		case !reflect.DeepEqual(from[name], value):
			patch[name] = value
		}
	}
	return patch
}

// merge applies a merge patch (RFC 7386).
func merge(onto, patch document) document {
	out := maps.Clone(onto)
	if out == nil {
		out = document{}
	}
	for name, value := range patch {
		group, isGroup := value.(document)
		switch {
		case value == nil:
			delete(out, name)
		case isGroup:
			below, _ := out[name].(document)
			out[name] = merge(below, group)
		default:
			out[name] = value
		}
	}
	return out
}

// unknownBefore are the fields that the first released version does not know. It leaves them out of every
// configuration that it writes.
var unknownBefore = []string{
	"kubernetes.registries", "kubernetes.kubelet", "kubernetes.oidc", "kubernetes.audit", "siteAddresses", "alarms",
	"vote", "kubernetes.podSecurity", "kubernetes.encryptForWitness",
}

// takeIn returns what differs from the site's configuration on a host for which an earlier release wrote one. In
// fields that the release does not know, that is what was known to differ before.
func takeIn(site, have, known document) document {
	patch := differ(site, have)
	for _, field := range unknownBefore {
		patch = keep(patch, site, have, known, field)
	}
	return patch
}

// keep returns a patch with one field as it is known, unless the host has it.
func keep(patch, site, have, known document, field string) document {
	name, below, deeper := strings.Cut(field, ".")
	if _, written := have[name]; written != deeper {
		return patch
	}
	out := maps.Clone(patch)
	if out == nil {
		out = document{}
	}
	if !deeper {
		delete(out, name)
		if own, ok := known[name]; ok {
			out[name] = own
		}
		return out
	}
	group := func(d document) document {
		below, _ := d[name].(document)
		return below
	}
	differs := keep(group(patch), group(site), group(have), group(known), below)
	if out[name] = differs; len(differs) == 0 && site[name] != nil {
		delete(out, name)
	}
	return out
}

// rebase returns a host's patch over one configuration of the site as it is over the next one. A component that the
// site gives up ends on hosts that have it in their own way, too: what is left of it there would be half a component.
func rebase(patch document, from, to *spec.SiteConfig) document {
	out := maps.Clone(patch)
	for _, component := range []struct {
		name    string
		was, is bool
	}{
		{"kubernetes", from.Kubernetes != nil, to.Kubernetes != nil},
		{"ceph", from.Ceph != nil, to.Ceph != nil},
		{"openstack", from.OpenStack != nil, to.OpenStack != nil},
	} {
		if component.was && !component.is {
			delete(out, component.name)
		}
	}
	return out
}

// derive returns the configuration of a host: the site's with what differs there. Only controllers have the addresses
// of the site.
func derive(site *spec.SiteConfig, patch document, controller bool) (*spec.Config, error) {
	text, err := json.Marshal(merge(shared(site), patch))
	if err != nil {
		return nil, err
	}
	out := &spec.Config{}
	if err := json.Unmarshal(text, out); err != nil {
		return nil, err
	}
	out.Schema = 1
	if controller {
		out.SiteAddresses = site.Addresses
	}
	return out, nil
}

// digest tells whether a host's record is the one that was derived.
func digest(c *spec.Config) string {
	text, err := json.Marshal(toDocument(c)) // with sorted names
	if err != nil {
		panic(err) // it was JSON just now
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// changes lists the fields that have another value in one document than in another.
func changes(before, after document) []api.FieldChange {
	return compare("", before, after)
}

func compare(path string, before, after document) (out []api.FieldChange) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		was, is := before[name], after[name]
		wasGroup, both := was.(document)
		isGroup, ok := is.(document)
		switch {
		case both && ok:
			out = append(out, compare(path+name+".", wasGroup, isGroup)...)
		case reflect.DeepEqual(was, is):
		case name == "password":
			out = append(out, api.FieldChange{Field: path + name, Before: "(previous)", After: "(new)"})
		default:
			out = append(out, api.FieldChange{Field: path + name, Before: public(was), After: public(is)})
		}
	}
	return out
}

// public returns a value without the passwords in it.
func public(value any) any {
	switch value := value.(type) {
	case document:
		out := document{}
		for name, below := range value {
			if name != "password" {
				out[name] = public(below)
			}
		}
		return out
	case []any:
		out := make([]any, len(value))
		for i, item := range value {
			out[i] = public(item)
		}
		return out
	}
	return value
}

// hostOnly are the fields that a site's configuration does not have.
var hostOnly = []string{"hostname", "interfaces", "provisioning", "pxe", "range", "vote"}

// own lists the fields in which a patch gives a host a value of its own, beside those that only hosts have.
func own(patch, site document) (fields []string) {
	for _, name := range slices.Sorted(maps.Keys(patch)) {
		if !slices.Contains(hostOnly, name) {
			fields = append(fields, leaves(name, patch[name], site[name])...)
		}
	}
	return fields
}

func leaves(path string, value, site any) (fields []string) {
	group, isGroup := value.(document)
	below, wasGroup := site.(document)
	if value == nil && site == nil {
		return nil
	}
	if !isGroup || !wasGroup {
		return []string{path}
	}
	for _, name := range slices.Sorted(maps.Keys(group)) {
		fields = append(fields, leaves(path+"."+name, group[name], below[name])...)
	}
	return fields
}

// without returns a patch that leaves a field, or a group of fields, as the site has it.
func without(patch document, field string) document {
	out := maps.Clone(patch)
	for name, value := range patch {
		if name == field {
			delete(out, name)
		}
		group, isGroup := value.(document)
		if below, ok := strings.CutPrefix(field, name+"."); ok && isGroup {
			if out[name] = without(group, below); len(out[name].(document)) == 0 {
				delete(out, name)
			}
		}
	}
	return out
}
