package ups

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/scenario"
)

// bench runs the commands of the units as processes, with Debian's NUT.
type bench struct {
	component.Machine
	t        *testing.T
	nut      *NUT
	programs string
	stops    map[string]func()
	started  map[string]time.Time
}

func newBench(t *testing.T) *bench {
	t.Parallel()
	b := &bench{
		t: t, programs: scenario.Programs(t, "nut"), stops: map[string]func(){}, started: map[string]time.Time{},
	}
	root, err := os.MkdirTemp("", "nut") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(root) })
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	listener.Close()
	b.nut = &NUT{Root: root, Host: "c0", Machine: b, Dialer: &net.Dialer{}, address: listener.Addr().String()}
	dirs, _ := filepath.Glob(b.programs + "/*/*/nut/upsd") // Debian 13, or else 12
	dirs = append(dirs, b.programs+"/lib/nut/upsd")
	must(t, os.MkdirAll(root+"/usr/lib", 0o755))
	must(t, os.Symlink(filepath.Dir(dirs[0]), b.nut.path(linux.NUTDir)))
	return b
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (b *bench) run(name string, command ...string) {
	self, err := user.Current()
	must(b.t, err)
	libraries, _ := filepath.Glob(b.programs + "/*/*/*-linux-gnu")
	more, _ := filepath.Glob(b.programs + "/*/*-linux-gnu")
	cmd := exec.Command(b.nut.path(command[0]), append(command[1:], "-u", self.Username)...)
	cmd.Env = []string{
		"NUT_CONFPATH=" + b.nut.path(configDir), "NUT_STATEPATH=" + b.nut.Root, "NUT_ALTPIDPATH=" + b.nut.Root,
		"SNMP_PERSISTENT_DIR=" + b.nut.path("snmp"), "MIBS=",
		"LD_LIBRARY_PATH=" + strings.Join(append(libraries, more...), ":"),
	}
	cmd.Stdout = b.t.Output()
	cmd.Stderr = cmd.Stdout
	b.started[name] = time.Now()
	must(b.t, cmd.Start())
	b.stops[name] = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	b.t.Cleanup(b.stops[name])
}

func (b *bench) StartUnit(ctx context.Context, name string) error {
	text, err := os.ReadFile(b.nut.path(component.UnitDir + "/" + name))
	must(b.t, err)
	must(b.t, b.StopUnit(ctx, name))
	_, command, _ := strings.Cut(string(text), "ExecStart=-")
	command, _, _ = strings.Cut(command, "\n")
	b.run(name, strings.Fields(command)...)
	return nil
}

func (b *bench) StopUnit(_ context.Context, name string) error {
	if stop := b.stops[name]; stop != nil {
		stop()
	}
	delete(b.stops, name)
	return nil
}

func (b *bench) UnitState(_ context.Context, name string) (string, error) {
	if b.stops[name] == nil {
		return "inactive", nil
	}
	return "active", nil
}

func (b *bench) UnitStarted(_ context.Context, name string) (time.Time, error) {
	return b.started[name], nil
}

// set replaces the variables of dummy-ups, and returns its setting.
func (b *bench) set(variables string) *spec.UPS {
	must(b.t, linux.Replace(b.nut.path("ups.seq"), []byte(variables), 0o644))
	return &spec.UPS{Driver: "dummy-ups", Port: b.nut.path("ups.seq"), Options: map[string]string{"pollinterval": "1"}}
}

func (b *bench) await(c *spec.UPS, want string) api.UPSStatus {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), scenario.Stretch(time.Minute))
	defer cancel()
	for {
		u := b.nut.Read(ctx, c)
		if strings.Contains(u.String(), want) {
			return u
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			b.t.Fatalf("the status is %q, want %q", &u, want)
		}
	}
}

func TestDriver(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	c := b.set("ups.status: OL\nbattery.charge: 100\nbattery.runtime: 900\nups.load: 30\n")
	must(t, b.nut.Reconcile(ctx, c, false))
	if u := b.await(c, "on mains, 100 % charged, runtime 15m0s, load 30 %"); u.CanCycle || u.Model == "" {
		t.Errorf("dummy-ups is %+v", u)
	}
	b.set("ups.status: OB LB RB\nbattery.charge: 9\nbattery.runtime: 60\n")
	b.await(c, "on battery, 9 % charged, runtime 1m0s, load 30 %, battery low, battery worn")
	if err := b.nut.Cycle(ctx); err == nil {
		t.Error("dummy-ups has no command to cycle, but it succeeds")
	}

	must(t, b.StopUnit(ctx, driverUnit))
	b.await(c, "no contact: c0: the driver has")
	b.nut.started = time.Time{}
	must(t, b.nut.Reconcile(ctx, c, false))
	if b.stops[driverUnit] != nil {
		t.Error("the driver is started again although another controller has contact")
	}
	must(t, b.nut.Reconcile(ctx, c, true))
	b.await(c, "on battery")

	must(t, b.nut.Reconcile(ctx, nil, true))
	if len(b.stops) > 0 || linux.Exists(b.nut.path(configDir)) {
		t.Errorf("without the setting %d units run, or the password remains", len(b.stops))
	}
}

