package openstack

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// section is a section of an oslo.config file. values alternates keys and values. The zero value is omitted.
type section struct {
	name   string
	values []string
}

// settings returns a root-only configuration file, which systemd passes to its services as a credential.
func settings(name string, sections ...section) component.File {
	var b strings.Builder
	for _, s := range sections {
		if s.name == "" {
			continue
		}
		fmt.Fprintf(&b, "[%s]\n", s.name)
		for pair := range slices.Chunk(s.values, 2) {
			fmt.Fprintf(&b, "%s = %s\n", pair[0], strings.ReplaceAll(pair[1], "$", "$$"))
		}
	}
	return secret(name, b.String())
}

// secret returns a root-only file.
func secret(name, text string) component.File {
	return component.File{Path: runDir + "/" + name, Mode: 0o600, Text: text}
}

// files returns the settings and units of a controller.
func (p controlPlane) files() []component.File {
	list := p.projectFiles()
	list = append(list, p.storeFiles()...)
	list = append(list, p.cephFiles()...)
	list = append(list, p.dashboard(), p.frontFile(),
		component.File{Path: bootEnv, Mode: 0o600, Text: "OS_BOOTSTRAP_PASSWORD=" +
			p.password(administratorOf(p.accounts)) + "\n"})
	if p.cloud != nil {
		list = append(list, relayPeers(p.plan), relayFile(unitRelayServer, Relay{Server: true, Peers: "/" + peersFile,
			Routes: map[string]string{":" + portQueue: localQueue, ":" + portSouth: "/" + ovnSocket("sb")}}))
	}
	for _, u := range p.units() {
		list = append(list, u.unit().File())
	}
	return list
}

// connection returns the URL of a database for SQLAlchemy. It has no password: the kernel identifies the caller.
func connection(user, name string) []string {
	return []string{"connection", "mysql+pymysql://" + user + "@localhost/" + name + "?unix_socket=/" + database +
		"&charset=utf8", "max_pool_size", "5"}
}

// access returns a keystoneauth section with which a service calls another.
func (p plan) access(name, user string, more ...string) section {
	return section{name, append([]string{
		"auth_type", "password", "auth_url", p.keystone(), "username", user, "password", p.secrets[userSecret(user)],
		"project_name", "service",
		"user_domain_name", "Default", "project_domain_name", "Default", "region_name", p.spec.Region,
		"cafile", "/" + caFile,
	}, more...)}
}

// tokens returns the keystonemiddleware section with which a service validates tokens.
func (p controlPlane) tokens(user, kind string) section {
	return p.access("keystone_authtoken", user, "www_authenticate_uri", p.keystone(), "service_type", kind,
		"service_token_roles_required", "true",
		"token_cache_time", "30", // a removed operator's token works this much longer
		"memcached_servers", "unix:/"+cacheSocket, "memcache_security_strategy", "ENCRYPT", "memcache_secret_key",
		p.secrets[secretCache])
}

// queueURL returns the transport URL of the message queue.
func (p plan) queueURL(address string) string {
	return "rabbit://openstack:" + p.secrets[secretQueue] + "@" + address + "/"
}

// policies enforces the current default policies, under which the reader role cannot change anything. Otherwise cinder
// would also apply its legacy rules, which give readers the permissions of members.
func policies() section {
	return section{"oslo_policy", []string{"enforce_new_defaults", "true", "enforce_scope", "true"}}
}

