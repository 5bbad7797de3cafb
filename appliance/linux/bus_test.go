package linux

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/coreos/go-systemd/v22/dbus"
)

// startBus starts a message bus that stands in for the system's.
func startBus(t *testing.T) {
	daemon := exec.CommandContext(t.Context(), "dbus-daemon", "--session", "--print-address",
		"--address=unix:dir="+t.TempDir())
	out, err := daemon.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := daemon.Start(); err != nil {
		t.Skip("needs dbus-daemon")
	}
	t.Cleanup(func() { _ = daemon.Wait() }) // killed with the context
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Skip("needs the configuration of a session bus")
	}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", strings.TrimSpace(address))
}

func TestBus(t *testing.T) {
	startBus(t)
	b := &Bus{}
	query := func(cancelled bool) *dbus.Conn {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		conn, err := b.get(ctx)
		if err != nil || !conn.Connected() {
			t.Fatalf("no connection: %v", err)
		}
		if cancelled {
			cancel()
		}
		b.put(ctx, conn)
		return conn
	}
	first := query(false)
	if query(false) != first {
		t.Error("the connection was not kept")
	}
	held, _ := b.get(t.Context())
	second := query(false)
	b.put(t.Context(), held)
	if second == first || !first.Connected() || !second.Connected() {
		t.Error("parallel queries did not keep a connection each")
	}
	first.Close()
	if query(true).Connected() {
		t.Error("the connection of a cancelled query was kept")
	}
}
