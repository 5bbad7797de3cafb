package openstack

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Units of the control plane besides the APIs of projects.
const (
	unitMakeDatabase    = "openstack-make-database.service"
	unitDatabase        = "openstack-database.service"
	unitQueue           = "openstack-queue.service"
	unitCache           = "openstack-cache.service"
	unitFront           = "openstack-front.service"
	unitNorth           = "openstack-ovn-nb.service"
	unitSouth           = "openstack-ovn-sb.service"
	unitNorthd          = "openstack-ovn-northd.service"
	unitWorkers         = "openstack-nova-workers.service" // conductor and scheduler
	unitMaintenance     = "openstack-neutron-maintenance.service"
	unitRPC             = "openstack-neutron-rpc.service"
	unitVolumeScheduler = "openstack-cinder-scheduler.service"
	unitVolume          = "openstack-cinder-volume.service"
	unitConsole         = "openstack-nova-novncproxy.service"
	unitBootstrap       = "openstack-keystone-bootstrap.service"
	unitCells           = "openstack-nova-cells.service"
)

// syncOf returns the unit that migrates a schema to the image's revision.
func syncOf(s schema) string {
	return "openstack-sync-" + strings.ReplaceAll(s.name, "_", "-") + ".service"
}

// Ports of the VM console proxy: public, and behind the TLS proxy.
const (
	portConsole      = 6080
	portConsoleLocal = 6079
)

const (
	databaseDir  = "/var/lib/mysql/data"
	databaseNew  = "/var/lib/mysql/new" // until it is fully initialized
	databaseConf = runDir + "/mariadb.cnf"
	frontUser    = "www-data"
	cacheGroup   = "memcache"
)

// controlPlane renders the units and files of the control plane.
type controlPlane struct{ *plan }

// fullControlPlane returns a control plane with all optional parts.
func fullControlPlane() controlPlane { return controlPlane{fullPlan()} }

// units returns the services of a controller.
func (p controlPlane) units() []service {
	list := append(p.stores(), p.front())
	for _, x := range allProjects() {
		u := p.api(x)
		if x.name == "glance" {
			u = p.useCeph(u, x.user)
		}
		list = append(list, orderAfter(u, unitDatabase))
	}
	for _, u := range p.workers() {
		if u.name == unitWorkers {
			u = orderAfter(u, conductorDependencies()...)
		}
		list = append(list, orderAfter(u, unitDatabase, unitQueue))
	}
	list = slices.DeleteFunc(append(list, p.oneshots()...), func(u service) bool {
		return u.name == unitMakeDatabase && p.cloud.HasVolume()
	})
	if p.cloud != nil {
		list = append(list, relayUnit(unitRelayServer, keyDir))
	}
	for i := range list {
		if list[i].lines = slices.Concat(list[i].lines, stopLines(list[i])); p.volume {
			list[i] = inGroup(list[i])
		}
	}
	return list
}

// conductorDependencies lists the services that keep serving while nova's conductor finishes its operations. The APIs
// that would give it new ones stop at once.
func conductorDependencies() []string {
	return []string{unitOf("keystone"), unitOf("placement"), unitOf("glance"), unitOf("neutron"), unitFront, unitCache,
		unitRelayServer, unitNorth, unitSouth, unitNorthd}
}

// stopLines returns how a service of the control plane stops. The APIs are down until the last one has, so only the
// databases may take their time. A service with nothing to finish is killed: Python takes a second of CPU time to exit,
// and waits for threads that may be blocked on a service that has stopped.
func stopLines(u service) []string {
	isAPI := slices.ContainsFunc(allProjects(), func(x project) bool { return unitOf(x.name) == u.name })
	switch {
	case u.oneshot, u.name == unitDatabase, u.name == unitNorth, u.name == unitSouth:
		return nil
	case u.name == unitOf("neutron"): // it leaves OVN's hash ring, and uwsgi then ends in one of these ways
		return []string{"KillSignal=SIGINT", "SuccessExitStatus=30 SIGABRT", "TimeoutStopSec=5s"}
	case isAPI, u.name == unitMaintenance, u.name == unitConsole: // uwsgi never waits for requests in progress
		return []string{"KillSignal=SIGKILL", "SuccessExitStatus=SIGKILL"}
	case u.name == unitWorkers, u.name == unitFront:
		return []string{"TimeoutStopSec=12s"}
	}
	return []string{"TimeoutStopSec=5s"}
}

