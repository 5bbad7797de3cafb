// Package smbtest runs Samba for tests.
package smbtest

import (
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
# Each smbd starts its own notifyd. A tree connect fails with STATUS_NO_MEMORY while none is registered.
change notify = no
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

// Serve serves a directory with Debian's smbd, one process for each connection as under inetd. The shares
// backups, encrypted and archive, which is read-only, all have that directory.
func Serve(t *testing.T) (share spec.SMBShare, root string) {
	t.Helper()
	usr := scenario.Programs(t, "samba") + "/usr"
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("/dev/shm", "smb") // the paths of sockets must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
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
	address := Accept(t, func(conn *net.TCPConn) {
		socket, err := conn.File()
		if err != nil {
			t.Error(err)
			return
		}
		defer socket.Close()
		smbd := exec.CommandContext(t.Context(), filepath.Join(usr, "sbin", "smbd"), "-s", dir+"/smb.conf", "-l", dir)
		smbd.Stdin = socket
		smbd.Env = []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}
		smbd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it signals its process group when it exits
		if out, err := smbd.CombinedOutput(); len(out) > 0 || smbd.Process == nil {
			t.Logf("smbd: %v\n%s", err, out)
		}
	})
	return spec.SMBShare{Server: address, Share: "backups", Username: "roost", Password: smbPassword}, root
}

// Accept serves connections on the loopback until the test ends, and returns the address.
func Accept(t *testing.T, serve func(*net.TCPConn)) string {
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
