package deployment

import (
	"roost/appliance/component/access"
	"roost/appliance/component/openstack/session"
)

// Schema is a database and the location of its migrations.
type Schema struct {
	Name       string
	Migrations string // directory of Alembic revisions in the image; empty: another schema's sync migrates it
}

// Project is an OpenStack project that has an API.
type Project struct {
	Name    string
	Kind    string // service type in the catalog; empty: not listed
	Title   string // service name in the catalog
	User    string // Unix and database user
	Port    int    // public port of the TLS proxy
	Path    string // endpoint path
	Script  string // WSGI script, relative to /usr/bin unless absolute
	Args    []string
	Env     string // NAME=VALUE that locates its configuration
	Health  string // path that responds without a token
	Schemas []Schema
}

// AllProjects returns the projects, the most important first.
func AllProjects() []Project {
	return []Project{
		{Name: "keystone", Env: "OS_KEYSTONE_CONFIG_FILES=%d/keystone.conf", Kind: "identity", Title: "keystone",
			User: "keystone", Port: access.KeystonePort, Path: "/v3", Script: "keystone-wsgi-public", Health: "/v3",
			Schemas: []Schema{{"keystone", "keystone/common/sql/migrations/versions"}}},
		{Name: "placement", Env: "OS_PLACEMENT_CONFIG_DIR=%d", Kind: "placement", Title: "placement",
			User: "placement", Port: session.PlacementPort, Script: "placement-api", Health: "/",
			Schemas: []Schema{{"placement", "placement/db/sqlalchemy/alembic/versions"}}},
		{Name: "glance", Env: "OS_GLANCE_CONFIG_DIR=%d", Kind: "image", Title: "glance", User: "glance",
			Port: session.GlancePort, Script: "glance-wsgi-api", Health: "/healthcheck",
			// By default, uwsgi aborts a transfer that stalls for 4 s.
			Args:    []string{"--socket-timeout", "300", "--chunked-input-timeout", "300"},
			Schemas: []Schema{{"glance", "glance/db/sqlalchemy/alembic_migrations/versions"}}},
		{Name: "neutron", Env: "OS_NEUTRON_CONFIG_FILES=%d/neutron.conf", Kind: "network", Title: "neutron",
			User: "neutron", Port: session.NeutronPort, Script: "neutron-api", Health: "/healthcheck",
			Args:    []string{"--ini", "/" + NeutronIni},
			Schemas: []Schema{{"neutron", "neutron/db/migration/alembic_migrations/versions"}}},
		{Name: "nova", Env: "OS_NOVA_CONFIG_FILES=/etc/nova/api-paste.ini;%d/nova.conf", Kind: "compute",
			Title: "nova", User: "nova", Port: session.NovaPort, Path: "/v2.1", Script: "nova-api-wsgi", Health: "/",
			Schemas: []Schema{{"nova_api", "nova/db/api/migrations/versions"},
				{"nova", "nova/db/main/migrations/versions"}, {"nova_cell0", "nova/db/main/migrations/versions"}}},
		{Name: "cinder", Kind: "volumev3", Title: "cinderv3", User: "cinder", Port: session.CinderPort,
			Path: "/v3/%(project_id)s", Script: "cinder-wsgi",
			Args: []string{"--pyargv", "--config-file=%d/cinder.conf"}, Health: "/",
			Schemas: []Schema{{"cinder", "cinder/db/migrations/versions"}}},
		{
			Name: "nova-metadata", Env: "OS_NOVA_CONFIG_FILES=/etc/nova/api-paste.ini;%d/nova.conf", User: "nova",
			Port: 8775, Script: "nova-metadata-wsgi", Health: "/",
		},
		{Name: "horizon", User: "horizon", Port: 443, Script: "/usr/share/openstack-dashboard/wsgi.py",
			Health: "/static/dashboard/manifest.json",
			Args:   []string{"--static-map", "/static=/usr/share/openstack-dashboard/static"}},
	}
}

// UnitOf returns the name of a project's unit.
func UnitOf(name string) string { return "openstack-" + name + ".service" }

// PortConsole is the public port of the proxy for the consoles of VMs.
const PortConsole = 6080