// stores returns the services that hold the control plane's state.
func (p controlPlane) stores() []service {
	rabbit := []string{
		"Type=notify", "NotifyAccess=all", "TimeoutStartSec=5min", "LimitNOFILE=65536",
		"WorkingDirectory=/var/lib/rabbitmq", "RuntimeDirectory=openstack-queue",
		// The broker holds only RPC messages between running services, and its users are in its configuration. Its
		// state is volatile, because the remains of an interrupted start would keep it from starting.
		"RuntimeDirectoryMode=0700", "Environment=RABBITMQ_MNESIA_BASE=/run/openstack-queue/state",
		"Environment=HOME=/run/openstack-queue", "Environment=RABBITMQ_CONFIG_FILE=%d/rabbitmq.conf",
		"Environment=RABBITMQ_NODENAME=rabbit@localhost", "Environment=ERL_EPMD_ADDRESS=127.0.0.1",
		"Environment=RABBITMQ_LOGS=-",
		// It is a single, local node. Busy-waiting schedulers would take a CPU from other services.
		`Environment="RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1} +sbwt none +sbwtdcpu none +sbwtdio none"`,
		"SuccessExitStatus=143",
		"Nice=-5", // its start takes the most CPU time, and nova's conductor waits for it
	}
	create := []string{unitMakeDatabase}
	if p.volume {
		create = nil
	}
	return []service{
		{name: unitDatabase, description: "Database of OpenStack", user: "mysql", exec: []string{
			"/usr/sbin/mariadbd", "--defaults-file=/" + databaseConf,
		},
			wants: create, lines: []string{"Type=notify", "TimeoutStartSec=15min",
				"TimeoutStopSec=15min", "RuntimeDirectory=mysqld", "LimitNOFILE=32768",
				"Environment=MALLOC_ARENA_MAX=1"},
			writes: []string{"/var/lib/mysql"}, uses: []string{databaseConf}},
		{name: unitQueue, description: "Message queue of OpenStack", user: "rabbitmq", exec: []string{
			"/usr/lib/rabbitmq/bin/rabbitmq-server",
		},
			before: [][]string{{"/usr/bin/install", "-m", "0400", "%d/erlang.cookie",
				"/run/openstack-queue/.erlang.cookie"}},
			lines: rabbit, writes: []string{"/var/lib/rabbitmq"}, keys: []string{runDir + "/rabbitmq.conf",
				runDir + "/definitions.json", runDir + "/erlang.cookie"}},
		{name: unitCache, description: "Cache of OpenStack", user: "memcache", exec: []string{
			"/usr/bin/memcached", "-s", "/" + cacheSocket, "-a", "0660", "-m", "64",
		},
			lines: []string{"Type=exec", "RuntimeDirectory=memcached", "MemoryDenyWriteExecute=yes"}},
		p.ovsdb(unitNorth, "nb"), p.ovsdb(unitSouth, "sb"),
		{name: unitNorthd, description: "OVN, from networks to flows", user: "neutron",
			exec: []string{"/usr/bin/ovn-northd", "--ovnnb-db=unix:/" + ovnSocket("nb"), "--ovnsb-db=unix:/" +
				ovnSocket("sb"), "--unixctl=/run/openstack-ovn-northd/ctl"},
			lines: []string{"Type=exec", "RuntimeDirectory=openstack-ovn-northd"}},
	}
}

func ovnSocket(which string) string { return "run/openstack-ovn-" + which + "/db.sock" }

