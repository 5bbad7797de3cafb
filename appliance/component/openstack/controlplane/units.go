package controlplane

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/tlsproxy"
)

// Units of the control plane besides the APIs of projects.
const (
	unitMakeDatabase    = "openstack-make-database.service"
	unitCache           = "openstack-cache.service"
	UnitFront           = "openstack-front.service"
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
func syncOf(s deployment.Schema) string {
	return "openstack-sync-" + strings.ReplaceAll(s.Name, "_", "-") + ".service"
}

// Ports of the VM console proxy: public, and behind the TLS proxy.
const portConsoleLocal = 6079

const (
	databaseDir  = "/var/lib/mysql/data"
	databaseNew  = "/var/lib/mysql/new" // the data directory, until it is fully initialized
	databaseConf = deployment.RunDir + "/mariadb.cnf"
	frontUser    = "www-data"
	cacheGroup   = "memcache"
)

// layout renders the units and files of the control plane.
type layout struct{ *deployment.Plan }

// fullLayout returns a control plane with all optional parts.
func fullLayout() layout { return layout{deployment.FullPlan()} }

// Units returns the services of a controller.
func (l layout) Units() []deployment.Service {
	list := append(l.stores(), l.front())
	for _, x := range deployment.AllProjects() {
		u := l.api(x)
		if x.Name == "glance" { // its file store is on the volume
			u = l.useCeph(u, x.User)
		} else {
			u = onStandby(u)
		}
		list = append(list, deployment.OrderAfter(u, deployment.UnitDatabase))
	}
	for _, u := range l.workers() {
		if u.Name == unitWorkers {
			u = deployment.OrderAfter(u, conductorDependencies()...)
		}
		list = append(list, deployment.OrderAfter(u, deployment.UnitDatabase, deployment.UnitQueue))
	}
	list = slices.DeleteFunc(append(list, l.oneshots()...), func(u deployment.Service) bool {
		return u.Name == unitMakeDatabase && l.Cloud.HasVolume()
	})
	if l.Cloud != nil {
		list = append(list, tlsproxy.RelayUnit(tlsproxy.UnitRelayServer, deployment.KeyDir))
	}
	for i := range list {
		list[i].Lines = slices.Concat(list[i].Lines, stopLines(list[i]))
		if l.Volume {
			list[i] = inGroup(list[i])
		}
	}
	return list
}

// conductorDependencies lists the services that keep serving while nova's conductor finishes its operations. The APIs
// that would give it new ones stop at once.
func conductorDependencies() []string {
	return []string{deployment.UnitOf("keystone"), deployment.UnitOf("placement"), deployment.UnitOf("glance"),
		deployment.UnitOf("neutron"), UnitFront, unitCache,
		tlsproxy.UnitRelayServer, deployment.UnitNorth, deployment.UnitSouth, deployment.UnitNorthd}
}

// stopLines returns how a service of the control plane stops. The APIs are down until the last one has, so only the
// databases may take their time. A service with nothing to finish is killed: Python takes a second of CPU time to exit,
// and waits for threads that may be blocked on a service that has stopped.
func stopLines(u deployment.Service) []string {
	isAPI := slices.ContainsFunc(deployment.AllProjects(), func(x deployment.Project) bool {
		return deployment.UnitOf(x.Name) == u.Name
	})
	switch {
	case u.Oneshot, u.Name == deployment.UnitDatabase, u.Name == deployment.UnitNorth, u.Name == deployment.UnitSouth:
		return nil
	case u.Name == deployment.UnitOf("neutron"): // it leaves OVN's hash ring, and uwsgi then ends in one of these ways
		return []string{"KillSignal=SIGINT", "SuccessExitStatus=22 30 SIGABRT", "TimeoutStopSec=5s"}
	case isAPI, u.Name == unitMaintenance, u.Name == unitConsole: // uwsgi never waits for requests in progress
		return []string{"KillSignal=SIGKILL", "SuccessExitStatus=SIGKILL"}
	case u.Name == unitWorkers, u.Name == UnitFront:
		return []string{"TimeoutStopSec=12s"}
	}
	return []string{"TimeoutStopSec=5s"}
}

// stores returns the services that hold the control plane's state.
func (l layout) stores() []deployment.Service {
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
	if l.Volume {
		create = nil
	}
	return []deployment.Service{
		{Name: deployment.UnitDatabase, Description: "Database of OpenStack", User: "mysql", Exec: []string{
			"/usr/sbin/mariadbd", "--defaults-file=/" + databaseConf,
		},
			Wants: create, Lines: []string{"Type=notify", "TimeoutStartSec=15min",
				"TimeoutStopSec=15min", "RuntimeDirectory=mysqld", "LimitNOFILE=32768",
				"Environment=MALLOC_ARENA_MAX=1"},
			Writes: []string{"/var/lib/mysql"}, Uses: []string{databaseConf}},
		{Name: deployment.UnitQueue, Description: "Message queue of OpenStack", User: "rabbitmq", Standby: true,
			Exec: []string{"/usr/lib/rabbitmq/bin/rabbitmq-server"},
			Before: [][]string{{"/usr/bin/install", "-m", "0400", "%d/erlang.cookie",
				"/run/openstack-queue/.erlang.cookie"}},
			Lines: rabbit, Writes: []string{"/var/lib/rabbitmq"}, Keys: []string{deployment.RunDir + "/rabbitmq.conf",
				deployment.RunDir + "/definitions.json", deployment.RunDir + "/erlang.cookie"}},
		{Name: unitCache, Description: "Cache of OpenStack", User: "memcache", Standby: true, Exec: []string{
			"/usr/bin/memcached", "-s", "/" + cacheSocket, "-a", "0660", "-m", "64",
		},
			Lines: []string{"Type=exec", "RuntimeDirectory=memcached", "MemoryDenyWriteExecute=yes"}},
		l.ovsdb(deployment.UnitNorth, "nb"), l.ovsdb(deployment.UnitSouth, "sb"),
		{Name: deployment.UnitNorthd, Description: "OVN, from networks to flows", User: "neutron",
			Exec: []string{"/usr/bin/ovn-northd", "--ovnnb-db=unix:/" + deployment.OVNSocket("nb"),
				"--ovnsb-db=unix:/" +
					deployment.OVNSocket("sb"), "--unixctl=/run/openstack-ovn-northd/ctl"},
			Lines: []string{"Type=exec", "RuntimeDirectory=openstack-ovn-northd"}},
	}
}

// ovsdb returns the server of an OVN database. The database is converted only if the image has another schema: unlike
// the server, ovsdb-tool rejects a record that a power cut has torn. It also creates a file before its content is
// durable, so a power cut may leave that empty. The files are synchronous, because neutron does not ask for durable
// commits, and would not notice a lost one.
func (l layout) ovsdb(name, which string) deployment.Service {
	file := "/var/lib/ovn/" + which + ".db"
	schema := "/usr/share/ovn/ovn-" + which + ".ovsschema"
	u := deployment.Service{
		Name: name, Description: "OVN, database " + which, User: "neutron", Writes: []string{"/var/lib/ovn"},
		Before: [][]string{{"-/usr/bin/find", file, "-empty", "-delete"}, {"-/usr/bin/ovsdb-tool", "create", file,
			schema}, {"-/usr/bin/chattr", "+S", "/var/lib/ovn", file}, {"/bin/sh", "-c", fmt.Sprintf(
			"'ovsdb-tool needs-conversion %s %s | grep -qx no || ovsdb-tool convert %[1]s %[2]s'", file, schema)}},
		Exec: []string{"/usr/sbin/ovsdb-server", "--remote=punix:/" + deployment.OVNSocket(which), "--unixctl=/" +
			path.Dir(deployment.OVNSocket(which)) + "/ctl",
			"--pidfile=/" + path.Dir(deployment.OVNSocket(which)) + "/pid", file},
		// its group may write to the socket
		Lines: []string{"Type=exec", "RuntimeDirectory=" + path.Base(path.Dir(deployment.OVNSocket(which))),
			"StateDirectory=ovn", "UMask=0007"},
	}
	if l.Volume {
		// It creates neither file nor directory.
		u.Before = u.Before[2:]
		u.Lines = slices.Delete(u.Lines, 2, 3)
	}
	return u
}

// front returns the TLS proxy, the only service that is reachable from outside.
func (l layout) front() deployment.Service {
	return deployment.Service{
		Name: UnitFront, Description: "TLS in front of OpenStack", User: frontUser,
		Exec: []string{"/usr/bin/roostd", "front", "/" + frontConf},
		Keys: []string{deployment.KeyDir + "/server.crt", deployment.KeyDir + "/server.key"}, Uses: []string{frontConf},
		Lines: []string{"Type=notify", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE",
			"AmbientCapabilities=CAP_NET_BIND_SERVICE", "MemoryDenyWriteExecute=yes",
			"Environment=GOGC=50"},
	}
}

// api returns the service of a project's API, on a socket that only the TLS proxy can access.
func (l layout) api(x deployment.Project) deployment.Service {
	script := x.Script
	if !strings.HasPrefix(script, "/") {
		script = "/usr/bin/" + script
	}
	dir := path.Dir(socketOf(x.Name))
	processes := []string{"--processes", "1", "--threads", "4"}
	if x.User == "nova" {
		processes[3] = "1" // eventlet's green threads hang when woken from another Python thread
	}
	if x.Name == "nova" { // a hung hypervisor blocks a process for up to a minute
		processes = []string{"--master", "--lazy-apps", "--processes", "2", "--threads", "1"}
	}
	u := deployment.Service{
		Name: deployment.UnitOf(x.Name), Description: "OpenStack " + x.Name, User: x.User,
		Groups: []string{frontUser, cacheGroup}, Writes: deployment.StateOf(x.User), Keys: keysOf(x.User),
		Uses: []string{deployment.CAFile},
		Exec: slices.Concat([]string{
			"/usr/bin/uwsgi_python3", "--http-socket", "/" + socketOf(x.Name), "--chmod-socket=660", "--chown-socket",
			x.User + ":" + frontUser,
		}, processes, []string{
			"--enable-threads", "--need-app", "--buffer-size", "65535", "--disable-logging", "--log-5xx",
			"--wsgi-file", script,
		}, x.Args),
		Lines: []string{"Type=exec", "RuntimeDirectory=" + path.Base(dir),
			"WorkingDirectory=" + deployment.HomeOf(x.User),
			"LimitNOFILE=65536", deployment.LowMemoryEnv,
			"Environment=OS_OSLO_MESSAGING_RABBIT__PROCESSNAME=" + x.Name},
	}
	if x.Env != "" {
		u.Lines = append(u.Lines, "Environment="+x.Env)
	}
	if x.Name == "glance" { // its CORS filter does not read the service's configuration file
		u.Lines = append(u.Lines, "Environment=OS_CORS__ALLOWED_ORIGIN="+l.dashboardOrigins(),
			"Environment=OS_CORS__ALLOW_HEADERS=X-Auth-Token,X-Requested-With")
	}
	if x.Name == "keystone" {
		u.Before = installFernet()
		u.Lines = append(u.Lines, "RuntimeDirectoryPreserve=yes")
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
func keyFile(key string) string { return deployment.RunDir + "/" + strings.ReplaceAll(key, "/", "-") }

// keysOf returns the secret files of the services that run as user.
func keysOf(user string) (list []string) {
	switch user {
	case "horizon":
		return []string{deployment.RunDir + "/horizon.key"}
	case "glance":
		return []string{deployment.RunDir + "/glance-api.conf"}
	case "keystone":
		for _, key := range fernetFiles() {
			list = append(list, keyFile(key))
		}
	}
	return append(list, deployment.RunDir+"/"+user+".conf")
}

// worker returns the service of a daemon other than an API.
func worker(name, user, program string) deployment.Service {
	return deployment.Service{
		Name: name, Description: "OpenStack " + strings.TrimSuffix(strings.TrimPrefix(name, "openstack-"), ".service"),
		User: user, Groups: []string{cacheGroup},
		Exec: []string{program, "--config-file=%d/" + user + ".conf"}, Writes: deployment.StateOf(user),
		Keys: keysOf(user),
		Uses: []string{deployment.CAFile},
		Lines: []string{"Type=exec", "WorkingDirectory=" + deployment.HomeOf(user), "LimitNOFILE=65536",
			deployment.LowMemoryEnv},
	}
}

func (l layout) workers() []deployment.Service {
	list := []deployment.Service{
		onStandby(worker(unitWorkers, "nova", "/usr/lib/roost/openstack/nova-workers")),
		onStandby(worker(unitMaintenance, "neutron", "/usr/lib/roost/openstack/neutron-maintenance")),
		onStandby(worker(unitVolumeScheduler, "cinder", "/usr/bin/cinder-scheduler")),
	}
	console := onStandby(worker(unitConsole, "nova", "/usr/bin/nova-novncproxy"))
	if l.Cloud != nil {
		console.Keys = append(console.Keys, openstack.PeerPaths(deployment.KeyDir, openstack.CertQEMU)...)
	}
	list = append(list, console)
	for _, user := range maintainedProjects() {
		list = append(list, l.maintenance(user))
	}
	if l.Ceph != nil {
		list = append(list, onStandby(l.volumeUnit()))
	}
	if l.Spec.SRIOV {
		list = append(list, worker(unitRPC, "neutron", "/usr/bin/neutron-rpc-server"))
	}
	return list
}

// oneshots returns the units that run to completion.
func (l layout) oneshots() []deployment.Service {
	oneshot := func(name, user string, exec ...string) deployment.Service {
		return deployment.Service{Name: name, Description: "OpenStack, once: " +
			strings.TrimSuffix(strings.TrimPrefix(name, "openstack-"), ".service"), User: user, Oneshot: true,
			Exec: exec, Writes: deployment.StateOf(user), Keys: keysOf(user), Uses: []string{deployment.CAFile},
			Lines: []string{"WorkingDirectory=" + deployment.HomeOf(user)}}
	}
	manage := func(program, settings string, args ...string) []string {
		return append([]string{"/usr/bin/" + program, "--config-file=%d/" + settings}, args...)
	}
	// The data directory is renamed into place once it is complete and durable.
	database := oneshot(unitMakeDatabase, "mysql", "/usr/bin/sync", "-f", "/var/lib/mysql")
	database.Conditions = []string{"ConditionPathExists=!" + databaseDir}
	database.Keys = nil
	database.Before = [][]string{
		{"/usr/bin/rm", "-rf", databaseNew},
		{"/usr/bin/mariadb-install-db", "--defaults-file=/" + databaseConf, "--datadir=" + databaseNew,
			"--auth-root-authentication-method=socket",
			"--auth-root-socket-user=root", "--skip-test-db"},
		{"/usr/bin/sync", "-f", "/var/lib/mysql"},
		{"/usr/bin/mv", "-T", databaseNew, databaseDir},
	}
	bootstrap := oneshot(unitBootstrap, "keystone", manage("keystone-manage", "keystone.conf", "bootstrap",
		"--bootstrap-username", openstack.AdministratorOf(l.Accounts),
		"--bootstrap-project-name", "admin", "--bootstrap-role-name", "admin", "--bootstrap-service-name", "keystone",
		"--bootstrap-region-id", l.Spec.Region,
		"--bootstrap-public-url", l.Keystone(), "--bootstrap-internal-url", l.Keystone())...)
	bootstrap.Before = installFernet()
	bootstrap.Lines = append(bootstrap.Lines, "EnvironmentFile=/"+bootEnv, "RuntimeDirectory=openstack-keystone",
		"RuntimeDirectoryPreserve=yes")
	cells := oneshot(unitCells, "nova", manage("nova-manage", "nova.conf", "cell_v2", "create_cell", "--name", "cell1",
		"--database_connection", cell("nova"),
		"--transport-url", "{scheme}://{username}:{password}@{hostname}:{port}/{path}")...)
	cells.Before = [][]string{manage("nova-manage", "nova.conf", "cell_v2", "map_cell0", "--database_connection",
		cell("nova_cell0"))}
	// Horizon offers these definitions as the properties of images and flavors. Existing ones are not changed.
	glance := oneshot("openstack-sync-glance.service", "glance",
		manage("glance-manage", "glance-api.conf", "db_load_metadefs", "/usr/share/glance-common/metadefs")...)
	glance.Before = [][]string{manage("glance-manage", "glance-api.conf", "db_sync")}
	return []deployment.Service{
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

// serviceHost returns the host that the services of the control plane register as.
func (l layout) serviceHost() string {
	if l.Volume {
		return siteHost
	}
	return l.NodeName
}

// Predict returns the units and files of the control plane for a plan.
func Predict(p *deployment.Plan) deployment.Layout { return layout{p} }