// outlet serves NUT's driver clone, which adds the command to cycle to dummy-ups. It returns the local setting.
func (b *bench) outlet(offDelay int) *spec.UPS {
	dummy := b.set("ups.status: OB\nbattery.charge: 50\nbattery.runtime: 300\n")
	c := &spec.UPS{Driver: "clone", Port: "dummy-ups-real", Options: map[string]string{
		"offdelay": fmt.Sprint(offDelay), "load.status": "outlet.1.status",
	}}
	for _, f := range b.nut.files(c) {
		if strings.HasSuffix(f.Path, "/ups.conf") {
			f.Text += strings.Replace(driverConfig(dummy), "["+localName+"]", "[real]", 1)
		}
		must(b.t, f.Write(b.nut.Root))
	}
	b.run("dummy", linux.NUTDir+"/dummy-ups", "-F", "-a", "real")
	b.run("clone", linux.NUTDir+"/clone", "-F", "-a", localName)
	b.run("upsd", linux.NUTDir+"/upsd", "-F")
	b.await(c, "on battery")
	return c
}

func TestCycle(t *testing.T) {
	b := newBench(t)
	local := b.outlet(300)
	remote := &spec.UPS{Server: localName + "@" + b.nut.address, Username: localUser}
	if !b.await(local, "on battery").CanCycle || b.await(remote, "on battery").CanCycle {
		t.Error("the site must cycle its own UPS, and never that of another server")
	}
	b.await(&spec.UPS{Server: "typo@" + b.nut.address}, "has no UPS of that name")

	password := b.nut.password()
	must(t, os.WriteFile(b.nut.path(passwordFile), []byte(`a "wrong" one`), 0o600))
	if err := b.nut.Cycle(t.Context()); err == nil || !strings.Contains(err.Error(), "ACCESS-DENIED") {
		t.Errorf("with a wrong password: %v", err)
	}
	must(t, os.WriteFile(b.nut.path(passwordFile), []byte(password), 0o600))
	if b.nut.Read(t.Context(), local).Forced {
		t.Fatal("the UPS cycles for a wrong password")
	}
	must(t, b.nut.Cycle(t.Context()))
	if u := b.await(local, "on battery"); !u.Forced { // clone sets this flag with its timer
		t.Errorf("after the command the status is %+v", u)
	}

	b.nut.Dialer = egress.Guard{}.Dialer()
	b.await(remote, egress.ErrForbidden.Error())
}

// TestShortDelay has a UPS that would cut the power while the hosts still run.
func TestShortDelay(t *testing.T) {
	b := newBench(t)
	c := b.outlet(20)
	err := b.nut.Cycle(t.Context())
	if err == nil || !strings.Contains(err.Error(), `is "20"`) || b.nut.Read(t.Context(), c).Forced {
		t.Errorf("the UPS cycles, or the error is %v", err)
	}
}

// TestDelaysAreSet has a driver whose delays can be changed, like those of usbhid-ups.
func TestDelaysAreSet(t *testing.T) {
	b := newBench(t)
	must(t, os.WriteFile(b.nut.path("ups.dev"), []byte("ups.status: OB\nups.delay.shutdown: 20\nups.delay.start: 30\n"),
		0o644))
	c := &spec.UPS{Driver: "dummy-ups", Port: b.nut.path("ups.dev")}
	must(t, b.nut.Reconcile(t.Context(), c, false))
	b.await(c, "on battery")
	if err := b.nut.Cycle(t.Context()); err == nil || !strings.Contains(err.Error(), "CMD-NOT-SUPPORTED") {
		t.Errorf("the error is %v", err)
	}
	must(t, b.nut.connect(t.Context(), c, func(server *conn) error {
		variables, err := server.list("VAR")
		if got := variables[offDelayVariable] + " " + variables[onDelayVariable]; got != "300 360" {
			t.Errorf("the delays are %s", got)
		}
		return err
	}))
}