// ovsdb returns the server of an OVN database. The database is converted only if the image has another schema: unlike
// the server, ovsdb-tool rejects a record that a power cut has torn. It also creates a file before its content is
// durable, so a power cut may leave that empty. The files are synchronous, because neutron does not ask for durable
// commits, and would not notice a lost one.
func (p controlPlane) ovsdb(name, which string) service {
	file, schema := "/var/lib/ovn/"+which+".db", "/usr/share/ovn/ovn-"+which+".ovsschema"
	u := service{
		name: name, description: "OVN, database " + which, user: "neutron", writes: []string{"/var/lib/ovn"},
		before: [][]string{{"-/usr/bin/find", file, "-empty", "-delete"}, {"-/usr/bin/ovsdb-tool", "create", file,
			schema}, {"-/usr/bin/chattr", "+S", "/var/lib/ovn", file}, {"/bin/sh", "-c", fmt.Sprintf(
			"'ovsdb-tool needs-conversion %s %s | grep -qx no || ovsdb-tool convert %[1]s %[2]s'", file, schema)}},
		exec: []string{"/usr/sbin/ovsdb-server", "--remote=punix:/" + ovnSocket(which), "--unixctl=/" +
			path.Dir(ovnSocket(which)) + "/ctl",
			"--pidfile=/" + path.Dir(ovnSocket(which)) + "/pid", file},
		// its group may write to the socket
		lines: []string{"Type=exec", "RuntimeDirectory=" + path.Base(path.Dir(ovnSocket(which))),
			"StateDirectory=ovn", "UMask=0007"},
	}
	if p.volume {
		u.before, u.lines = u.before[2:], slices.Delete(u.lines, 2, 3) // it creates neither file nor directory
	}
	return u
}

// front returns the TLS proxy, the only service that is reachable from outside.
func (p controlPlane) front() service {
	return service{
		name: unitFront, description: "TLS in front of OpenStack", user: frontUser,
		exec: []string{"/usr/bin/roostd", "front", "/" + frontConf},
		keys: []string{keyDir + "/server.crt", keyDir + "/server.key"}, uses: []string{frontConf},
		lines: []string{"Type=notify", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE",
			"AmbientCapabilities=CAP_NET_BIND_SERVICE", "MemoryDenyWriteExecute=yes",
			"Environment=GOGC=50"},
	}
}

// api returns the service of a project's API, on a socket that only the TLS proxy can access.
func (p controlPlane) api(x project) service {
	script := x.script
	if !strings.HasPrefix(script, "/") {
		script = "/usr/bin/" + script
	}
	dir, processes := path.Dir(socketOf(x.name)), []string{"--processes", "1", "--threads", "4"}
	if x.user == "nova" {
		processes[3] = "1" // eventlet's green threads hang when woken from another Python thread
	}
	if x.name == "nova" { // a hung hypervisor blocks a process for up to a minute
		processes = []string{"--master", "--lazy-apps", "--processes", "2", "--threads", "1"}
	}
	u := service{
		name: unitOf(x.name), description: "OpenStack " + x.name, user: x.user,
		groups: []string{frontUser, cacheGroup}, writes: stateOf(x.user), keys: keysOf(x.user), uses: []string{caFile},
		exec: slices.Concat([]string{
			"/usr/bin/uwsgi_python3", "--http-socket", "/" + socketOf(x.name), "--chmod-socket=660", "--chown-socket",
			x.user + ":" + frontUser,
		}, processes, []string{
			"--enable-threads", "--need-app", "--buffer-size", "65535", "--disable-logging", "--log-5xx",
			"--wsgi-file", script,
		}, x.args),
		lines: []string{"Type=exec", "RuntimeDirectory=" + path.Base(dir), "WorkingDirectory=" + homeOf(x.user),
			"LimitNOFILE=65536", lowMemoryEnv,
			"Environment=OS_OSLO_MESSAGING_RABBIT__PROCESSNAME=" + x.name},
	}
	if x.env != "" {
		u.lines = append(u.lines, "Environment="+x.env)
	}
	if x.name == "glance" { // its CORS filter does not read the service's configuration file
		u.lines = append(u.lines, "Environment=OS_CORS__ALLOWED_ORIGIN="+p.dashboardOrigins(),
			"Environment=OS_CORS__ALLOW_HEADERS=X-Auth-Token,X-Requested-With")
	}
	if x.name == "keystone" {
		u.before, u.lines = installFernet(), append(u.lines, "RuntimeDirectoryPreserve=yes")
	}
	return u
}

