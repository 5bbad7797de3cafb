package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"
)

func TestClock(t *testing.T) {
	h := newHost(t, nil)
	const synchronized = timesync + synchronized
	touch := func(name string) {
		t.Helper()
		h.set(map[string]string{synchronized: ""})
		if err := os.Chtimes(tree(h.Root).path(name), h.time, h.time); err != nil {
			t.Fatal(err)
		}
	}
	h.want("another keeps the time", h.after(0, h.clock))
	touch(timesync)
	remove(t, h, synchronized)
	if err := os.Chtimes(tree(h.Root).path(timesync), h.time, h.time); err != nil {
		t.Fatal(err)
	}
	silent := "minor clock-unsynchronised: worker-0: no time server responds"
	h.want("just started", h.after(time.Minute, h.clock))
	h.want("no answer yet", h.after(10*time.Minute, h.clock), silent)
	touch(synchronized)
	h.want("an answer", h.after(30*time.Minute, h.clock))
	h.want("no more answers", h.after(30*time.Minute, h.clock), silent)
}

func TestNames(t *testing.T) {
	h := newHost(t,
		map[string]string{uplinks: "# comment\nnameserver 192.0.2.1\nnameserver 127.0.0.53\nnameserver fe80::1%eth0\nsearch x\n"})
	down := map[string]bool{}
	l := &dnsProbe{probes: h.Probes, query: func(_ context.Context, server netip.Addr) error {
		if down[server.String()] {
			return errors.New("no answer")
		}
		return nil
	}}
	h.want("both answer", h.after(0, l.check))
	down["192.0.2.1"] = true
	h.want("one answers", h.after(0, l.check))
	down["fe80::1%eth0"] = true
	h.want("none answers", h.after(0, l.check),
		"minor names-unanswered: worker-0: no DNS server responds: 192.0.2.1, fe80::1%eth0")
	h.set(map[string]string{uplinks: "# none\n"})
	h.want("a site without names", h.after(0, l.check))
}

// TestAskNameServer asks a server of this test, which repeats what it hears.
func TestAskNameServer(t *testing.T) {
	server, err := net.ListenPacket("udp", "127.0.0.2:0") // not the address that questions come from
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		b := make([]byte, 512)
		if n, from, err := server.ReadFrom(b); err == nil {
			server.WriteTo(b[:n], from)
		}
	}()
	_, port, _ := net.SplitHostPort(server.LocalAddr().String())
	local := netip.MustParseAddr("127.0.0.2")
	if err := queryNameServer(port)(t.Context(), local); err != nil {
		t.Error(err)
	}
	server.Close()
	<-done
	if err := queryNameServer(port)(t.Context(), local); err == nil {
		t.Error("a closed port answers")
	}
}
