package console

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/images/schema"
)

// formField is a value in the form of a site setting. Its path is that of roost site config set.
type formField struct {
	path, label string
	hint        string // replaces the description in the schema
}

// settingForms returns the forms that have a field for each value. Any other setting has a single field.
func settingForms() map[string][]formField {
	const keeps = "It is never shown. If empty, the stored one is kept."
	return map[string][]formField{
		"timeZone": {{"timeZone", "Name of the zone", ""}},
		"syslog":   {{"syslog.server", "Syslog server, over TLS", ""}},
		"certificateAuthorities": {{
			"certificateAuthorities", "Certificates, as PEM", "Hosts trust them in addition to the public CAs.",
		}},
		"proxy": {
			{"proxy.url", "URL", "For alarm receivers, S3 backups and containerd. To remove it, empty all fields."},
			{"proxy.username", "User name", "For basic authentication."}, {"proxy.password", "Password", keeps},
			{"proxy.noProxy", "Exceptions, one on each line", ""},
		},
		"updates": {
			{"updates.window.days", "Days of the window", "If none is selected, it opens every day."},
			{"updates.window.from", "Opens at", "As HH:MM. Without a window, an update starts at once."},
			{"updates.window.to", "Closes at", "As HH:MM. An earlier time is on the next day."},
			{"updates.window.timeZone", "Time zone of the window", ""},
			{"updates.window.additional", "Further windows, as YAML", "They use the same time zone."},
			{"updates.rate", "Download rate", ""},
		},
		"ptp": {
			{"ptp.interface", "Interface", "PTP replaces NTP. To turn it off, empty all fields."},
			{"ptp.domain", "Domain", ""}, {"ptp.transport", "Transport", ""},
			{"ptp.delayMechanism", "Delay mechanism", ""}, {"ptp.timestamping", "Timestamps", ""},
		},
		"firewall": {
			{"firewall.mode", "Mode", ""}, {"firewall.management", "Management sources, one on each line", ""},
			{"firewall.storage", "Ceph clients, one on each line", ""}, {"firewall.rules", "Rules, as YAML", ""},
		},
		"ups": {
			{"ups.driver", "NUT driver", "Such as usbhid-ups or snmp-ups. To remove the UPS, empty all fields."},
			{"ups.port", "Network card or serial device", ""}, {"ups.options", "Options of the driver, as YAML", ""},
			{"ups.server", "Another NUT server, instead of a driver", ""}, {"ups.username", "SNMPv3 user", ""},
			{"ups.password", "Password or SNMP community", keeps},
			{"ups.reserve", "Runtime at which the site shuts down", ""},
			{"ups.recharge", "Longest wait for the battery after an outage", ""},
		},
		"fencing": {
			{"fencing.lease", "By lease", ""}, {"fencing.power", "By BMC", ""},
			{"fencing.partial", "After partial failures", ""}, {"fencing.silence", "Tolerated silence", ""},
			{"fencing.bootTime", "Time to boot", ""},
		},
		"backup": { // the targets have the form of [Console.setUpBackups], which tests them
			{"backup.data.at", "Back up data at", "As HH:MM, in the site's time zone. The default is 02:00."},
			{"backup.data.keep.hourly", "Hours with hourly backups to keep", "The default is 36."},
			{"backup.data.keep.daily", "Daily backups to keep", "If all three are empty, the site keeps 7, 4 and 6."},
			{"backup.data.keep.weekly", "Weekly backups to keep", ""},
			{"backup.data.keep.monthly", "Monthly backups to keep", ""}, {"backup.data.limit", "Bandwidth limit", ""},
			{"backup.data.exclude", "Exclusions, one on each line", ""},
		},
		"processors": { // frozen: JSON name
			{"processors.platform", "CPUs of the platform", ""}, // frozen: JSON name
			{"processors.machines", "CPUs of VMs", ""},          // frozen: JSON name
		},
		diskEncryption: {{diskEncryption, "Encryption of new hosts", ""}},
		"memory":       {{"memory.machines", "Memory of VMs, in MiB", ""}},
	}
}

var errNoSetting = api.NotFound.Errorf("cannot find this setting; edit the configuration as YAML instead")

// formOf returns the fields of a setting's form.
func formOf(id string) ([]formField, error) {
	switch s := siteSchema().Properties[id]; {
	case s == nil || s.Title == "":
		return nil, errNoSetting
	case settingForms()[id] != nil:
		return settingForms()[id], nil
	case isTextList(s):
		return []formField{{id, "One on each line", ""}}, nil
	}
	about, _, _ := strings.Cut(siteSchema().Properties[id].Description, ". ")
	hint := sentence(about) + " Passwords are not shown, and are kept. To remove the setting, empty the field."
	return []formField{{id, "The section " + id + ", as YAML", hint}}, nil
}

func isTextList(s *schema.Schema) bool { return s.Type == "array" && s.Items.Type == "string" }

