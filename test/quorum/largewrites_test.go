package quorum

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/appliance/control"
	"roost/appliance/store"
	"roost/test/scenario"
)

var largeWrites = flag.Int("writes", 5000, "number of writes of 1 MB in TestLargeWrites")

// TestLargeWrites rewrites objects of 1 MB through the gateways of three controllers, as a looping program in
// Kubernetes does, and then kills all controllers. No write is refused for space, and the site returns. No process
// uses more than half of its unit's memory limit, although its mapped database counts here.
func TestLargeWrites(t *testing.T) {
	scenario.Require(t, "nemesis")
	s := newSite(t.Context(), t, false, func(h *host) {
		// etcd's client expects the name of the socket in the certificate.
		h.Gateway = filepath.Join(h.disk, store.PeerName)
		h.room = 2 << 30
	})
	eventually(t, s.healthy)

	began := time.Now()
	value := make([]byte, 1e6)
	rand.Read(value)
	var written, repeated atomic.Int64
	group, ctx := errgroup.WithContext(t.Context())
	for i := range 2 * voters {
		guest := s.hosts[i%voters].guest(t)
		group.Go(func() error {
			for written.Add(1) <= int64(*largeWrites) {
				if err := rewrite(ctx, guest, fmt.Sprint("/kubernetes/", i), string(value), &repeated); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatalf("after %d writes: %v", written.Load(), err)
	}
	scenario.Figure(t, "writes of 1 MB", fmt.Sprintf("%d in %s; %d were repeated after a timeout or an election",
		*largeWrites, time.Since(began).Round(time.Second), repeated.Load()))
	s.checkMemory(t, "during the writes", 1)

	began = time.Now()
	for _, h := range s.hosts {
		h.signal(unix.SIGKILL)
	}
	eventually(t, s.healthy)
	scenario.Figure(t, "healthy after all controllers were killed", time.Since(began).Round(time.Second).String())
	for _, h := range s.hosts {
		got, err := h.guest(t).Get(t.Context(), "/kubernetes/0")
		if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != string(value) {
			t.Errorf("%s has lost an object: %v", h.Name, err)
		}
	}
	s.checkMemory(t, "after the restart", 2)
}

// rewrite writes a key. It repeats a write whose outcome is unknown, as a client of Kubernetes does, and counts that.
func rewrite(ctx context.Context, guest *clientv3.Client, key, value string, repeated *atomic.Int64) (err error) {
	for range 10 {
		attempt, cancel := context.WithTimeout(ctx, 30*time.Second)
		_, err = guest.Txn(attempt).Then(clientv3.OpPut(key, value)).Commit()
		cancel()
		if err == nil || errors.Is(err, rpctypes.ErrNoSpace) || ctx.Err() != nil {
			break
		}
		repeated.Add(1)
		rest(ctx, time.Second)
	}
	return err
}

// checkMemory checks the peak resident memory of each member, which must have started that many times.
func (s *site) checkMemory(t *testing.T, phase string, starts int) {
	t.Helper()
	var peaks []string
	for _, h := range s.hosts {
		h.mu.Lock()
		process := h.process
		started := h.starts
		h.mu.Unlock()
		if process == nil || started != starts {
			t.Fatalf("%s, %s has ended by itself; see %s", phase, h.Name, h.log)
		}
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", process.Pid))
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		var kibibytes int64
		if _, bad := fmt.Sscan(peak, &kibibytes); err != nil || bad != nil || kibibytes<<10 > control.MemoryMax/2 {
			t.Errorf("%s, %s has used %d MiB: %v", phase, h.Name, kibibytes>>10, errors.Join(err, bad))
		}
		peaks = append(peaks, fmt.Sprintf("%d MiB", kibibytes>>10))
	}
	scenario.Figure(t, "peak memory "+phase, strings.Join(peaks, ", "))
}

// serveGateway serves the member's gateway on a socket.
func (m *member) serveGateway() error {
	config, err := m.gatewayTLS()
	if err != nil {
		return err
	}
	if err := os.Remove(m.Gateway); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", m.Gateway)
	if err == nil {
		gateway := store.Gateway{Prefix: "/kubernetes/", CompactionKey: "compact_rev_key", TLS: config}
		go m.store.Serve(context.Background(), listener, gateway)
	}
	return err
}

// guest returns a client of the host's gateway.
func (h *host) guest(t *testing.T) *clientv3.Client {
	t.Helper()
	config, err := h.gatewayTLS()
	if err != nil {
		t.Fatal(err)
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"unixs://" + h.Gateway}, TLS: config,
		Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// gatewayTLS returns a configuration for both ends of a gateway, with the certificate of the members.
func (e *errand) gatewayTLS() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(
		filepath.Join(e.Votes, store.PeerCertificate), filepath.Join(e.Votes, store.PeerKey))
	authority, readErr := os.ReadFile(filepath.Join(e.Votes, store.PeerAuthority))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}, errors.Join(err, readErr)
}