func (p controlPlane) projectFiles() []component.File {
	proxied := section{"oslo_middleware", []string{"enable_proxy_headers_parsing", "true"}}
	noNotifications := section{"oslo_messaging_notifications", []string{"driver", "noop"}}
	queue := []string{"transport_url", p.queueURL(localQueue)}
	locks := func(user string) section {
		return section{"oslo_concurrency", []string{"lock_path", "/var/lib/" + user + "/tmp"}}
	}
	filters, workarounds := p.scheduling()
	neutron, ml2 := p.neutron()
	list := []component.File{
		settings("keystone.conf",
			section{"DEFAULT", []string{"public_endpoint", p.url(5000, "")}},
			section{"database", connection("keystone", "keystone")},
			section{"cache", []string{"enabled", "true", "backend", "oslo_cache.memcache_pool", "memcache_servers",
				"unix:/" + cacheSocket}},
			section{"fernet_tokens", []string{"key_repository", "/run/openstack-keystone/fernet-keys"}},
			section{"fernet_receipts", []string{"key_repository", "/run/openstack-keystone/fernet-keys"}},
			section{"identity", []string{"max_password_length", "72"}}, // bcrypt's limit
			section{"credential", []string{"key_repository", "/run/openstack-keystone/credential-keys"}},
			policies(), proxied, noNotifications),
		settings("placement.conf",
			section{"api", []string{"auth_strategy", "keystone"}},
			section{"placement_database", connection("placement", "placement")},
			p.tokens("placement", "placement"), policies(), proxied),
		settings("glance-api.conf", append(p.imageStores(),
			section{"os_glance_staging_store", []string{"filesystem_store_datadir", "/var/lib/glance/staging"}},
			section{"os_glance_tasks_store", []string{"filesystem_store_datadir", "/var/lib/glance/tasks"}},
			// Some systems have a hybrid MBR, which glance would refuse in a raw image but not in a qcow2 one.
			section{"image_format", []string{"gpt_safety_checks_nonfatal", "mbr"}},
			section{"database", connection("glance", "glance")},
			section{"paste_deploy", []string{"flavor", "keystone", "config_file", "/etc/glance/glance-api-paste.ini"}},
			p.tokens("glance", "image"), locks("glance"), policies(), proxied, noNotifications)...),
		settings("nova.conf",
			section{"DEFAULT", append(queue, "my_ip", p.address, "host", p.serviceHost(), "state_path", "/var/lib/nova",
				"periodic_fuzzy_delay", "0", "service_down_time", strconv.Itoa(int(serviceDownTime.Seconds())),
				"max_local_block_devices", "26", // without Ceph, each volume of a restored VM becomes a local disk
				"allow_resize_to_same_host", "true")}, // it may be the only one
			section{"api_database", connection("nova", "nova_api")}, section{"database", connection("nova", "nova")},
			// By default, a list omits the VMs and migrations of a cell whose database fails, and still succeeds.
			section{"api", []string{"auth_strategy", "keystone", "list_records_by_skipping_down_cells", "false"}},
			section{"wsgi", []string{"api_paste_config", "/etc/nova/api-paste.ini", "secure_proxy_ssl_header",
				"HTTP_X_FORWARDED_PROTO"}},
			section{"conductor", []string{"workers", "1"}},
			section{"scheduler", []string{"workers", "1", "discover_hosts_in_cells_interval", "10"}},
			filters, workarounds, p.pci(nil), p.consoleProxy(), reconnects(),
			section{"glance", []string{"region_name", p.spec.Region, "cafile", "/" + caFile}},
			p.tokens("nova", "compute"), p.access("service_user", "nova", "send_service_user_token", "true"),
			p.access("placement", "placement"),
			p.access("neutron", "neutron", "service_metadata_proxy", "true", "metadata_proxy_shared_secret",
				p.secrets[secretMetadata]),
			p.access("cinder", "cinder", "catalog_info", "volumev3::internalURL", "os_region_name", p.spec.Region),
			locks("nova"), policies(), proxied, noNotifications),
		settings("neutron.conf", neutron, ml2,
			section{"ml2_type_geneve", []string{"vni_ranges", "1:65536", "max_header_size", "38"}},
			section{"ml2_type_flat", []string{"flat_networks", "*"}},
			section{"ml2_type_vlan", []string{"network_vlan_ranges", strings.Join(p.physical(), ",")}},
			section{"securitygroup", []string{"enable_security_group", "true"}}, p.ovn(),
			section{"database", connection("neutron", "neutron")}, p.tokens("neutron", "network"),
			p.access("nova", "nova"), p.access("placement", "placement"),
			locks("neutron"), policies(), proxied, noNotifications),
		settings("cinder.conf", append(p.volumeBackend(),
			section{"DEFAULT", append(queue, "auth_strategy", "keystone", "my_ip", p.address, "host", p.serviceHost(),
				"state_path", "/var/lib/cinder",
				"api_paste_config", "/etc/cinder/api-paste.ini", "glance_api_servers", p.url(9292, ""),
				"glance_ca_certificates_file", "/"+caFile)},
			section{"database", connection("cinder", "cinder")}, p.tokens("cinder", "block-storage"),
			p.access("service_user", "cinder", "send_service_user_token", "true"), p.access("nova", "nova"),
			locks("cinder"), policies(), proxied,
			noNotifications)...),
	}
	// OVN's hash ring of workers is rebuilt when the start time changes, which uwsgi fills in.
	list = append(list, component.File{Path: neutronIni, Mode: 0o644, Text: "[uwsgi]\nstart-time = %t\n"})
	for _, name := range fernetFiles() {
		list = append(list, component.File{Path: keyFile(name), Mode: 0o600, Text: fernetKey(p.plan, name)})
	}
	return list
}

