package deployment

import (
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/oslo"
)

// SettingsFile returns a root-only configuration file, which systemd passes to its services as a credential.
func SettingsFile(name string, sections ...oslo.Section) component.File {
	return SecretFile(name, oslo.Format(sections...))
}

// SecretFile returns a root-only file.
func SecretFile(name, text string) component.File {
	return component.File{Path: RunDir + "/" + name, Mode: 0o600, Text: text}
}

// Access returns a keystoneauth section with which a service calls another.
func (p Plan) Access(name, user string, more ...string) oslo.Section {
	return oslo.NewSection(name, append([]string{
		"auth_type", "password", "auth_url", p.Keystone(), "username", user, "password",
		p.Secrets[openstack.UserSecret(user)],
		"project_name", "service",
		"user_domain_name", "Default", "project_domain_name", "Default", "region_name", p.Spec.Region,
		"cafile", "/" + CAFile,
	}, more...)...)
}
