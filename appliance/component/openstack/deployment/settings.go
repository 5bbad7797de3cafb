package deployment

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
)

// Section is a section of an oslo.config file. values alternates keys and values. The zero value is omitted.
type Section struct {
	Name   string
	Values []string
}

// SettingsFile returns a root-only configuration file, which systemd passes to its services as a credential.
func SettingsFile(name string, sections ...Section) component.File {
	var b strings.Builder
	for _, s := range sections {
		if s.Name == "" {
			continue
		}
		fmt.Fprintf(&b, "[%s]\n", s.Name)
		for pair := range slices.Chunk(s.Values, 2) {
			fmt.Fprintf(&b, "%s = %s\n", pair[0], strings.ReplaceAll(pair[1], "$", "$$"))
		}
	}
	return SecretFile(name, b.String())
}

// SecretFile returns a root-only file.
func SecretFile(name, text string) component.File {
	return component.File{Path: RunDir + "/" + name, Mode: 0o600, Text: text}
}

// Access returns a keystoneauth section with which a service calls another.
func (p Plan) Access(name, user string, more ...string) Section {
	return Section{name, append([]string{
		"auth_type", "password", "auth_url", p.Keystone(), "username", user, "password",
		p.Secrets[openstack.UserSecret(user)],
		"project_name", "service",
		"user_domain_name", "Default", "project_domain_name", "Default", "region_name", p.Spec.Region,
		"cafile", "/" + CAFile,
	}, more...)}
}