func TestSecretsAreOnlyInPrivateFiles(t *testing.T) {
	c := &spec.UPS{Driver: spec.SNMPDriver, Port: "192.0.2.5", Username: "roost", Password: `Winter "#1"`}
	files := (&NUT{Root: t.TempDir()}).files(c)
	for _, u := range unitsOf(c) {
		files = append(files, u.File())
	}
	all := ""
	for _, f := range files {
		if strings.Contains(f.Text, "Winter") && f.Mode != 0o600 {
			t.Errorf("%s has the password, and the mode %o", f.Path, f.Mode)
		}
		all += f.Text
	}
	for _, line := range []string{`authPassword = "Winter \"\#1\""`, `secLevel = "authPriv"`, "LISTEN 127.0.0.1 3493"} {
		if !strings.Contains(all, line+"\n") {
			t.Errorf("the files do not have %s:\n%s", line, all)
		}
	}
}

// card runs a real SNMP agent with the lines of snmpd.conf(5), and returns its address.
func (b *bench) card(lines string) string {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(b.t, err)
	socket.Close()
	address := socket.LocalAddr().String()
	must(b.t, os.WriteFile(b.nut.path("snmpd.conf"), []byte("agentaddress "+address+"\n"+lines), 0o600))
	must(b.t, os.Symlink(b.programs+"/usr/sbin/snmpd", b.nut.path("snmpd")))
	ready := b.nut.path("snmpd.pid") // written when it listens
	b.run("snmpd", "snmpd", "-f", "-C", "-c", b.nut.path("snmpd.conf"), "-Le", "-I", "-smux", "-p", ready)
	for end := time.Now().Add(scenario.Stretch(time.Minute)); !linux.Exists(ready) && time.Now().Before(end); {
		sleep.For(b.t.Context(), 20*time.Millisecond)
	}
	return address
}

// TestNetworkCard reads the UPS-MIB (RFC 1628) of a real SNMP agent.
func TestNetworkCard(t *testing.T) {
	const password = "Winter#2027"
	const mib = `override .1.3.6.1.2.1.1.2.0 object_id .1.3.6.1.2.1.33
override .1.3.6.1.2.1.33.1.1.1.0 octet_str "Acme"
override .1.3.6.1.2.1.33.1.1.2.0 octet_str "Card"
override .1.3.6.1.2.1.33.1.2.1.0 integer 3
override .1.3.6.1.2.1.33.1.2.3.0 integer 4
override .1.3.6.1.2.1.33.1.2.4.0 integer 20
override .1.3.6.1.2.1.33.1.4.1.0 integer 5
`
	for username, access := range map[string]string{
		"":      fmt.Sprintf("rocommunity %q 127.0.0.1\n", password),
		"roost": fmt.Sprintf("createUser roost SHA %q AES\nrouser roost priv\n", password),
	} {
		t.Run("user "+username, func(t *testing.T) {
			b := newBench(t)
			c := &spec.UPS{Driver: spec.SNMPDriver, Port: b.card(access + mib), Username: username, Password: password}
			must(t, b.nut.Reconcile(t.Context(), c, false))
			if u := b.await(c, "on battery, 20 % charged, runtime 4m0s, battery low"); u.Model != "Acme Card" {
				t.Errorf("the card is %+v", u)
			}
		})
	}
}

// TestAPCCard has a card that offers the command to cycle, but would get a third of the delay.
func TestAPCCard(t *testing.T) {
	b := newBench(t)
	c := &spec.UPS{Driver: spec.SNMPDriver, Password: "public", Options: map[string]string{"mibs": "apcc"}}
	c.Port = b.card(`rocommunity public 127.0.0.1
override .1.3.6.1.4.1.318.1.1.1.1.1.1.0 octet_str "Smart-UPS"
override .1.3.6.1.4.1.318.1.1.1.4.1.1.0 integer 3
override .1.3.6.1.4.1.318.1.1.1.6.1.1.0 integer 1
`)
	must(t, b.nut.Reconcile(t.Context(), c, false))
	b.await(c, "on battery")
	must(t, b.nut.connect(t.Context(), c, func(server *conn) error {
		commands, err := server.list("CMD")
		if _, offered := commands[cycleCommand]; !offered {
			t.Errorf("the card has only the commands %v", commands)
		}
		return err
	}))
	if u := b.await(c, "on battery"); u.CanCycle {
		t.Errorf("the card is %+v", u)
	}
}
