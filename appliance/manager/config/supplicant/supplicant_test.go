package supplicant

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// systemd runs the commands of units, without their sandbox.
type systemd struct {
	component.Machine
	t        *testing.T
	programs string
	root     string // also the working directory
	running  map[string]*exec.Cmd
	started  map[string]time.Time
}

func (s *systemd) shell(script string) {
	s.t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// daemon starts an unpacked program. Debian 12 has some files outside of /usr.
func (s *systemd) daemon(command string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-c", "exec "+command)
	cmd.Env = strings.Fields(strings.ReplaceAll(
		"PATH=@/usr/sbin:@/sbin:/usr/sbin LD_LIBRARY_PATH=@/usr/lib/x86_64-linux-gnu:@/lib/x86_64-linux-gnu",
		"@", s.programs))
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cmd.Wait() })
	return cmd
}

func (s *systemd) values(unit, pattern string) [][]string {
	text, _ := os.ReadFile("/" + component.UnitDir + "/" + unit)
	return regexp.MustCompile(pattern).FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n", ""), -1)
}

func (s *systemd) StartUnit(ctx context.Context, unit string) error {
	s.StopUnit(ctx, unit)
	for _, c := range s.values(unit, `LoadCredential=(.*):(.*)`) {
		s.shell(fmt.Sprintf("install -D %s /run/credentials/%s/%s", c[2], unit, c[1]))
	}
	for _, c := range s.values(unit, `ExecStartPre=-\+(.*)`) {
		s.shell(c[1])
	}
	s.running[unit] = s.daemon(s.values(unit, `ExecStart=/usr/sbin/(.*)`)[0][1])
	s.started[unit] = time.Now()
	return nil
}

func (s *systemd) StopUnit(_ context.Context, unit string) error {
	if cmd := s.running[unit]; cmd != nil {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
		delete(s.running, unit)
	}
	return nil
}

func (s *systemd) UnitState(_ context.Context, unit string) (string, error) {
	return map[bool]string{true: "active"}[s.running[unit] != nil], nil
}

func (s *systemd) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	return s.started[unit], nil
}

// connect creates a NIC. hostapd serves its switch port, and sends its frames to the NIC's own address. It starts an
// authentication only on request.
func (s *systemd) connect(nic string) *exec.Cmd {
	s.shell(fmt.Sprintf(`ip link add %s up type veth peer name s-%[1]s; ip link set s-%[1]s up
		printf '%%s\n' interface=s-%[1]s driver=wired ieee8021x=1 eap_server=1 eap_user_file=users \
			ca_cert=host.crt server_cert=server.crt private_key=server.key ctrl_interface=/run/hostapd >%[1]s.conf`, nic))
	return s.serve(nic)
}

func (s *systemd) serve(nic string) *exec.Cmd { return s.daemon("hostapd " + nic + ".conf") }

func (s *systemd) apply(links map[string]*spec.Link) {
	s.t.Helper()
	if err := (Supplicants{s.root, s}).Apply(s.t.Context(), links); err != nil {
		s.t.Fatal(err)
	}
}

func (s *systemd) eventually(what string, done func() bool) {
	s.t.Helper()
	for end := time.Now().Add(25 * time.Second); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("timed out: want %s", what)
		}
	}
}

func (s *systemd) await(nic, want string) {
	s.t.Helper()
	s.eventually(nic+" "+want, func() bool { return State(s.root, nic) == want })
}

// awaitPort waits until the switch port of a NIC is open for its present address, or closed.
func (s *systemd) awaitPort(nic string, open bool) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("the port of %s open: %t", nic, open), func() bool {
		s.daemon(fmt.Sprintf("hostapd_cli -p /run/hostapd -i s-%s sta %s >station 2>&1",
			nic, strings.TrimSpace(read("sys/class/net/"+nic+"/address")))).Wait()
		return strings.Contains(read("station"), "[AUTHORIZED]") == open
	})
}

func read(name string) string { text, _ := os.ReadFile(name); return string(text) }

const password = `a"#b\n }`

// peap returns a link with changes to the settings that the server accepts.
func peap(changes ...func(*spec.Auth)) *spec.Link {
	a := &spec.Auth{
		Method: "peap", Identity: "host", AnonymousIdentity: "anonymous", Password: password, CA: read("server.crt"),
	}
	for _, change := range changes {
		change(a)
	}
	return &spec.Link{Auth: a}
}

func wrongPassword(a *spec.Auth) { a.Password = "wrong" }

