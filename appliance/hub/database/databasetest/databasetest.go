// Package databasetest runs tests against each database engine of the hub.
package databasetest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"roost/images/sleep"
	"roost/test/scenario"
)

// Each runs a parallel subtest for each engine. Its URL is empty for SQLite.
func Each(t *testing.T, test func(t *testing.T, url string)) {
	t.Run("sqlite", func(t *testing.T) { t.Parallel(); test(t, "") })
	t.Run("postgresql", func(t *testing.T) { t.Parallel(); test(t, PostgreSQL(t)) })
}

// PostgreSQL starts a server of its own for a test, and returns the URL of an empty database.
func PostgreSQL(t testing.TB) string {
	t.Helper()
	url, stop, err := Start(func() bool { return sleep.For(t.Context(), 20*time.Millisecond) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return url
}

// Start starts Debian's PostgreSQL server, which listens only on a socket in a temporary directory. It calls wait
// until the server is ready or wait returns false.
func Start(wait func() bool) (url string, stop func(), err error) {
	dir, err := os.MkdirTemp("/tmp", "roost-pg") // the path of a socket is short, and another user may need it
	if err != nil {
		return "", nil, err
	}
	bin, env, err := find(dir)
	if err != nil {
		os.RemoveAll(dir)
		return "", nil, err
	}
	command := func(name string, args ...string) *exec.Cmd {
		c := exec.Command(filepath.Join(bin, name), args...)
		c.Dir = dir
		c.Env = env
		c.SysProcAttr = &syscall.SysProcAttr{}
		if os.Getuid() == 0 { // the server refuses to run as root
			const unprivileged = 65534
			c.SysProcAttr.Credential = &syscall.Credential{Uid: unprivileged, Gid: unprivileged}
			err = os.Chown(dir, unprivileged, unprivileged)
		}
		return c
	}
	data := filepath.Join(dir, "data")
	out, failed := command("initdb", "-D", data, "-U", "hub", "-A", "trust", "-E", "UTF8", "-N").CombinedOutput()
	server := command("postgres", "-D", data, "-k", dir, "-c", "listen_addresses=", "-c", "shared_buffers=32MB")
	if failed == nil && err == nil {
		err = server.Start()
	}
	if failed != nil || err != nil {
		os.RemoveAll(dir)
		return "", nil, fmt.Errorf("cannot start PostgreSQL: %v, %v: %s", failed, err, out)
	}
	stop = func() {
		server.Process.Signal(syscall.SIGQUIT)
		server.Wait()
		os.RemoveAll(dir)
	}
	url = "postgres://hub@/postgres?host=" + dir
	for deadline := time.Now().Add(2 * time.Minute); !accepts(url); {
		if !wait() || time.Now().After(deadline) {
			stop()
			return "", nil, fmt.Errorf("PostgreSQL does not accept connections")
		}
	}
	return url, stop, nil
}

// find returns the directory of the server's programs: those that are installed, or else those that make unpacks.
// It copies them to scratch if the server's user cannot reach them, as in a checkout below /root.
func find(scratch string) (bin string, env []string, err error) {
	roots := []string{"/"}
	if unpacked, err := scenario.FindPrograms("postgresql"); err == nil {
		roots = append(roots, unpacked)
	}
	for _, root := range roots {
		if found, _ := filepath.Glob(filepath.Join(root, "usr/lib/postgresql/*/bin/initdb")); len(found) > 0 {
			bin = strings.TrimPrefix(filepath.Dir(found[0]), root)
			if os.Getuid() == 0 && !isPublic(root) {
				out, err := exec.Command("cp", "-a", filepath.Join(root, "usr"), scratch).CombinedOutput()
				if err != nil {
					return "", nil, fmt.Errorf("cannot copy PostgreSQL: %w: %s", err, out)
				}
				root = scratch
			}
			machine := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
			libraries := filepath.Join(root, "usr/lib", machine+"-linux-gnu")
			return filepath.Join(root, bin), []string{"LD_LIBRARY_PATH=" + libraries, "LC_ALL=C"}, nil
		}
	}
	return "", nil, fmt.Errorf("cannot find PostgreSQL; run make programs NAME=postgresql")
}

// isPublic reports whether every user may enter a directory with an absolute path.
func isPublic(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.Mode()&0o001 != 0 && (dir == "/" || isPublic(filepath.Dir(dir)))
}

func accepts(url string) bool {
	conn, err := pgx.Connect(context.Background(), url)
	return err == nil && conn.Close(context.Background()) == nil
}