// installFernet returns the commands that copy keystone's keys to its key repositories.
func installFernet() [][]string {
	list := [][]string{{"/usr/bin/install", "-d", "-m", "0700", "/run/openstack-keystone/fernet-keys",
		"/run/openstack-keystone/credential-keys"}}
	for _, key := range fernetFiles() {
		list = append(list, []string{"/usr/bin/install", "-m", "0400", "%d/" + path.Base(keyFile(key)),
			"/run/openstack-keystone/" + key})
	}
	return list
}

// keyFile returns the path from which systemd loads a keystone key.
func keyFile(key string) string { return runDir + "/" + strings.ReplaceAll(key, "/", "-") }

// keysOf returns the secret files of the services that run as user.
func keysOf(user string) (list []string) {
	switch user {
	case "horizon":
		return []string{runDir + "/horizon.key"}
	case "glance":
		return []string{runDir + "/glance-api.conf"}
	case "keystone":
		for _, key := range fernetFiles() {
			list = append(list, keyFile(key))
		}
	}
	return append(list, runDir+"/"+user+".conf")
}

func homeOf(user string) string {
	if user == "horizon" {
		return "/var/lib/openstack-dashboard"
	}
	return "/var/lib/" + user
}

func stateOf(user string) []string { return []string{homeOf(user)} }

// lowMemoryEnv reduces the memory of Python services: one malloc arena for all threads, and the system resolver
// instead of eventlet's, which costs 6 MB per process. The services resolve no names.
const lowMemoryEnv = "Environment=MALLOC_ARENA_MAX=1 EVENTLET_NO_GREENDNS=yes"

// worker returns the service of a daemon other than an API.
func worker(name, user, program string) service {
	return service{
		name: name, description: "OpenStack " + strings.TrimSuffix(strings.TrimPrefix(name, "openstack-"), ".service"),
		user: user, groups: []string{cacheGroup},
		exec: []string{program, "--config-file=%d/" + user + ".conf"}, writes: stateOf(user), keys: keysOf(user),
		uses:  []string{caFile},
		lines: []string{"Type=exec", "WorkingDirectory=" + homeOf(user), "LimitNOFILE=65536", lowMemoryEnv},
	}
}

func (p controlPlane) workers() []service {
	list := []service{
		worker(unitWorkers, "nova", "/usr/lib/roost/openstack/nova-workers"),
		worker(unitMaintenance, "neutron", "/usr/lib/roost/openstack/neutron-maintenance"),
		worker(unitVolumeScheduler, "cinder", "/usr/bin/cinder-scheduler"),
	}
	console := worker(unitConsole, "nova", "/usr/bin/nova-novncproxy")
	if p.cloud != nil {
		console.keys = append(console.keys, peerPaths(keyDir, certQEMU)...)
	}
	list = append(list, console)
	for _, user := range maintainedProjects() {
		list = append(list, p.maintenance(user))
	}
	if p.ceph != nil {
		list = append(list, p.volumeUnit())
	}
	if p.spec.SRIOV {
		list = append(list, worker(unitRPC, "neutron", "/usr/bin/neutron-rpc-server"))
	}
	return list
}