// isolate runs the test again in namespaces of its own. It returns nil in the first process.
func isolate(t *testing.T) *systemd {
	const variable = "ROOST_TEST_ISOLATED"
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	s := &systemd{nil, t, scenario.Programs(t, "8021x"), "", map[string]*exec.Cmd{}, map[string]time.Time{}}
	if os.Getenv(variable) != "" {
		s.root = t.TempDir()
		t.Chdir(s.root)
		s.shell(`mount -t tmpfs tmpfs /run; mkdir /run/sys; mount -t sysfs sysfs /run/sys
			ln -s /run /run/sys .; install -D /dev/null ` + program + `
			new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256'
			$new -nodes -subj /CN=server -keyout server.key -out server.crt
			$new -passout 'pass:` + password + `' -subj /CN=host -keyout host.key -out host.crt
			printf '"anonymous" PEAP,TTLS\n"tls" TLS\n"host" MSCHAPV2,TTLS-PAP %s [2]\n' ` +
			fmt.Sprintf("%x", password) + ` >users
			printf '"hashed" MSCHAPV2 "password" [2]\n' >>users`)
		return s
	}
	t.Parallel()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=3m")
	child.Env = append(os.Environ(), variable+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return nil
}

// TestAuthenticate runs wpa_supplicant with each method.
func TestAuthenticate(t *testing.T) {
	s := isolate(t)
	if s == nil {
		return
	}
	const hash = "hash:8846f7eaee8fb117ad06bdd830b7586c"
	links := map[string]*spec.Link{
		"peap":   peap(),
		"member": {Auth: peap().Auth, Master: "br0"},
		"ttls": peap(func(a *spec.Auth) {
			a.Method = "ttls"
			a.Phase2 = "pap"
		}),
		"hash": peap(func(a *spec.Auth) {
			a.Identity = "hashed"
			a.Password = hash
		}),
		"tls": {Auth: &spec.Auth{
			Method: "tls", Identity: "tls", Certificate: read("host.crt"), Key: read("host.key"), KeyPassword: password,
		}},
		"bad-secret": peap(wrongPassword),
		"bad-server": peap(func(a *spec.Auth) { a.CA = read("host.crt") }),
	}
	for nic := range links {
		s.connect(nic)
	}
	s.shell("ip link add br0 up type bridge; ip link set member master br0")
	s.apply(links)
	for nic := range links {
		s.await(nic, map[bool]string{false: api.AuthSucceeded, true: api.AuthFailed}[strings.HasPrefix(nic, "bad")])
	}
	s.shell(`test -z "$(find /` + runDir + ` -type f ! -perm 600)"`)

	unchanged := s.running[Unit("peap")]
	wrongPassword(links["ttls"].Auth)
	delete(links, "tls")
	s.apply(links)
	s.await("ttls", api.AuthFailed)
	left, _ := filepath.Glob("/run/*/*/*tls*")
	if s.running[Unit("peap")] != unchanged || State(s.root, "tls") != "" ||
		regexp.MustCompile(`(8021x/|system/roost-8021x-)tls`).MatchString(strings.Join(left, " ")) {
		t.Errorf("an unchanged supplicant was restarted, or a removed one remains: %v", left)
	}
}

// authenticate returns an authenticated NIC, eth0, and its switch.
func (s *systemd) authenticate() (links map[string]*spec.Link, hostapd *exec.Cmd) {
	s.t.Helper()
	links = map[string]*spec.Link{"eth0": peap()}
	hostapd = s.connect("eth0")
	s.apply(links)
	s.await("eth0", api.AuthSucceeded)
	s.awaitPort("eth0", true)
	return links, hostapd
}

// TestNewSession requires another authentication after each event that ends the switch's session.
func TestNewSession(t *testing.T) {
	s := isolate(t)
	if s == nil {
		return
	}
	links, hostapd := s.authenticate()
	for _, event := range []string{
		"ip link set s-eth0 down; ip link set s-eth0 up", // the switch restarts
		"ip link set eth0 address 02:00:00:00:00:07",     // as for a member of a bond
		"ip link delete eth0; ip link add eth0 up address 02:00:00:00:00:07 type veth peer name s-eth0; " +
			"ip link set s-eth0 up", // a USB NIC is reset
	} {
		t.Log(event)
		hostapd.Process.Signal(syscall.SIGTERM)
		hostapd.Wait()
		s.shell(event)
		hostapd = s.serve("eth0")
		s.apply(links)
		s.awaitPort("eth0", true)
	}
}

// TestLogoff requires the port to close without auth. Otherwise the trial of that change would pass, and the host would
// lose its network when the session ends.
func TestLogoff(t *testing.T) {
	if s := isolate(t); s != nil {
		s.authenticate()
		s.apply(nil)
		s.awaitPort("eth0", false)
	}
}

// TestClockBehind authenticates to a server whose certificate is not yet valid by the host's clock.
func TestClockBehind(t *testing.T) {
	s := isolate(t)
	if s == nil {
		return
	}
	pair, err := tls.LoadX509KeyPair("server.crt", "server.key")
	if err != nil {
		t.Fatal(err)
	}
	c := pair.Leaf
	c.NotBefore = time.Now().AddDate(0, 0, 7)
	der, err := x509.CreateCertificate(rand.Reader, c, c, c.PublicKey, pair.PrivateKey)
	if err == nil {
		err = os.WriteFile("server.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.authenticate()
}

// TestClockSetBack changes the password of a supplicant whose start time is in the future.
func TestClockSetBack(t *testing.T) {
	if s := isolate(t); s != nil {
		s.authenticate()
		s.started[Unit("eth0")] = time.Now().Add(time.Hour)
		s.apply(map[string]*spec.Link{"eth0": peap(wrongPassword)})
		s.await("eth0", api.AuthFailed)
	}
}