// valueAt returns the value at a path of JSON names. It is invalid if a section on the way is not set.
func valueAt(c *spec.SiteConfig, path string) reflect.Value {
	v := reflect.ValueOf(c)
	for name := range strings.SplitSeq(path, ".") {
		v = reflect.Indirect(v)
		if !v.IsValid() {
			break
		}
		all := reflect.VisibleFields(v.Type())
		v = v.FieldByIndex(all[slices.IndexFunc(all, func(f reflect.StructField) bool {
			return strings.HasPrefix(f.Tag.Get("json")+",", name+",")
		})].Index)
	}
	return v
}

// input returns the field with its value in c. Its schema determines the control.
func (f formField) input(c *spec.SiteConfig) (in input, err error) {
	s := siteSchema()
	for name := range strings.SplitSeq(f.path, ".") {
		s = s.Properties[name]
	}
	in = input{Name: f.path, Label: f.label, Hint: cmp.Or(f.hint, s.Description), Secret: s.WriteOnly}
	if !strings.Contains(f.path, ".") {
		in.Name = "value"
	}
	if len(s.Examples) > 0 && !in.Secret {
		in.Example = strings.Join(values(s.Examples[0]), "\n")
	}
	standard := option{"", "Default: " + strings.Trim(string(s.Default), `"`)}
	if len(s.Default) == 0 {
		standard.Label = "Not set"
	}
	switch {
	case f.path == diskEncryption: // only a site that awaits its migration has no value
		if c.DiskEncryption == "" {
			in.Choices = []option{{"", "Not set: new hosts are not encrypted"}}
		}
		for _, name := range values(s.Enum) {
			in.Choices = append(in.Choices, option{name, name})
		}
	case f.path == firewallMode: // a site that awaits its migration has no section, and is off
		for _, name := range values(s.Enum) {
			in.Choices = append(in.Choices, option{name, name})
		}
		in.Value = c.Firewall.EffectiveMode()
		return in, nil
	case f.path == "updates.window.days":
		for _, day := range strings.Fields("mon tue wed thu fri sat sun") {
			in.Checks = append(in.Checks, option{day, capital(day)})
		}
	case s.Type == "boolean":
		standard.Label = strings.NewReplacer("true", "on", "false", "off").Replace(standard.Label)
		in.Choices = []option{standard, {"true", "On"}, {"false", "Off"}}
	case s.Enum != nil:
		in.Choices = []option{standard}
		for _, name := range values(s.Enum) {
			in.Choices = append(in.Choices, option{name, name})
		}
	case isTextList(s), strings.Contains(f.label+s.Description, "PEM"):
		in.Rows = 5
	case f.path == "updates.window.additional":
		in.Rows = 3
		in.Example = "- {days: [wed], from: 12:00, to: 14:00}"
	case s.Type == "object" || s.Type == "array":
		in.Rows = 18
		if len(s.Examples) > 0 {
			in.Example, _ = toYAML(s.Examples[0]) // it was parsed from YAML
		}
	}
	in.Value, err = formText(valueAt(c, f.path))
	return in, err
}

// formText formats a value as [document.SetFromFile] reads it, or as "" if it is not set.
func formText(v reflect.Value) (string, error) {
	if !v.IsValid() || v.IsZero() {
		return "", nil
	}
	if list, ok := v.Interface().([]string); ok {
		return strings.Join(list, "\n"), nil
	}
	if v.Kind() == reflect.String {
		return v.String(), nil
	}
	text, err := toYAML(v.Interface())
	return strings.TrimSuffix(text, "\n"), err
}

// setFields changes those values of c that differ from the inputs, and removes the sections that this empties.
func setFields(c *spec.SiteConfig, form []formField, inputs []input) error {
	hadFirewall := !c.Firewall.IsEmpty()
	for i, f := range form {
		have, err := formText(valueAt(c, f.path))
		text := inputs[i].Value
		if !inputs[i].Secret && inputs[i].Rows == 0 {
			text = strings.TrimSpace(text)
		}
		switch {
		case f.path == firewallMode: // see below
		case err != nil, strings.TrimSpace(text) == strings.TrimSpace(have):
		case strings.TrimSpace(text) == "":
			err = document.Unset(c, f.path)
		default:
			err = document.SetFromFile(c, f.path, []byte(text))
		}
		if err != nil {
			return fmt.Errorf("cannot set %s: %w", f.path, err)
		}
	}
	for _, f := range form {
		for path := f.path; strings.Contains(path, "."); {
			path = path[:strings.LastIndex(path, ".")]
			if v := valueAt(c, path); v.Kind() == reflect.Pointer && !v.IsNil() && v.Elem().IsZero() {
				v.SetZero()
			}
		}
	}
	if i := slices.IndexFunc(form, func(f formField) bool { return f.path == firewallMode }); i >= 0 {
		setFirewallMode(c, cmp.Or(inputs[i].Value, spec.FirewallEnforce), hadFirewall)
	}
	return nil
}

const (
	firewallMode   = "firewall.mode"
	diskEncryption = "diskEncryption"
)

// setFirewallMode gives the firewall a mode, whatever its other fields imply. had is whether the section was set: the
// site would enforce one that is removed.
func setFirewallMode(c *spec.SiteConfig, mode string, had bool) {
	if c.Firewall.EffectiveMode() != mode || had && c.Firewall.IsEmpty() {
		c.Firewall = c.Firewall.WithMode(mode)
	}
}