// oneshots returns the units that run to completion.
func (p controlPlane) oneshots() []service {
	oneshot := func(name, user string, exec ...string) service {
		return service{name: name, description: "OpenStack, once: " +
			strings.TrimSuffix(strings.TrimPrefix(name, "openstack-"), ".service"), user: user, oneshot: true,
			exec: exec, writes: stateOf(user), keys: keysOf(user), uses: []string{caFile},
			lines: []string{"WorkingDirectory=" + homeOf(user)}}
	}
	manage := func(program, settings string, args ...string) []string {
		return append([]string{"/usr/bin/" + program, "--config-file=%d/" + settings}, args...)
	}
	// The data directory is renamed into place once it is complete and durable.
	database := oneshot(unitMakeDatabase, "mysql", "/usr/bin/sync", "-f", "/var/lib/mysql")
	database.conditions, database.keys = []string{"ConditionPathExists=!" + databaseDir}, nil
	database.before = [][]string{
		{"/usr/bin/rm", "-rf", databaseNew},
		{"/usr/bin/mariadb-install-db", "--defaults-file=/" + databaseConf, "--datadir=" + databaseNew,
			"--auth-root-authentication-method=socket",
			"--auth-root-socket-user=root", "--skip-test-db"},
		{"/usr/bin/sync", "-f", "/var/lib/mysql"},
		{"/usr/bin/mv", "-T", databaseNew, databaseDir},
	}
	bootstrap := oneshot(unitBootstrap, "keystone", manage("keystone-manage", "keystone.conf", "bootstrap",
		"--bootstrap-username", administratorOf(p.accounts),
		"--bootstrap-project-name", "admin", "--bootstrap-role-name", "admin", "--bootstrap-service-name", "keystone",
		"--bootstrap-region-id", p.spec.Region,
		"--bootstrap-public-url", p.keystone(), "--bootstrap-internal-url", p.keystone())...)
	bootstrap.before = installFernet()
	bootstrap.lines = append(bootstrap.lines, "EnvironmentFile=/"+bootEnv, "RuntimeDirectory=openstack-keystone",
		"RuntimeDirectoryPreserve=yes")
	cells := oneshot(unitCells, "nova", manage("nova-manage", "nova.conf", "cell_v2", "create_cell", "--name", "cell1",
		"--database_connection", cell("nova"),
		"--transport-url", "{scheme}://{username}:{password}@{hostname}:{port}/{path}")...)
	cells.before = [][]string{manage("nova-manage", "nova.conf", "cell_v2", "map_cell0", "--database_connection",
		cell("nova_cell0"))}
	// Horizon offers these definitions as the properties of images and flavors. Existing ones are not changed.
	glance := oneshot("openstack-sync-glance.service", "glance",
		manage("glance-manage", "glance-api.conf", "db_load_metadefs", "/usr/share/glance-common/metadefs")...)
	glance.before = [][]string{manage("glance-manage", "glance-api.conf", "db_sync")}
	return []service{
		database, bootstrap, cells, glance,
		oneshot("openstack-sync-keystone.service", "keystone",
			manage("keystone-manage", "keystone.conf", "db_sync")...),
		oneshot("openstack-sync-placement.service", "placement",
			manage("placement-manage", "placement.conf", "db", "sync")...),
		oneshot("openstack-sync-neutron.service", "neutron", manage("neutron-db-manage", "neutron.conf",
			"upgrade", "heads")...),
		oneshot("openstack-sync-nova-api.service", "nova", manage("nova-manage", "nova.conf", "api_db", "sync")...),
		// also migrates cell0
		oneshot("openstack-sync-nova.service", "nova", manage("nova-manage", "nova.conf", "db", "sync")...),
		oneshot("openstack-sync-cinder.service", "cinder", manage("cinder-manage", "cinder.conf", "db", "sync")...),
	}
}

// cell returns a templated database URL for nova's cell mappings. The placeholders come from nova's configuration.
func cell(name string) string {
	return fmt.Sprintf("{scheme}://{username}@{hostname}/%s?{query}", name)
}