// neutron returns its general settings, and those of its core plugin.
func (p controlPlane) neutron() (general, ml2 section) {
	general = section{"DEFAULT", []string{"transport_url", p.queueURL(localQueue), "core_plugin", "ml2",
		// Nova accepts a port without addresses only by its field ip_allocation, which the segments plugin adds.
		"service_plugins", "ovn-router,segments", "auth_strategy", "keystone", "state_path", "/var/lib/neutron",
		"api_paste_config", "/etc/neutron/api-paste.ini", "notify_nova_on_port_status_changes", "true",
		"notify_nova_on_port_data_changes", "true", "host", p.serviceHost(),
		"dhcp_agent_notification", "false", // OVN needs no such agent, and neutron would look for one at each change
		"base_mac", spec.GuestMACPrefix + ":00:00:00"}}
	largest, links := p.mtus.settings(p.spec.Physical)
	general.values = append(general.values, largest...)
	drivers := "ovn"
	if p.spec.SRIOV { // one worker also takes the agents' reports
		drivers += ",sriovnicswitch"
		general.values = append(general.values, "rpc_workers", "1", "rpc_state_report_workers", "0")
	}
	return general, section{"ml2", append([]string{"mechanism_drivers", drivers,
		"type_drivers", "local,flat,vlan,geneve", "tenant_network_types", "geneve",
		"extension_drivers", "port_security"}, links...)}
}

// ovn returns the settings of neutron's OVN driver.
func (p controlPlane) ovn() section {
	s := section{"ovn", []string{"ovn_nb_connection", "unix:/" + ovnSocket("nb"), "ovn_sb_connection", "unix:/" +
		ovnSocket("sb"), "ovn_metadata_enabled", "true", "dns_servers", strings.Join(p.guestDNS(), ","),
		// At the end of a live migration, a distributed address is not active on the target yet. The gateway would
		// send the VM's packets from the router's address, and the peers would reset their connections.
		"enable_distributed_floating_ip", strconv.FormatBool(p.cloud == nil)}}
	if p.spec.HasExternalDHCP() { // or every port without port security gets the other VMs' frames to the LAN
		s.values = append(s.values, "localnet_learn_fdb", "true", "fdb_age_threshold", "300")
	}
	if p.spec.HasHugePages() { // only then can a hypervisor use DPDK
		s.values = append(s.values, "vhost_sock_dir", vhostDir)
	}
	return s
}

// guestDNS returns the name servers for subnets that have none. Without one for IPv4, neutron would announce the host's
// stub resolver, 127.0.0.53; with 0.0.0.0 it announces none.
func (p controlPlane) guestDNS() (servers []string) {
	hasIPv4 := false
	for _, server := range p.dns {
		if a, err := netip.ParseAddr(server); err == nil && a.IsGlobalUnicast() && a.Zone() == "" {
			servers, hasIPv4 = append(servers, server), hasIPv4 || a.Is4()
		}
	}
	if !hasIPv4 {
		servers = append(servers, "0.0.0.0")
	}
	return servers
}

// consoleProxy returns the settings of nova-novncproxy.
func (p controlPlane) consoleProxy() section {
	s := section{"vnc", []string{"novncproxy_host", "127.0.0.1", "novncproxy_port", strconv.Itoa(portConsoleLocal)}}
	if files := peerPaths("/run/credentials/"+unitConsole, certQEMU); p.cloud != nil {
		s.values = append(s.values, "auth_schemes", "vencrypt", "vencrypt_client_cert", files[0],
			"vencrypt_client_key", files[1], "vencrypt_ca_certs", files[2])
	}
	return s
}

// physical returns the names of the configured physical networks.
func (p controlPlane) physical() []string { return slices.Sorted(maps.Keys(p.spec.Physical)) }

func (p controlPlane) storeFiles() []component.File {
	definitions, err := json.MarshalIndent(withNovaQueues(map[string]any{
		"users": []any{map[string]any{"name": "openstack", "password_hash": rabbitHash(p.secrets[secretQueue]),
			"hashing_algorithm": "rabbit_password_hashing_sha256",
			"tags":              []string{}}},
		"vhosts": []any{map[string]any{"name": "/"}},
		"permissions": []any{map[string]any{"user": "openstack", "vhost": "/", "configure": ".*",
			"write": ".*", "read": ".*"}},
	}), "", "  ")
	if err != nil {
		panic(err) // only strings, lists and maps
	}
	return []component.File{
		{Path: databaseConf, Mode: 0o644, Text: strings.Join([]string{
			"[mariadbd]", "datadir = " + databaseDir, "socket = /" + database, "pid-file = /run/mysqld/mysqld.pid",
			"skip-networking", "skip-name-resolve",
			"character-set-server = utf8mb3", "collation-server = utf8mb3_general_ci", "max_connections = 500",
			"performance_schema = off",
			"innodb_buffer_pool_size = 64M", "innodb_log_buffer_size = 2M", "aria_pagecache_buffer_size = 8M",
			"key_buffer_size = 1M", "table_open_cache = 512", "table_definition_cache = 512",
			"innodb_log_file_size = 48M", "innodb_flush_log_at_trx_commit = 1",
			// With snapshot isolation, conflicting requests fail with error 1020, which not all services retry.
			"innodb_snapshot_isolation = OFF", "",
		}, "\n")},
		secret("rabbitmq.conf", strings.Join([]string{
			"listeners.tcp.local = 127.0.0.1:5672", "load_definitions = /run/credentials/" + unitQueue +
				"/definitions.json", "log.console.level = warning", "",
		}, "\n")),
		secret("definitions.json", string(definitions)+"\n"),
		secret("erlang.cookie", p.secrets[secretCookie]),
		secret("horizon.key", p.secrets[secretSession]),
	}
}

