package controlplane

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/oslo"
	"roost/appliance/component/openstack/tlsproxy"
	"roost/appliance/spec"
)

// Files returns the settings and units of a controller.
func (l layout) Files() []component.File {
	list := l.projectFiles()
	list = append(list, l.storeFiles()...)
	list = append(list, l.cephFiles()...)
	list = append(list, l.dashboard(), l.frontFile(),
		component.File{Path: bootEnv, Mode: 0o600, Text: "OS_BOOTSTRAP_PASSWORD=" +
			l.Password(openstack.AdministratorOf(l.Accounts)) + "\n"})
	if l.Cloud != nil {
		list = append(list, tlsproxy.RelayPeers(l.Plan),
			tlsproxy.RelayFile(tlsproxy.UnitRelayServer, tlsproxy.Relay{Server: true, Peers: "/" + tlsproxy.PeersFile,
				Routes: map[string]string{":" + tlsproxy.PortQueue: deployment.LocalQueue,
					":" + tlsproxy.PortSouth: "/" + deployment.OVNSocket("sb")}}))
	}
	for _, u := range l.Units() {
		list = append(list, u.Unit().File())
	}
	return list
}

// connection returns the URL of a database for SQLAlchemy. It has no password: the kernel identifies the caller.
func connection(user, name string) []string {
	return []string{"connection", "mysql+pymysql://" + user + "@localhost/" + name + "?unix_socket=/" + databaseSocket +
		"&charset=utf8", "max_pool_size", "5"}
}

// tokens returns the keystonemiddleware section with which a service validates tokens.
func (l layout) tokens(user, kind string) oslo.Section {
	return l.Access("keystone_authtoken", user, "www_authenticate_uri", l.Keystone(), "service_type", kind,
		"service_token_roles_required", "true",
		"token_cache_time", "30", // a removed operator's token works this much longer
		"memcached_servers", "unix:/"+cacheSocket, "memcache_security_strategy", "ENCRYPT", "memcache_secret_key",
		l.Secrets[openstack.SecretCache])
}

// policies enforces the current default policies, under which the reader role cannot change anything. Otherwise cinder
// would also apply its legacy rules, which give readers the permissions of members.
func policies() oslo.Section {
	return oslo.NewSection("oslo_policy", "enforce_new_defaults", "true", "enforce_scope", "true")
}

