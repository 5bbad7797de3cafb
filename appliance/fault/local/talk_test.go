package local

import (
	"bufio"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// TestPatience: a caller gets its answer however late the daemon comes to write it. One that reads none is not waited for.
func TestPatience(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	caller, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	to := newTalk(conn.(*net.UnixConn))
	to.wait = -time.Second // it is over before the first try
	to.answer(nil)
	to.flush()
	if line, err := bufio.NewReader(caller).ReadString('\n'); line != "OK\n" {
		t.Fatalf("the caller reads %q, %v", line, err)
	}
	for range 1 << 20 {
		to.answer(nil)
		if to.flush(); to.deaf {
			return
		}
	}
	t.Error("a caller that reads nothing is written to for ever")
}
