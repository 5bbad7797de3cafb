package local

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"roost/appliance/api"
	"roost/images/durable"
)

// TestMain lets the test's program be the daemon, too: systemd hands sockets to processes.
func TestMain(m *testing.M) {
	if root := os.Getenv("DAEMON_BELOW"); root != "" {
		os.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
		if err := daemon(root); err != nil {
			slog.Error("the daemon failed", "error", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

func daemon(root string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	disk, err := durable.Open(filepath.Join(root, "state"), 0o600)
	if err != nil {
		return err
	}
	return New(Config{
		Root: root, Host: "a", Name: "worker-0", Disk: disk, Site: &host{}, Reconcile: func(string, []api.Condition) {},
		Conditions: func() []api.Condition { return nil }, Log: slog.Default(),
	}).Run(ctx)
}

// TestRestart reports while no daemon runs, to a socket that is held as systemd does.
func TestRestart(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, api.NoticeSocket)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	held, err := socket.File()
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	for _, test := range []struct{ notice, want string }{
		{"RAISE=a\nPROGRAM=p\nTEXT=x\n\n", "OK\n"},
		{"LIST=\nPROGRAM=p\n\n", "RAISE=a\nTEXT=x\n"},
	} {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatalf("while no daemon runs: %v", err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, test.notice); err != nil {
			t.Fatal(err)
		}
		daemon := exec.Command(os.Args[0])
		daemon.Env = append(os.Environ(), "DAEMON_BELOW="+root, "LISTEN_FDS=1")
		daemon.ExtraFiles = []*os.File{held}
		daemon.Stderr = os.Stderr
		if err := daemon.Start(); err != nil {
			t.Fatal(err)
		}
		got := ""
		in := bufio.NewReader(conn)
		for len(got) < len(test.want) && err == nil {
			var line string
			line, err = in.ReadString('\n')
			got += line
		}
		if got != test.want {
			t.Errorf("the next daemon answers %q, %v; want %q", got, err, test.want)
		}
		if err := daemon.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := daemon.Wait(); err != nil {
			t.Error(err)
		}
	}
}