func (l layout) projectFiles() []component.File {
	proxied := oslo.NewSection("oslo_middleware", "enable_proxy_headers_parsing", "true")
	noNotifications := oslo.NewSection("oslo_messaging_notifications", "driver", "noop")
	queue := []string{"transport_url", l.QueueURL(deployment.LocalQueue)}
	locks := func(user string) oslo.Section {
		return oslo.NewSection("oslo_concurrency", "lock_path", "/var/lib/"+user+"/tmp")
	}
	filters, workarounds := l.scheduling()
	neutron, ml2 := l.neutron()
	list := []component.File{
		deployment.SettingsFile("keystone.conf",
			oslo.NewSection("DEFAULT", "public_endpoint", l.URL(5000, "")),
			oslo.NewSection("database", connection("keystone", "keystone")...),
			oslo.NewSection("cache", "enabled", "true", "backend", "oslo_cache.memcache_pool", "memcache_servers",
				"unix:/"+cacheSocket),
			oslo.NewSection("fernet_tokens", "key_repository", "/run/openstack-keystone/fernet-keys"),
			oslo.NewSection("fernet_receipts", "key_repository", "/run/openstack-keystone/fernet-keys"),
			oslo.NewSection("identity", "max_password_length", "72"), // bcrypt's limit
			oslo.NewSection("credential", "key_repository", "/run/openstack-keystone/credential-keys"),
			policies(), proxied, noNotifications),
		deployment.SettingsFile("placement.conf",
			oslo.NewSection("api", "auth_strategy", "keystone"),
			oslo.NewSection("placement_database", connection("placement", "placement")...),
			l.tokens("placement", "placement"), policies(), proxied),
		deployment.SettingsFile("glance-api.conf", append(l.imageStores(),
			oslo.NewSection("os_glance_staging_store", "filesystem_store_datadir", "/var/lib/glance/staging"),
			oslo.NewSection("os_glance_tasks_store", "filesystem_store_datadir", "/var/lib/glance/tasks"),
			// Some systems have a hybrid MBR, which glance would refuse in a raw image but not in a qcow2 one.
			oslo.NewSection("image_format", "gpt_safety_checks_nonfatal", "mbr"),
			oslo.NewSection("database", connection("glance", "glance")...),
			oslo.NewSection("paste_deploy", "flavor", "keystone", "config_file", "/etc/glance/glance-api-paste.ini"),
			l.tokens("glance", "image"), locks("glance"), policies(), proxied, noNotifications)...),
		deployment.SettingsFile("nova.conf",
			oslo.NewSection("DEFAULT",
				append(queue, "my_ip", l.Address, "host", l.serviceHost(), "state_path", "/var/lib/nova",
					"periodic_fuzzy_delay", "0", "service_down_time",
					strconv.Itoa(int(deployment.ServiceDownTime.Seconds())),
					"max_local_block_devices", "26", // without Ceph, each volume of a restored VM becomes a local disk
					"allow_resize_to_same_host", "true")...), // it may be the only one
			oslo.NewSection("api_database", connection("nova", "nova_api")...),
			oslo.NewSection("database", connection("nova", "nova")...),
			// By default, a list omits the VMs and migrations of a cell whose database fails, and still succeeds.
			oslo.NewSection("api", "auth_strategy", "keystone", "list_records_by_skipping_down_cells", "false"),
			oslo.NewSection("wsgi", "api_paste_config", "/etc/nova/api-paste.ini", "secure_proxy_ssl_header",
				"HTTP_X_FORWARDED_PROTO"),
			oslo.NewSection("conductor", "workers", "1"),
			oslo.NewSection("scheduler", "workers", "1", "discover_hosts_in_cells_interval", "10"),
			filters, workarounds, l.PCI(nil), l.consoleProxy(), deployment.Reconnects(),
			oslo.NewSection("glance", "region_name", l.Spec.Region, "cafile", "/"+deployment.CAFile),
			l.tokens("nova", "compute"), l.Access("service_user", "nova", "send_service_user_token", "true"),
			l.Access("placement", "placement"),
			l.Access("neutron", "neutron", "service_metadata_proxy", "true", "metadata_proxy_shared_secret",
				l.Secrets[openstack.SecretMetadata]),
			l.Access("cinder", "cinder", "catalog_info", "volumev3::internalURL", "os_region_name", l.Spec.Region),
			locks("nova"), policies(), proxied, noNotifications),
		deployment.SettingsFile("neutron.conf", neutron, ml2,
			oslo.NewSection("ml2_type_geneve", "vni_ranges", "1:65536", "max_header_size", "38"),
			oslo.NewSection("ml2_type_flat", "flat_networks", "*"),
			oslo.NewSection("ml2_type_vlan", "network_vlan_ranges", strings.Join(l.physical(), ",")),
			oslo.NewSection("securitygroup", "enable_security_group", "true"), l.ovn(),
			oslo.NewSection("database", connection("neutron", "neutron")...),
			l.tokens("neutron", "network"),
			l.Access("nova", "nova"), l.Access("placement", "placement"),
			locks("neutron"), policies(), proxied, noNotifications),
		deployment.SettingsFile("cinder.conf", append(l.volumeBackend(),
			oslo.NewSection("DEFAULT",
				append(queue, "auth_strategy", "keystone", "my_ip", l.Address, "host", l.serviceHost(),
					"state_path", "/var/lib/cinder",
					"api_paste_config", "/etc/cinder/api-paste.ini", "glance_api_servers", l.URL(9292, ""),
					"glance_ca_certificates_file", "/"+deployment.CAFile)...),
			oslo.NewSection("database", connection("cinder", "cinder")...),
			l.tokens("cinder", "block-storage"),
			l.Access("service_user", "cinder", "send_service_user_token", "true"), l.Access("nova", "nova"),
			locks("cinder"), policies(), proxied,
			noNotifications)...),
	}
	// Neutron's hash ring of workers needs the start time, which uwsgi fills in.
	list = append(list, component.File{Path: deployment.NeutronIni, Mode: 0o644, Text: "[uwsgi]\nstart-time = %t\n"})
	for _, name := range fernetFiles() {
		list = append(list, component.File{Path: keyFile(name), Mode: 0o600, Text: fernetKey(l.Plan, name)})
	}
	return list
}

