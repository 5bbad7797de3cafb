package hub_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/hub"
	"roost/appliance/hub/database/databasetest"
	"roost/appliance/hub/directory"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/linux/linuxtest"
	"roost/test/scenario"
)

const processVariable = "ROOST_TEST_HUB"

type processConfig struct {
	Dir, Database, Address string
	Lease                  time.Duration
}

// TestProcess is the hub that startProcess runs, so that a test can send it signals. Otherwise it does nothing.
func TestProcess(t *testing.T) {
	var c processConfig
	if json.Unmarshal([]byte(os.Getenv(processVariable)), &c) == nil {
		h := must(hub.Open(t.Context(), hub.Config{Dir: c.Dir, Database: c.Database, Lease: c.Lease}))
		fmt.Println(h.Run(t.Context(), must(linuxtest.Listen(c.Address))))
	}
}

// startProcess runs a hub until it serves. wait returns its output once it has exited.
func startProcess(t *testing.T, config processConfig) (_ *os.Process, wait func() string) {
	c := exec.CommandContext(t.Context(), must(os.Executable()), "-test.run=^TestProcess$")
	out := &strings.Builder{}
	c.Env = []string{processVariable + "=" + string(must(json.Marshal(config)))}
	c.Stdout = out
	c.Stderr = t.Output()
	check(t, c.Start())
	wait = sync.OnceValue(func() string { c.Wait(); return out.String() })
	t.Cleanup(func() { wait() }) // the end of the test has killed it
	awaitHealth(t, config.Address, http.StatusOK)
	return c.Process, wait
}

func awaitHealth(t *testing.T, address string, status int) {
	t.Helper()
	c := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
	}}
	await(t, fmt.Sprint("health ", status), func() (any, bool) {
		response, err := c.Get("https://" + address + "/healthz")
		if err != nil {
			return err, false
		}
		response.Body.Close()
		return response.Status, response.StatusCode == status
	})
}

// twin returns a directory with the hub's key and charter, and links to some of its subdirectories.
func (f *fixture) twin(shared ...string) string {
	dir := filepath.Join(f.t.TempDir(), "twin")
	check(f.t, directory.Create(dir, must(directory.Read(f.config.Dir))))
	for _, name := range shared {
		check(f.t, os.Symlink(filepath.Join(f.config.Dir, name), filepath.Join(dir, name)))
	}
	return dir
}

// standby runs a standby until the test ends. The channel receives its result.
func (f *fixture) standby(dir, address string) chan error {
	config := f.config
	listener := must(linuxtest.Listen(address))
	ctx := f.t.Context()
	ended := make(chan error, 1)
	config.Dir = dir
	var running sync.WaitGroup
	running.Go(func() {
		h, err := hub.Standby(ctx, config, listener)
		if err == nil {
			err = h.Run(ctx, must(linuxtest.Listen(address)))
		}
		ended <- err
	})
	f.t.Cleanup(running.Wait)
	return ended
}

func (f *fixture) awaitStandby(state string) {
	f.t.Helper()
	await(f.t, "standby "+state, func() (string, bool) {
		got := get[api.FleetStatus](f, "/v1/status").Standby
		return got, got == state
	})
}

// TestStandby kills and freezes the process of the active hub. The scenario has the shipped times.
func TestStandby(t *testing.T) {
	t.Parallel()
	t.Run("killed", func(t *testing.T) { t.Parallel(); testStandby(t, syscall.SIGKILL) })
	t.Run("frozen", func(t *testing.T) { t.Parallel(); testStandby(t, syscall.SIGSTOP) })
}

func testStandby(t *testing.T, signal syscall.Signal) {
	f := newFixture(t, databasetest.PostgreSQL(t))
	first := linuxtest.Port(t)
	n := 2
	lease := scenario.Stretch(4 * time.Second)
	shipped := scenario.Is("hub-server/standby")
	if shipped {
		n = 20
		lease = 0
		f.Timing = fleet.Timing{}
		f.config.Interval = 0
	}
	f.moveTo("https://"+first, "https://"+f.address)
	active, wait := startProcess(t, processConfig{f.config.Dir, f.config.Database, first, lease})
	f.admin = f.connect(f.Admin)
	f.first = f.push("1.0")
	f.standby(f.twin("depot", "backups"), f.address)
	awaitHealth(t, f.address, http.StatusServiceUnavailable)
	f.awaitStandby("ready")
	f.sites("shops", n) // their heartbeats are as far away as they can be

	check(t, active.Signal(signal))
	began := time.Now()
	awaitHealth(t, f.address, http.StatusOK)
	served := time.Since(began)
	f.admin = f.connect(f.Admin)
	if f.admin.URL() != "https://"+f.address {
		t.Errorf("the admin has connected to %s", f.admin.URL())
	}
	if shipped { // a site needs a heartbeat and its timeout to notice a frozen hub
		f.awaitSites("state=connected", n)
		back := time.Since(began)
		scenario.Figure(t, t.Name(), fmt.Sprintf("the standby serves after %.0f s, and all sites are back after %.0f s",
			served.Seconds(), back.Seconds()))
		if back > 2*time.Minute {
			t.Errorf("the sites were back after %s", back)
		}
	}
	if signal == syscall.SIGSTOP {
		check(t, active.Signal(syscall.SIGCONT))
		if out := wait(); !strings.Contains(out, "the hub's database") {
			t.Errorf("the former hub has ended with %s", out)
		}
	}
	f.awaitSites("state=connected", n)
	if releases := must(hubclient.List[api.HubRelease](t.Context(), f.admin, "/v1/releases", nil)); len(releases) != 1 {
		t.Errorf("the standby has the releases %v", releases)
	}
	f.awaitStandby("missing")
	f.ahead.Add(int64(10 * time.Minute))
	f.awaitAlarm("hub-standby-missing")
	f.standby(f.config.Dir, first)
	f.awaitNoAlarm("hub-standby-missing")
}

