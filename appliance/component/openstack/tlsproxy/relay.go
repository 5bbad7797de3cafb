package tlsproxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
)

// Relay carries the connections of hypervisors to the message queue and to OVN's southbound database, over mutual TLS.
// One runs on each side, so the services at both ends use local addresses that never change. That of a hypervisor is
// restarted when the control plane moves, which ends the connections to the former host.
type Relay struct {
	Server bool              `json:"server,omitempty"` // the relay listens with TLS; otherwise it connects with TLS
	Routes map[string]string `json:"routes"`           // targets by listening address: HOST:PORT, or a socket's path
	Peers  string            `json:"peers,omitempty"`  // path of the server's [PeersFile]

	TLS *tls.Config  `json:"-"`
	Log *slog.Logger `json:"-"`
}

const (
	UnitRelayServer = "openstack-relay-server.service"
	UnitRelayClient = "openstack-relay-client.service"

	RelayedSocket = "run/openstack-relay-client/sb.sock"
	PortQueue     = "5671"
	PortSouth     = "6642"

	relayTimeout = 10 * time.Second // timeout of a connection's start
)

func relayConf(unit string) string { return deployment.RunDir + "/" + unit + ".json" }

func RelayFile(unit string, r Relay) component.File {
	b, _ := json.MarshalIndent(r, "", "  ") // only strings
	return component.File{Path: relayConf(unit), Mode: 0o644, Text: string(b) + "\n"}
}

func RelayUnit(unit, keys string) deployment.Service {
	return deployment.Service{
		Name: unit, Description: "TLS between OpenStack's hosts", User: "neutron", // whose group has the database
		Exec: []string{"/usr/bin/roostd", "relay", "/" + relayConf(unit)},
		Keys: openstack.PeerPaths(keys, openstack.CertRelay), Uses: []string{relayConf(unit)},
		Lines: []string{"Type=exec", "UMask=0007", "RuntimeDirectory=" + strings.TrimSuffix(unit, ".service"),
			"MemoryDenyWriteExecute=yes", "Environment=GOGC=50"},
	}
}

// OpenRelay reads the routes from a file, and the certificates from the systemd credentials directory.
func OpenRelay(file string, log *slog.Logger) (*Relay, error) {
	b, err := os.ReadFile(file)
	r := &Relay{Log: log}
	if err == nil {
		err = json.Unmarshal(b, r)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read routes: %w", err)
	}
	paths := openstack.PeerPaths(os.Getenv("CREDENTIALS_DIRECTORY"), openstack.CertRelay)
	pair, pairErr := tls.LoadX509KeyPair(paths[0], paths[1])
	ca, err := os.ReadFile(filepath.Clean(paths[2]))
	if err := errors.Join(pairErr, err); err != nil {
		return nil, fmt.Errorf("cannot read certificate: %w", err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca) // an empty pool accepts no peer
	r.TLS = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: pool,
		ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
	return r, nil
}

func networkOf(address string) string {
	if path.IsAbs(address) {
		return "unix"
	}
	return "tcp"
}

// Run serves until ctx is canceled, and then closes all connections.
func (r *Relay) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for from, to := range r.Routes {
		group.Go(func() error { return r.serve(ctx, from, to) })
	}
	return group.Wait()
}

func (r *Relay) serve(ctx context.Context, from, to string) error {
	listener, err := net.Listen(networkOf(from), from)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	var connections sync.WaitGroup
	defer connections.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		client, err := listener.Accept()
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		connections.Go(func() {
			if err := r.forward(ctx, client, to); err != nil {
				r.Log.Debug("cannot relay a connection", "to", to, "error", err)
			}
		})
	}
}

// forward copies in both directions until either side closes. The server connects only for an authenticated client,
// and disconnects one that is forgotten.
func (r *Relay) forward(ctx context.Context, client net.Conn, to string) error {
	defer client.Close()
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	start, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	dial := (&tls.Dialer{Config: r.TLS}).DialContext
	if r.Server {
		secured := tls.Server(client, r.TLS)
		if err := secured.HandshakeContext(start); err != nil {
			return err
		}
		if err := verifyPeer(r.Peers, secured.ConnectionState()); err != nil {
			return err
		}
		watcher.Go(func() {
			awaitRemoval(ctx, r.Peers, secured.ConnectionState())
			disconnect()
		})
		client = secured
		dial = new(net.Dialer).DialContext
	}
	target, err := dial(start, networkOf(to), to)
	if err != nil {
		return err
	}
	end := sync.OnceFunc(func() { client.Close(); target.Close() })
	defer context.AfterFunc(ctx, end)()
	var reverse sync.WaitGroup
	defer reverse.Wait()
	defer end()
	reverse.Go(func() { _, _ = io.Copy(client, target); end() })
	_, err = io.Copy(target, client)
	return err
}
