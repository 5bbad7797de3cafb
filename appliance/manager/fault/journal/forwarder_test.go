package journal

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/images/durable"
)

// TestForwarderRepeats loses a connection before its entries count as delivered.
func TestForwarderRepeats(t *testing.T) {
	keys := httptest.NewTLSServer(nil)
	keys.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", keys.TLS)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	state, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	c := &spec.Config{Hostname: "h"}
	c.Syslog = &spec.Syslog{Server: listener.Addr().String()}
	block := &pem.Block{Type: "CERTIFICATE", Bytes: keys.Certificate().Raw}
	c.CertificateAuthorities = string(pem.EncodeToMemory(block))
	f := &Forwarder{
		State: state, Interval: time.Hour, Log: slog.New(slog.DiscardHandler), delivered: "1",
		Allow:  func(netip.Addr) error { return nil },
		Egress: &egress.Policy{Root: t.TempDir(), Config: func() (*spec.Config, error) { return c, nil }},
		Start: func(ctx context.Context, args ...string) (io.ReadCloser, error) {
			if args[0] != "--after-cursor=1" {
				t.Errorf("journalctl %v", args)
			}
			idle, end := io.Pipe()
			context.AfterFunc(ctx, func() { end.Close() })
			text := strings.Repeat("x", 3*maxForwarded) + "\ndamaged\n" + `{"__CURSOR": "2", "MESSAGE": "a\nb", ` +
				`"SYSLOG_FACILITY": "4", "PRIORITY": "3", "_COMM": "s d", "_PID": "7", "__REALTIME_TIMESTAMP": "5"}` +
				"\n"
			return io.NopCloser(io.MultiReader(strings.NewReader(text), idle)), nil
		},
	}
	for range 2 {
		var group sync.WaitGroup
		group.Go(func() { f.fail(c.Syslog, f.forward(t.Context(), c)) })
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		frames := bufio.NewReader(conn)
		for _, text := range []string{
			"<30>1 - h roostd - - - a journal entry is too large to send",
			"<35>1 1970-01-01T00:00:00.000005Z h s_d 7 - - a\nb",
		} {
			want := fmt.Sprint(len(text), " ", text)
			got := make([]byte, len(want))
			if _, err := io.ReadFull(frames, got); string(got) != want {
				t.Errorf("got %q, want %q: %v", got, want, err)
			}
		}
		conn.Close()
		group.Wait()
		if !strings.Contains(f.Err().Error(), "it closed the connection") {
			t.Error(f.Err())
		}
	}
}

func FuzzSyslogFrame(f *testing.F) {
	f.Add([]byte(`{"MESSAGE": [255, 10], "SYSLOG_FACILITY": ["99"], "SYSLOG_IDENTIFIER": "a b\n"}`))
	f.Add([]byte(`{"MESSAGE": "` + strings.Repeat("€", maxSyslogSize) + `"}`))
	f.Fuzz(func(t *testing.T, entry []byte) {
		frame, _, err := syslogFrame(entry, "h")
		if err != nil {
			return
		}
		size, text, _ := strings.Cut(string(frame), " ")
		fields := strings.SplitN(text, " ", 8)
		if size != strconv.Itoa(len(text)) || len(text) > maxSyslogSize || fields[2]+fields[5]+fields[6] != "h--" {
			t.Errorf("frame %q", frame)
		}
	})
}

func TestForwarderIsGuarded(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	c := &spec.Config{}
	c.Syslog = &spec.Syslog{Server: listener.Addr().String()}
	if err := new(Forwarder).forward(t.Context(), c); !errors.Is(err, egress.ErrForbidden) {
		t.Errorf("got %v", err)
	}
}
