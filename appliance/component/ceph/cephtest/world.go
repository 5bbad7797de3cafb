package cephtest

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/units"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
	"roost/images/durable"
)

// World is a machine with disks, systemd and Ceph, as far as a bring-up sees them.
type World struct {
	filesEpoch    int            // epoch of the file system map
	MonitorOps    string         // JSON of the operations in the monitor
	Total         int64          // memory; 8 GiB if zero
	Stalled       string         // path of a disk that does not respond
	Damaged       string         // UUID of an OSD that does not start
	Configured    string         // changes of options through admin sockets
	RestartCounts map[string]int // restarts of running units

	T      *testing.T
	Root   string
	signer *componenttest.Signer

	Mu             sync.Mutex // guards the fields below
	Disks          map[string][]byte
	Units          map[string]string // state of each unit
	started        map[string]time.Time
	OSDs           []client.OSD
	Downs          []client.DownStamp
	logins         map[string]string // keys of OSDs, by UUID
	Locks          map[string]string // keys of encrypted disks, likewise
	Pools          []client.Pool
	Groups         string // state of all placement groups; empty: all is well
	files          bool   // a file system exists
	Maps           clusterMaps
	shared         bool            // the file system has the subvolume group for pod volumes
	Users          string          // keyrings that were imported
	objects        map[string]bool // users of the gateway, by the names of their keys
	Shown          tls.Certificate // certificate that the gateway has presented since it started
	metricsAddress string          // address
	Options        map[string]map[string]string
	Peers          Peers
	Acts           []string
	Left           int // acts before the daemon dies; negative: it lives
}

// GatewayUnit is the service of the host's object gateway.
const GatewayUnit = "ceph-radosgw@one.service"

// ErrDied is the result of every action once the daemon has died.
var ErrDied = errors.New("the daemon died")

// NewWorld returns a host with the blank disks /dev/a to /dev/d, and no cluster.
func NewWorld(t *testing.T) *World {
	w := &World{T: t, Root: t.TempDir(), Disks: map[string][]byte{}, Units: map[string]string{},
		started: map[string]time.Time{}, objects: map[string]bool{}, Left: -1,
		logins: map[string]string{}, Locks: map[string]string{}, Options: map[string]map[string]string{}}
	w.signer = componenttest.NewSigner(t)
	for _, path := range []string{"/dev/a", "/dev/b", "/dev/c", "/dev/d"} {
		w.Disks[path] = make([]byte, 10<<20)
	}
	return w
}

// act counts what changes the world. The one before which the daemon dies does not happen, and none after it.
func (w *World) act(format string, args ...any) error {
	if w.Left == 0 {
		return ErrDied
	}
	w.Left--
	w.Acts = append(w.Acts, fmt.Sprintf(format, args...))
	return nil
}

// Did reports whether an action contains a text.
func (w *World) Did(act string) bool {
	return slices.ContainsFunc(w.Acts, func(have string) bool { return strings.Contains(have, act) })
}

// PowerCut is what a power cut leaves, whatever was under way.
func (w *World) PowerCut() {
	for _, dir := range []string{"run", "etc"} {
		if err := os.RemoveAll(filepath.Join(w.Root, dir)); err != nil {
			w.T.Fatal(err)
		}
	}
	w.Units = map[string]string{}
	w.Left = -1
}

// NewAgent is the daemon of the world, newly started.
func (w *World) NewAgent() *ceph.Agent {
	return ceph.New(ceph.Config{
		Root: w.Root, Machine: w, Keys: w.keyFiles(), OpenDisk: w.open, Node: "one", ID: "id-one",
		Placement: PlacedOn("id-one"), EpochOf: func(*api.Placement) int64 { return 1 }, Now: time.Now,
		Dial: w.dial, Controller: true, InImage: true, FreeSpace: func() (int, error) { return 50, nil },
		Signatures: w.signatures,
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			if err := w.act("join"); err != nil {
				return nil, err
			}
			m := &api.Credentials{Secrets: map[string][]byte{cephx.DiskKey: bytes.Repeat([]byte{7}, 32)},
				Authorities: map[string]string{"site": w.signer.RootPEM()}}
			m.Secrets[cephx.UserServices] = []byte(cephx.KeyOf([]byte("seed"), cephx.UserServices))
			if request := join.Requests["gateway"]; request != "" {
				chain, err := w.signer.Service(request, "one", []net.IP{net.IPv4(10, 77, 0, 2)}, time.Now())
				if err != nil {
					return nil, err
				}
				m.Certificates = map[string]string{"gateway": chain}
			}
			for name, key := range SomeKeys() {
				m.Secrets[name] = []byte(key)
			}
			return m, nil
		},
	})
}

// Ensure has the daemon look once.
func (w *World) Ensure(h *ceph.Agent, c *spec.Config) error {
	agent := &component.Agent{Components: []component.Component{h}, Image: []string{api.Ceph}, Now: time.Now,
		Log: slog.New(slog.DiscardHandler)}
	return agent.Ensure(w.T.Context(), h, c)
}

// RunCheck runs the health check of an agent that has a source.
func (w *World) RunCheck(h *ceph.Agent, source string, c *spec.Config, f *component.Faults) {
	checks := h.Checks()
	i := slices.IndexFunc(checks, func(check component.Check) bool { return check.Source == source })
	if err := checks[i].Find(w.T.Context(), c, f); err != nil {
		w.T.Fatal(err)
	}
}

// keyFiles returns the directory with the host's keys and records.
func (w *World) keyFiles() component.Files {
	dir, err := durable.Open(filepath.Join(w.Root, units.KeyDir), 0o600)
	if err != nil {
		w.T.Fatal(err)
	}
	return dir
}

// Records returns the store of the host's OSD records.
func (w *World) Records() *osd.Store { return &osd.Store{Files: w.keyFiles()} }

// CheckServices demands what all asks for.
func (w *World) CheckServices() error {
	if len(w.OSDs) != 3 || len(w.Pools) != 11 || !w.files || !w.shared || !w.objects["ACCESS"] {
		return fmt.Errorf("OSDs %v, pools %v, file system %v, volumes in it %v, users of the gateway %v", w.OSDs,
			w.Pools, w.files, w.shared, w.objects)
	}
	return nil
}

// Founded returns a world whose host has created a cluster.
func Founded(t *testing.T, c *spec.Config) *World {
	w := NewWorld(t)
	if err := w.Ensure(w.NewAgent(), c); err != nil {
		t.Fatal(err)
	}
	w.Acts = nil
	return w
}