// neutron returns its general settings, and those of its core plugin.
func (l layout) neutron() (general, ml2 oslo.Section) {
	general = oslo.NewSection("DEFAULT", "transport_url", l.QueueURL(deployment.LocalQueue), "core_plugin", "ml2",
		// Nova accepts a port without addresses only by its field ip_allocation, which the segments plugin adds.
		"service_plugins", "ovn-router,segments", "auth_strategy", "keystone", "state_path", "/var/lib/neutron",
		"api_paste_config", "/etc/neutron/api-paste.ini", "notify_nova_on_port_status_changes", "true",
		"notify_nova_on_port_data_changes", "true", "host", l.serviceHost(),
		// OVN needs no such agent, and neutron would look for one at each change
		"dhcp_agent_notification", "false",
		"base_mac", spec.GuestMACPrefix+":00:00:00")
	largest, links := l.MTUs.Settings(l.Spec.Physical)
	general.Values = append(general.Values, largest...)
	drivers := "ovn"
	if l.Spec.SRIOV { // one worker also takes the agents' reports
		drivers += ",sriovnicswitch"
		general.Values = append(general.Values, "rpc_workers", "1", "rpc_state_report_workers", "0")
	}
	return general, oslo.NewSection("ml2", append([]string{"mechanism_drivers", drivers,
		"type_drivers", "local,flat,vlan,geneve", "tenant_network_types", "geneve",
		"extension_drivers", "port_security"}, links...)...)
}

// ovn returns the settings of neutron's OVN driver.
func (l layout) ovn() oslo.Section {
	s := oslo.NewSection("ovn", "ovn_nb_connection", "unix:/"+deployment.OVNSocket("nb"), "ovn_sb_connection", "unix:/"+
		deployment.OVNSocket("sb"), "ovn_metadata_enabled", "true", "dns_servers", strings.Join(l.guestDNS(), ","),
		// At the end of a live migration, a distributed address is not active on the target yet. The gateway would
		// send the VM's packets from the router's address, and the peers would reset their connections.
		"enable_distributed_floating_ip", strconv.FormatBool(l.Cloud == nil))
	if l.Spec.HasExternalDHCP() { // or every port without port security gets the other VMs' frames to the LAN
		s.Values = append(s.Values, "localnet_learn_fdb", "true", "fdb_age_threshold", "300")
	}
	if l.Spec.HasHugePages() { // only then can a hypervisor use DPDK
		s.Values = append(s.Values, "vhost_sock_dir", deployment.VhostDir)
	}
	return s
}

// guestDNS returns the name servers for subnets that have none. Without one for IPv4, neutron would announce the host's
// stub resolver, 127.0.0.53; with 0.0.0.0 it announces none.
func (l layout) guestDNS() (servers []string) {
	hasIPv4 := false
	for _, server := range l.DNS {
		if a, err := netip.ParseAddr(server); err == nil && a.IsGlobalUnicast() && a.Zone() == "" {
			servers = append(servers, server)
			hasIPv4 = hasIPv4 || a.Is4()
		}
	}
	if !hasIPv4 {
		servers = append(servers, "0.0.0.0")
	}
	return servers
}

// consoleProxy returns the settings of nova-novncproxy.
func (l layout) consoleProxy() oslo.Section {
	s := oslo.NewSection("vnc", "novncproxy_host", "127.0.0.1", "novncproxy_port", strconv.Itoa(portConsoleLocal))
	if files := openstack.PeerPaths("/run/credentials/"+unitConsole, openstack.CertQEMU); l.Cloud != nil {
		s.Values = append(s.Values, "auth_schemes", "vencrypt", "vencrypt_client_cert", files[0],
			"vencrypt_client_key", files[1], "vencrypt_ca_certs", files[2])
	}
	return s
}