// rabbitHash returns a RabbitMQ password hash (its guide "Passwords"): base64 of a four-byte salt and the SHA-256 of
// salt and password. The password has 256 random bits, so the salt only needs to be deterministic.
func rabbitHash(password string) string {
	seed := sha256.Sum256([]byte("salt " + password))
	salt := seed[:4]
	sum := sha256.Sum256(append(slices.Clone(salt), password...))
	return base64.StdEncoding.EncodeToString(append(slices.Clone(salt), sum[:]...))
}

// dashboard returns horizon's settings, a Python file. Strings are quoted as JSON, which is also valid Python.
func (p controlPlane) dashboard() component.File {
	quote := func(s string) string {
		b, err := json.Marshal(s)
		if err != nil {
			panic(err) // a string
		}
		return string(b)
	}
	return component.File{Path: "etc/openstack-dashboard/local_settings.d/_50_roost.py", Mode: 0o644,
		Text: strings.Join([]string{
			"import os",
			"SECRET_KEY = open(os.environ['CREDENTIALS_DIRECTORY'] + '/horizon.key').read()",
			"ALLOWED_HOSTS = [" + quote(p.address) + ", " + quote(p.endpoint()) + ", " + quote(p.node) +
				", 'localhost']",
			"OPENSTACK_KEYSTONE_URL = " + quote(p.keystone()),
			"OPENSTACK_KEYSTONE_DEFAULT_ROLE = 'member'",
			"OPENSTACK_SSL_CACERT = " + quote("/"+caFile),
			"STATIC_ROOT = '/usr/share/openstack-dashboard/static'",
			"# A session ends here, not in the browser: a cookie that holds all of it would be good after its owner logged out.",
			"SESSION_ENGINE = 'django.contrib.sessions.backends.cache'",
			"CACHES = {'default': {'BACKEND': 'django.core.cache.backends.memcached.PyMemcacheCache', 'LOCATION': 'unix:/" + cacheSocket + "'}}",
			"SECURE_PROXY_SSL_HEADER = ('HTTP_X_FORWARDED_PROTO', 'https')",
			"CSRF_COOKIE_SECURE = True",
			"SESSION_COOKIE_SECURE = True",
			"SESSION_COOKIE_HTTPONLY = True",
			"WEBROOT = '/'",
			"HORIZON_IMAGES_UPLOAD_MODE = 'direct'", // otherwise it spools each upload in memory, in /tmp
			"LOGGING = {'version': 1, 'disable_existing_loggers': False, 'handlers': {'console': {'class': 'logging.StreamHandler', 'level': 'INFO'}}, 'root': {'handlers': ['console'], 'level': 'INFO'}}",
			"",
		}, "\n")}
}

// dashboardOrigins returns the origins of horizon's pages, which upload images directly to glance.
func (p controlPlane) dashboardOrigins() string {
	var list []string
	for _, host := range []string{p.address, p.endpoint(), p.node, "localhost"} {
		list = append(list, strings.TrimSuffix(plan{address: host}.url(443, ""), ":443"))
	}
	return strings.Join(slices.Compact(list), ",")
}

// frontFile returns the routes of the TLS proxy.
func (p controlPlane) frontFile() component.File {
	var routes []Route
	for _, x := range allProjects() {
		routes = append(routes, Route{Port: x.port, Socket: "/" + socketOf(x.name)})
	}
	routes = append(routes, Route{Port: portConsole, Local: portConsoleLocal})
	b, err := json.MarshalIndent(routes, "", "  ")
	if err != nil {
		panic(err) // only strings and numbers
	}
	return component.File{Path: frontConf, Mode: 0o644, Text: string(b) + "\n"}
}
