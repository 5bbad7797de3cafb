package backup

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"roost/appliance/spec"
	"roost/test/scenario"
)

// The password of the account roost, and its NT hash.
const smbPassword, smbHash = "password", "8846F7EAEE8FB117AD06BDD830B7586C"

const smbConf = `[global]
private dir = DIR
lock directory = DIR
state directory = DIR
cache directory = DIR
pid directory = DIR
ncalrpc dir = DIR
log file = DIR/log
passdb backend = smbpasswd:DIR/smbpasswd
username map = DIR/users
map to guest = bad user
load printers = no
server multi channel support = no
interfaces = lo
[backups]
path = DIR/share
read only = no
[encrypted]
path = DIR/share
read only = no
server smb encrypt = required
[archive]
path = DIR/share
`

// samba serves a directory with Debian's smbd, one process for each connection as under inetd.
func samba(t *testing.T) (share spec.SMBShare, root string) {
	t.Helper()
	usr := scenario.Programs(t, "samba") + "/usr"
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	dir := mounted(t) // the paths of sockets must be short
	for name, text := range map[string]string{
		"smb.conf": strings.ReplaceAll(smbConf, "DIR", dir),
		"users":    me.Username + " = roost\n",
		"smbpasswd": fmt.Sprintf("%s:%s:%s:%s:[UX         ]:LCT-60000000:\n",
			me.Username, me.Uid, strings.Repeat("X", 32), smbHash),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	root = filepath.Join(dir, "share")
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	libraries, _ := filepath.Glob(filepath.Join(usr, "lib", "*-linux-gnu")) // the pattern is valid
	for _, path := range libraries {
		libraries = append(libraries, filepath.Join(path, "samba"))
	}
	address := accept(t, func(conn *net.TCPConn) {
		socket, err := conn.File()
		if err != nil {
			t.Error(err)
			return
		}
		defer socket.Close()
		smbd := exec.CommandContext(t.Context(), filepath.Join(usr, "sbin", "smbd"), "-s", dir+"/smb.conf", "-l", dir)
		smbd.Stdin, smbd.Env = socket, []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}
		smbd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it signals its process group when it exits
		if out, err := smbd.CombinedOutput(); len(out) > 0 || smbd.Process == nil {
			t.Logf("smbd: %v\n%s", err, out)
		}
	})
	return spec.SMBShare{Server: address, Share: "backups", Username: "roost", Password: smbPassword}, root
}

// accept serves connections on the loopback until the test ends, and returns the address.
func accept(t *testing.T, serve func(*net.TCPConn)) string {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := listener.AcceptTCP(); err == nil; conn, err = listener.AcceptTCP() {
			serving.Go(func() {
				defer conn.Close()
				serve(conn)
			})
		}
	})
	return listener.Addr().String()
}

func TestSharedSMBShare(t *testing.T) {
	share, root := samba(t)
	share.Path = "edge sites/one"
	testSharedFolder(t, &spec.BackupTarget{SMB: &share}, filepath.Join(root, share.Path))
}

// TestSMBSettings makes the mistakes of a first setup, and then sends with a clock that is years off.
func TestSMBSettings(t *testing.T) {
	right, root := samba(t)
	k := keep(t)
	for want, change := range map[string]func(*spec.SMBShare){
		"cannot log in as roost":     func(s *spec.SMBShare) { s.Password = "hidden-word" },
		"as nobody-known":            func(s *spec.SMBShare) { s.Username = "nobody-known" },
		"cannot open share missing":  func(s *spec.SMBShare) { s.Share = "missing" },
		"allow roost to read, write": func(s *spec.SMBShare) { s.Share = "archive" },
	} {
		share := right
		change(&share)
		k.target = &spec.BackupTarget{SMB: &share}
		status := k.round(t, day)
		if !strings.Contains(status.TargetError, want) || status.Offsite != nil {
			t.Errorf("want %q: %+v", want, status)
		}
	}
	if strings.Contains(k.log.String(), "hidden-word") {
		t.Errorf("log: %s", &k.log)
	}
	right.Share = "encrypted"
	k.target = &spec.BackupTarget{SMB: &right}
	now := day.Add(-5 * 365 * 24 * time.Hour)
	status := k.round(t, now)
	if status.TargetError != "" || status.Offsite.Where != "smb://"+right.Server+"/encrypted" {
		t.Fatalf("%+v", status)
	}
	if _, err := ReadManifest(filepath.Join(root, k.remoteName(now)), k.config.Authority.Root()); err != nil {
		t.Error(err)
	}
}

// TestSilentSMBServer ends the attempt when the controller is no longer active, and does not blame the target.
func TestSilentSMBServer(t *testing.T) {
	k := keep(t)
	k.copies(t)
	ctx, cancel := context.WithCancel(t.Context())
	address := accept(t, func(conn *net.TCPConn) {
		conn.Read(make([]byte, 1))
		cancel()
		<-t.Context().Done()
	})
	k.target = &spec.BackupTarget{SMB: &spec.SMBShare{Server: address, Share: "backups", Username: "roost"}}
	k.Send(ctx)
	if status, err := k.Status(t.Context()); err != nil || status.Backup.Offsite != nil || k.sendErr != nil {
		t.Errorf("%+v, %v", status, err)
	}
}
