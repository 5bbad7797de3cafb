package openstack

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/openstack/session"
	"roost/appliance/spec"
)

// plan has all inputs for rendering this host's files.
type plan struct {
	spec    spec.OpenStack // with defaults
	node    string         // name of this host
	address string         // advertised address of this host
	dns     []string       // name servers in its configuration
	mtus    mtus           // of the links in its configuration
	secrets map[string]string
	ceph    *cephAccess // nil: images are files, and there are no volumes

	accounts *api.Accounts // of operators; may be nil

	generation, cephGeneration int // of the secrets, and of the keys of Ceph

	cloud  *api.Cloud // nil: all of OpenStack is on this host
	owner  string     // address of the control plane's host; empty if that is this one
	volume bool       // the control plane runs in its service group
}

// Paths on the machine, relative to its root.
const (
	unitDir     = component.UnitDir
	runDir      = "run/roost/openstack"     // configuration; volatile
	keyDir      = "var/lib/roost/openstack" // secrets, key and certificates of this host
	computeKeys = "var/lib/roost/openstack-compute"
	neutronIni  = runDir + "/neutron-uwsgi.ini"
	caFile      = runDir + "/ca.crt" // the site's root certificate
	frontConf   = runDir + "/front.json"
	bootEnv     = runDir + "/bootstrap.env"
	database    = "run/mysqld/mysqld.sock"
	cacheSocket = "run/memcached/memcached.sock"
	modules     = "usr/lib/python3/dist-packages"
)

// schema is a database and the location of its migrations.
type schema struct {
	name       string
	migrations string // directory of Alembic revisions in the image; empty: another schema's sync migrates it
}

// project is an OpenStack project that has an API.
type project struct {
	name    string
	kind    string // service type in the catalog; empty: not listed
	title   string // service name in the catalog
	user    string // Unix and database user
	port    int    // public port of the TLS proxy
	path    string // endpoint path
	script  string // WSGI script, relative to /usr/bin unless absolute
	args    []string
	env     string // NAME=VALUE that locates its configuration
	health  string // path that responds without a token
	schemas []schema
}

// allProjects returns the projects, the most important first.
func allProjects() []project {
	return []project{
		{name: "keystone", env: "OS_KEYSTONE_CONFIG_FILES=%d/keystone.conf", kind: "identity", title: "keystone",
			user: "keystone", port: access.KeystonePort, path: "/v3", script: "keystone-wsgi-public", health: "/v3",
			schemas: []schema{{"keystone", "keystone/common/sql/migrations/versions"}}},
		{name: "placement", env: "OS_PLACEMENT_CONFIG_DIR=%d", kind: "placement", title: "placement",
			user: "placement", port: session.PlacementPort, script: "placement-api", health: "/",
			schemas: []schema{{"placement", "placement/db/sqlalchemy/alembic/versions"}}},
		{name: "glance", env: "OS_GLANCE_CONFIG_DIR=%d", kind: "image", title: "glance", user: "glance",
			port:   session.GlancePort,
			script: "glance-wsgi-api", health: "/healthcheck",
			// By default, uwsgi aborts a transfer that stalls for 4 s.
			args:    []string{"--socket-timeout", "300", "--chunked-input-timeout", "300"},
			schemas: []schema{{"glance", "glance/db/sqlalchemy/alembic_migrations/versions"}}},
		{name: "neutron", env: "OS_NEUTRON_CONFIG_FILES=%d/neutron.conf", kind: "network", title: "neutron",
			user: "neutron", port: session.NeutronPort, script: "neutron-api", health: "/healthcheck",
			args:    []string{"--ini", "/" + neutronIni},
			schemas: []schema{{"neutron", "neutron/db/migration/alembic_migrations/versions"}}},
		{name: "nova", env: "OS_NOVA_CONFIG_FILES=/etc/nova/api-paste.ini;%d/nova.conf", kind: "compute",
			title: "nova", user: "nova", port: session.NovaPort, path: "/v2.1", script: "nova-api-wsgi", health: "/",
			schemas: []schema{{"nova_api", "nova/db/api/migrations/versions"},
				{"nova", "nova/db/main/migrations/versions"}, {"nova_cell0", "nova/db/main/migrations/versions"}}},
		{name: "cinder", kind: "volumev3", title: "cinderv3", user: "cinder", port: session.CinderPort,
			path:   "/v3/%(project_id)s",
			script: "cinder-wsgi", args: []string{"--pyargv", "--config-file=%d/cinder.conf"}, health: "/",
			schemas: []schema{{"cinder", "cinder/db/migrations/versions"}}},
		{
			name: "nova-metadata", env: "OS_NOVA_CONFIG_FILES=/etc/nova/api-paste.ini;%d/nova.conf", user: "nova",
			port: 8775, script: "nova-metadata-wsgi", health: "/",
		},
		{name: "horizon", user: "horizon", port: 443, script: "/usr/share/openstack-dashboard/wsgi.py",
			health: "/static/dashboard/manifest.json",
			args:   []string{"--static-map", "/static=/usr/share/openstack-dashboard/static"}},
	}
}

