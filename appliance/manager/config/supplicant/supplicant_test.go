package supplicant

import (
	"context"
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
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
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
	s.running[unit], s.started[unit] = s.daemon(s.values(unit, `ExecStart=/usr/sbin/(.*)`)[0][1]), time.Now()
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

// isolate runs the test again in namespaces of its own. It returns nil in the first process.
func isolate(t *testing.T) *systemd {
	const variable = "ROOST_TEST_ISOLATED"
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	s := &systemd{nil, t, scenario.Programs(t, "8021x"), map[string]*exec.Cmd{}, map[string]time.Time{}}
	if os.Getenv(variable) != "" {
		s.shell("mount -t tmpfs tmpfs /run")
		return s
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=3m")
	child.Env = append(os.Environ(), variable+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return nil
}

// TestAuthenticate runs wpa_supplicant against hostapd, which sends its frames to the NICs' own addresses.
func TestAuthenticate(t *testing.T) {
	s := isolate(t)
	if s == nil {
		return
	}
	const password, hash = `a"#b\n }`, "hash:8846f7eaee8fb117ad06bdd830b7586c"
	root := t.TempDir()
	t.Chdir(root)
	s.shell(`ln -s /run run; install -D /dev/null ` + program + `; ip link add br0 up type bridge
		new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256'
		$new -nodes -subj /CN=server -keyout server.key -out server.crt
		$new -passout 'pass:` + password + `' -subj /CN=host -keyout host.key -out host.crt
		printf '"anonymous" PEAP,TTLS\n"tls" TLS\n"host" MSCHAPV2,TTLS-PAP %s [2]\n' ` +
		fmt.Sprintf("%x", password) + ` >users
		printf '"hashed" MSCHAPV2 "password" [2]\n' >>users`)
	read := func(name string) string { text, _ := os.ReadFile(name); return string(text) }
	peap := spec.Auth{
		Method: "peap", Identity: "host", AnonymousIdentity: "anonymous", Password: password, CA: read("server.crt"),
	}
	with := func(change func(*spec.Auth)) *spec.Link { a := peap; change(&a); return &spec.Link{Auth: &a} }
	links := map[string]*spec.Link{
		"peap":   {Auth: &peap},
		"member": {Auth: &peap, Master: "br0"},
		"ttls":   with(func(a *spec.Auth) { a.Method, a.Phase2 = "ttls", "pap" }),
		"hash":   with(func(a *spec.Auth) { a.Identity, a.Password = "hashed", hash }),
		"tls": {Auth: &spec.Auth{
			Method: "tls", Identity: "tls", Certificate: read("host.crt"), Key: read("host.key"), KeyPassword: password,
		}},
		"bad-secret": with(func(a *spec.Auth) { a.Password = "wrong" }),
		"bad-server": with(func(a *spec.Auth) { a.CA = read("host.crt") }),
	}
	for nic := range links {
		s.shell(fmt.Sprintf(`ip link add %s up type veth peer name s-%[1]s; ip link set s-%[1]s up
			printf '%%s\n' interface=s-%[1]s driver=wired ieee8021x=1 eap_server=1 eap_user_file=users \
				ca_cert=host.crt server_cert=server.crt private_key=server.key >%[1]s.conf`, nic))
		s.daemon("hostapd " + nic + ".conf")
	}
	s.shell("ip link set member master br0")
	apply := func() {
		t.Helper()
		if err := (Supplicants{root, s}).Apply(t.Context(), links); err != nil {
			t.Fatal(err)
		}
	}
	await := func(nic, want string) {
		t.Helper()
		for end := time.Now().Add(time.Minute); State(root, nic) != want; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s is %q, want %q", nic, State(root, nic), want)
			}
		}
	}
	apply()
	for nic := range links {
		await(nic, map[bool]string{false: api.AuthSucceeded, true: api.AuthFailed}[strings.HasPrefix(nic, "bad")])
	}
	s.shell(`test -z "$(find /` + runDir + ` -type f ! -perm 600)"`)

	unchanged := s.running[Unit("peap")]
	links["ttls"].Auth.Password = "wrong"
	delete(links, "tls")
	apply()
	await("ttls", api.AuthFailed)
	left, _ := filepath.Glob("/run/*/*/*tls*")
	if s.running[Unit("peap")] != unchanged || State(root, "tls") != "" ||
		regexp.MustCompile(`(8021x/|system/roost-8021x-)tls`).MatchString(strings.Join(left, " ")) {
		t.Errorf("an unchanged supplicant was restarted, or a removed one remains: %v", left)
	}
}
