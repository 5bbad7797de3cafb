package local

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// connected returns both ends of a connection.
func connected(t *testing.T) (caller net.Conn, daemon *noticeConn) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	caller, err = net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { caller.Close() })
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return caller, newNoticeConn(conn.(*net.UnixConn))
}

// TestLateRead: what a caller wrote in time is read, however late the daemon comes to it. What it writes later is not.
func TestLateRead(t *testing.T) {
	caller, from := connected(t)
	if _, err := io.WriteString(caller, "in time"); err != nil {
		t.Fatal(err)
	}
	if err := from.conn.SetReadDeadline(time.Now().Add(-time.Second)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"in time", ""} {
		if got, err := io.ReadAll(from); string(got) != want || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read %q, %v; want %q and the deadline", got, err, want)
		}
		if _, err := io.WriteString(caller, "too late"); err != nil {
			t.Fatal(err)
		}
	}
}

// TestPatience: a caller gets its answer however late the daemon comes to write it. One that reads none is not
// waited for.
func TestPatience(t *testing.T) {
	caller, to := connected(t)
	to.wait = -time.Second // it is over before the first try
	to.respond(nil)
	to.flush()
	if line, err := bufio.NewReader(caller).ReadString('\n'); line != "OK\n" {
		t.Fatalf("the caller reads %q, %v", line, err)
	}
	for range 1 << 20 {
		to.respond(nil)
		to.flush()
		if to.writeClosed {
			return
		}
	}
	t.Error("a caller that reads nothing is written to for ever")
}