// physical returns the names of the configured physical networks.
func (l layout) physical() []string { return slices.Sorted(maps.Keys(l.Spec.Physical)) }

func (l layout) storeFiles() []component.File {
	definitions, err := json.MarshalIndent(withQueues(map[string]any{
		"users": []any{map[string]any{"name": "openstack",
			"password_hash":     rabbitHash(l.Secrets[openstack.SecretQueue]),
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
			"[mariadbd]", "datadir = " + databaseDir, "socket = /" + databaseSocket,
			"pid-file = /run/mysqld/mysqld.pid",
			"skip-networking", "skip-name-resolve",
			"character-set-server = utf8mb3", "collation-server = utf8mb3_general_ci", "max_connections = 500",
			"performance_schema = off",
			"innodb_buffer_pool_size = 64M", "innodb_log_buffer_size = 2M", "aria_pagecache_buffer_size = 8M",
			"key_buffer_size = 1M", "table_open_cache = 512", "table_definition_cache = 512",
			"innodb_log_file_size = 48M", "innodb_flush_log_at_trx_commit = 1",
			// With snapshot isolation, conflicting requests fail with error 1020, which not all services retry.
			"innodb_snapshot_isolation = OFF", "",
		}, "\n")},
		deployment.SecretFile("rabbitmq.conf", strings.Join([]string{
			"listeners.tcp.local = 127.0.0.1:5672", "load_definitions = /run/credentials/" + deployment.UnitQueue +
				"/definitions.json", "log.console.level = warning", "",
		}, "\n")),
		deployment.SecretFile("definitions.json", string(definitions)+"\n"),
		deployment.SecretFile("erlang.cookie", l.Secrets[openstack.SecretCookie]),
		deployment.SecretFile("horizon.key", l.Secrets[openstack.SecretSession]),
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
func (l layout) dashboard() component.File {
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
			"ALLOWED_HOSTS = [" + quote(l.Address) + ", " + quote(l.Endpoint()) + ", " + quote(l.NodeName) +
				", 'localhost']",
			"OPENSTACK_KEYSTONE_URL = " + quote(l.Keystone()),
			"OPENSTACK_KEYSTONE_DEFAULT_ROLE = 'member'",
			"OPENSTACK_SSL_CACERT = " + quote("/"+deployment.CAFile),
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
func (l layout) dashboardOrigins() string {
	var list []string
	for _, host := range []string{l.Address, l.Endpoint(), l.NodeName, "localhost"} {
		list = append(list, strings.TrimSuffix(deployment.Plan{Address: host}.URL(443, ""), ":443"))
	}
	return strings.Join(slices.Compact(list), ",")
}

// frontFile returns the routes of the TLS proxy.
func (l layout) frontFile() component.File {
	var routes []tlsproxy.Route
	for _, x := range deployment.AllProjects() {
		routes = append(routes, tlsproxy.Route{Port: x.Port, Socket: "/" + socketOf(x.Name)})
	}
	routes = append(routes, tlsproxy.Route{Port: deployment.PortConsole, Local: portConsoleLocal})
	b, err := json.MarshalIndent(routes, "", "  ")
	if err != nil {
		panic(err) // only strings and numbers
	}
	return component.File{Path: frontConf, Mode: 0o644, Text: string(b) + "\n"}
}

const (
	frontConf      = deployment.RunDir + "/front.json"
	bootEnv        = deployment.RunDir + "/bootstrap.env"
	databaseSocket = "run/mysqld/mysqld.sock"
	cacheSocket    = "run/memcached/memcached.sock"
	modules        = "usr/lib/python3/dist-packages"
)

// socketOf returns the socket of a project's API.
func socketOf(name string) string { return "run/openstack-" + name + "/api.sock" }