// socketOf returns the socket of a project's API.
func socketOf(name string) string { return "run/openstack-" + name + "/api.sock" }

// unitOf returns the name of a project's unit.
func unitOf(name string) string { return "openstack-" + name + ".service" }

// endpoint returns the address of the APIs. It changes with the move to the volume, which restarts them anyway.
func (p plan) endpoint() string {
	if (p.volume || p.cloud.FailsOver()) && p.cloud.Address != "" {
		return p.cloud.Address
	}
	return cmp.Or(p.owner, p.address)
}

// serviceHost returns the host that the services of the control plane register as.
func (p controlPlane) serviceHost() string {
	if p.volume {
		return siteHost
	}
	return p.node
}

func (p plan) url(port int, path string) string { return session.URL(p.endpoint(), port, path) }

func (p plan) keystone() string { return session.KeystoneURL(p.endpoint()) }

// service has the settings in which OpenStack's services differ; [service.unit] adds the common ones.
type service struct {
	name, description string
	user              string // and group
	oneshot           bool   // oneshot
	unconfined        bool   // shares the host's mounts and devices; only capabilities limit it
	groups            []string
	wants             []string   // units that start before it
	conditions        []string   // lines of [Unit]
	before            [][]string // commands before the program
	exec              []string   // program and arguments
	lines             []string   // lines of [Service]
	writes            []string   // writable directories
	keys              []string   // secret files, passed as systemd credentials
	uses              []string   // files it reads itself
}

// confinement returns the sandbox of an unprivileged service. It omits MemoryDenyWriteExecute, because Python's C
// interface needs pages that are both writable and executable.
func confinement() []string {
	return component.Confinement("PrivateDevices=yes", "ProtectKernelLogs=yes", "ProtectClock=yes",
		"ProtectHostname=yes", "RestrictNamespaces=yes",
		"RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK", "UMask=0027")
}

// unit returns the systemd unit of the service.
func (u service) unit() component.Unit {
	head := append([]string{"StartLimitIntervalSec=0"}, u.conditions...)
	for _, w := range u.wants {
		head = append(head, "Wants="+w, "After="+w)
	}
	var lines []string
	if u.user != "root" { // with User=root, systemd would grant fewer capabilities than the unit lists
		lines = append(lines, "User="+u.user, "Group="+u.user)
	}
	if u.oneshot {
		lines = append(lines, "Type=oneshot", "TimeoutStartSec=10min")
	} else {
		lines = append(lines, "Restart=always", "RestartSec=1")
	}
	if len(u.groups) > 0 {
		lines = append(lines, "SupplementaryGroups="+strings.Join(u.groups, " "))
	}
	for _, key := range u.keys {
		lines = append(lines, "LoadCredential="+path.Base(key)+":/"+key)
	}
	for _, c := range u.before {
		start := "ExecStartPre="
		if u.oneshot {
			start = "ExecStart="
		}
		lines = append(lines, start+strings.Join(c, " \\\n  "))
	}
	lines = append(lines, "ExecStart="+strings.Join(u.exec, " \\\n  "))
	if u.unconfined {
		lines = append(lines, "NoNewPrivileges=yes", "LockPersonality=yes", "SystemCallArchitectures=native",
			"UMask=0027")
	} else {
		lines = append(lines, confinement()...)
	}
	if !slices.ContainsFunc(u.lines, func(l string) bool { return strings.HasPrefix(l, "CapabilityBoundingSet=") }) {
		lines = append(lines, "CapabilityBoundingSet=")
	}
	for _, w := range u.writes {
		lines = append(lines, "ReadWritePaths="+w)
	}
	return component.Unit{Name: u.name, Description: u.description, Head: head, Lines: append(lines, u.lines...),
		Reads: slices.Concat(u.keys, u.uses)}
}
