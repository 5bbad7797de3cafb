package config

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// document is a configuration as generic JSON, without schema, revision and nulls. Nested objects are documents too.
type document = map[string]any

// toDocument converts a [spec.Config] or a [spec.SiteConfig]. It omits the settings of a later release, which stay
// where they are: nothing shows which of them hosts inherit. That release finds their overrides by the digest.
func toDocument(config any) document {
	switch c := config.(type) {
	case *spec.Config:
		config = c.Known()
	case *spec.SiteConfig:
		config = c.Known()
	}
	b, err := json.Marshal(config)
	if err != nil {
		panic(err) // plain structs always marshal
	}
	out := parse(b)
	delete(out, "schema")
	delete(out, "revision")
	dropNulls(out)
	return out
}

// sharedSettings returns the part of a site configuration that hosts inherit.
func sharedSettings(site *spec.SiteConfig) document {
	out := toDocument(site)
	delete(out, "services")
	delete(out, "applications")
	delete(out, "fencing")
	delete(out, "backup")
	delete(out, "updates")
	delete(out, "addresses")
	return out
}

// hostSettings is [converter.hostSettings] for a single host.
func hostSettings(host *spec.Config) document { return new(converter).hostSettings(host) }

// hostSettings returns the part of a host's configuration that may differ from the site's: all but the site addresses.
func (v *converter) hostSettings(host *spec.Config) document {
	out := v.document(host)
	delete(out, "siteAddresses")
	return out
}

func parse(text []byte) document {
	out, err := patch.Parse(text)
	if err != nil {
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

// diff returns the merge patch (RFC 7386) that turns from into to.
func diff(from, to document) document { return patch.Diff(from, to) }

// merge applies a merge patch.
func merge(onto, changes document) document { return patch.Merge(onto, changes) }

// rebase adapts a host's patch to the next site configuration. A component that the site removes is also removed from
// hosts that override it, because the overrides alone would be an incomplete component.
func rebase(patch document, from, to *spec.SiteConfig) document {
	out := maps.Clone(patch)
	if !to.HasLegacyNetwork() {
		out = netplanOverrides(out, from)
	}
	keepProxyCredentials(out, from.Proxy, to.Proxy)
	for name := range from.Network.AllSubnets() { // likewise a subnet
		if _, kept := cmp.Or(to.Network, &spec.Network{}).Subnets[name]; !kept {
			out = without(out, "network.subnets."+name)
		}
	}
	for name := range from.Network.Auths() { // and the 802.1X settings of a NIC
		if _, kept := to.Network.Auths()[name]; !kept {
			out = without(out, "network.ethernets."+name+".auth")
		}
	}
	for _, component := range []struct {
		name    string
		was, is bool
	}{
		{"kubernetes", from.Kubernetes != nil, to.Kubernetes != nil},
		{"ceph", from.Ceph != nil, to.Ceph != nil},
		{"openstack", from.OpenStack != nil, to.OpenStack != nil},
		{"proxy", from.Proxy != nil, to.Proxy != nil},
		{"ptp", from.PTP != nil, to.PTP != nil},
	} {
		if component.was && !component.is {
			delete(out, component.name)
		}
	}
	return out
}

// keepProxyCredentials adds overrides to a patch, so that a host's own proxy never gets new credentials of the site's.
func keepProxyCredentials(patch document, from, to *spec.Proxy) {
	own, _ := patch["proxy"].(document)
	if own["url"] == nil || to == nil || own["url"] == to.URL {
		return
	}
	kept := diff(toDocument(to), toDocument(from))
	maps.DeleteFunc(kept, func(name string, _ any) bool { return name != "username" && name != "password" })
	maps.Copy(kept, own)
	patch["proxy"] = kept
}

// derive is [converter.derive] for a single host. The caller may modify the result.
func derive(site *spec.SiteConfig, patch document, controller bool) (*spec.Config, error) {
	return new(converter).derive(site, patch, controller)
}

// changes lists the fields that differ between two documents.
func changes(before, after document) []api.FieldChange {
	return compare("", withoutPlaceholder(before), withoutPlaceholder(after))
}

// withoutPlaceholder omits the directory that releases up to 0.4 store beside an SMB target.
func withoutPlaceholder(d document) document {
	if lookup(d, "backup.smb") == nil {
		return d
	}
	return without(d, "backup.directory")
}

// fieldNames returns the sorted names of the fields that either document has.
func fieldNames(a, b document) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}

func compare(path string, before, after document) (out []api.FieldChange) {
	for _, name := range fieldNames(before, after) {
		was := before[name]
		is := after[name]
		wasGroup, both := was.(document)
		isGroup, ok := is.(document)
		switch {
		case both && ok:
			out = append(out, compare(path+name+".", wasGroup, isGroup)...)
		case reflect.DeepEqual(was, is):
		case patch.IsSecret(name) && is == nil:
			out = append(out, api.FieldChange{Field: path + name, Before: "(previous)"})
		case patch.IsSecret(name):
			out = append(out, api.FieldChange{Field: path + name, Before: "(previous)", After: "(new)"})
		default:
			out = append(out, api.FieldChange{Field: path + name, Before: redact(was), After: redact(is)})
		}
	}
	return out
}

// redact returns a value without its passwords.
func redact(value any) any {
	switch value := value.(type) {
	case document:
		out := document{}
		for name, below := range value {
			if !patch.IsSecret(name) {
				out[name] = redact(below)
			}
		}
		return out
	case []any:
		out := make([]any, len(value))
		for i, item := range value {
			out[i] = redact(item)
		}
		return out
	case string:
		return spec.RedactURL(value)
	}
	return value
}

// hostOnly are the fields that exist only in a host's configuration.
var hostOnly = []string{"hostname", "interfaces", "provisioning", "pxe", "range", "vote", "subnetAddresses", "devices"}

// overriddenFields lists the site's fields that a patch overrides.
func overriddenFields(patch, site document) (fields []string) {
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

// without returns the patch without its override of a field or object.
func without(patch document, field string) document {
	out := maps.Clone(patch)
	for name, value := range patch {
		if name == field {
			delete(out, name)
		}
		group, isGroup := value.(document)
		if below, ok := strings.CutPrefix(field, name+"."); ok && isGroup {
			out[name] = without(group, below)
			if len(out[name].(document)) == 0 {
				delete(out, name)
			}
		}
	}
	return out
}