// TestUnfitStandby refuses a standby with another key, without the shared directories, or with copies of them.
func TestUnfitStandby(t *testing.T) {
	t.Parallel()
	f := startHub(t, databasetest.PostgreSQL(t))
	foreign := filepath.Join(t.TempDir(), "foreign")
	copied := f.twin("backups")
	must(hubtest.New(foreign, "https://"+f.address))
	check(t, os.CopyFS(copied+"/depot", os.DirFS(f.config.Dir+"/depot")))
	f.ahead.Add(int64(6 * time.Minute))
	for dir, want := range map[string]string{
		foreign: "another key", f.twin("depot"): "backups is not the active hub's", copied: "its marker is outdated",
	} {
		ended := f.standby(dir, linuxtest.Port(t))
		await(t, "refusal", func() (any, bool) { return want, len(ended) > 0 })
		if err := <-ended; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestBlockedDatabase: a hub whose write hangs exits within its lease.
func TestBlockedDatabase(t *testing.T) {
	t.Parallel()
	f := newFixture(t, databasetest.PostgreSQL(t))
	f.config.Lease = scenario.Stretch(4 * time.Second)
	ended := f.standby(f.config.Dir, f.address)
	awaitHealth(t, f.address, http.StatusOK)
	admin := f.connect(f.Admin)
	other := must(pgx.Connect(t.Context(), f.config.Database))
	defer other.Close(t.Context())
	must(other.Exec(t.Context(), "BEGIN; LOCK TABLE audit"))
	if admin.Do(t.Context(), http.MethodPost, "/v1/tickets", nil, nil) == nil {
		t.Error("a change has succeeded without its audit record")
	}
	await(t, "exit", func() (any, bool) { return nil, len(ended) > 0 })
	if err := <-ended; !strings.Contains(fmt.Sprint(err), "the hub's database") {
		t.Errorf("got %v", err)
	}
}

// TestDatabaseFailover restarts PostgreSQL as a replica and promotes it, which begins a new timeline.
func TestDatabaseFailover(t *testing.T) {
	t.Parallel()
	f := startHub(t, databasetest.PostgreSQL(t))
	f.sites("shops", 1)[0].With(func(s *hubtest.State) { s.Closed = true })
	f.push("2.0")
	f.update("2.0")
	f.stop()
	f.start()
	f.awaitState(api.Running)
	f.stop()
	conn := must(pgx.Connect(t.Context(), f.config.Database))
	process := 0
	data := ""
	defer conn.Close(t.Context())
	check(t, conn.QueryRow(t.Context(), "SELECT pg_backend_pid(), current_setting('data_directory')").
		Scan(&process, &data))
	check(t, os.WriteFile(data+"/standby.signal", nil, 0o666))
	check(t, os.Chmod(data+"/standby.signal", 0o666))
	check(t, syscall.Kill(process, syscall.SIGKILL)) // the server restarts after the crash of a session
	await(t, "promotion", func() (error, bool) {
		replica, err := pgx.Connect(t.Context(), f.config.Database)
		if err == nil {
			defer replica.Close(t.Context())
			_, err = replica.Exec(t.Context(), "SELECT pg_promote()")
		}
		return err, err == nil
	})
	f.start()
	if a := f.awaitAlarm("campaign-paused"); !strings.Contains(a.Text, "PostgreSQL has failed over") {
		t.Errorf("got %+v", a)
	}
}

// TestPgBouncer serves through a pooler of sessions, and refuses one of transactions.
func TestPgBouncer(t *testing.T) {
	t.Parallel()
	p := newProxy(t)
	socket := must(url.Parse(databasetest.PostgreSQL(t))).Query().Get("host")
	_, port, _ := net.SplitHostPort(p.address)
	config := fmt.Sprintf(`[databases]
session = host=%s dbname=postgres user=hub pool_mode=session
transaction = host=%[1]s dbname=postgres user=hub pool_mode=transaction
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = any
`, socket, port)
	if os.Getuid() == 0 {
		config += "user = nobody\n"
	}
	p.start("pgbouncer", "-q", p.file("config", config))
	f := newFixture(t, "postgres://hub@"+p.address+"/transaction")
	if _, err := hub.Open(t.Context(), f.config); !strings.Contains(fmt.Sprint(err), "pool_mode = session") {
		t.Errorf("got %v", err)
	}
	f.config.Database = "postgres://hub@" + p.address + "/session"
	f.start()
	f.standby(f.twin("depot", "backups"), linuxtest.Port(t))
	f.awaitStandby("ready")
}
