package store

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/version"
	serverversion "go.etcd.io/etcd/server/v3/etcdserver/version"
	"go.uber.org/zap"

	"roost/appliance/api"
)

func put(t *testing.T, s *Store, id string) {
	t.Helper()
	if _, err := s.Update(t.Context(), func(tx *Tx) error {
		Hosts().Put(tx, &api.Host{ID: id})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

func hosts(t *testing.T, s *Store) (n int) {
	t.Helper()
	if err := s.View(t.Context(), func(tx *Tx) error { n = len(Hosts().List(tx)); return nil }); err != nil {
		t.Fatal(err)
	}
	return n
}

// TestLostStoreIsNotFounded removes what a store is made of, alone and together: what was there once is opened whole
// or not at all.
func TestLostStoreIsNotFounded(t *testing.T) {
	for _, test := range []struct {
		name     string
		existing bool   // as on a controller that an installer did not just make
		damage   string // what is removed after the first run; empty: nothing was ever there
		want     string // of the error; empty: it opens with what it had
	}{
		{"nothing yet, new", false, "", ""},
		{"nothing yet, not new", true, "", "no new store was requested"},
		{"all is there", true, "none", ""},
		{"of a release without a record", true, metadataFile, ""},
		{"data gone", false, "etcd", "its data is gone"},
		{"log gone", false, "etcd/member/wal", "its data is gone"},
		{"all gone", true, ".", "no new store was requested"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "control")
			want := 0
			if test.damage != "" {
				s, err := Open(t.Context(), Config{Dir: dir, Name: "c"})
				if err != nil {
					t.Fatal(err)
				}
				put(t, s, "a")
				s.Close()
				want = 1
				if err := os.RemoveAll(filepath.Join(dir, test.damage)); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 { // a second start finds the same
				s, err := Open(t.Context(), Config{Dir: dir, Name: "c", Existing: test.existing})
				if test.want != "" {
					if !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), test.want) {
						t.Fatalf("got %v, want %q", err, test.want)
					}
					continue
				}
				if err != nil {
					t.Fatal(err)
				}
				if n := hosts(t, s); n != want {
					t.Errorf("%d hosts, want %d", n, want)
				}
				s.Close()
			}
		})
	}
}

// TestStoreOfAnotherIsLost has a release that keeps no record make a new store where one was lost.
func TestStoreOfAnotherIsLost(t *testing.T) {
	dir := t.TempDir()
	for _, begin := range []func(){func() {}, func() {
		os.RemoveAll(filepath.Join(dir, "etcd"))
		config := etcdConfig(Config{Dir: dir, Name: "controller", Quota: quota, Log: slog.New(slog.DiscardHandler)})
		config.InitialClusterToken = "etcd-cluster" // as the engine has it by itself
		engine, err := startEtcd(config)
		if err != nil {
			t.Fatal(err)
		}
		<-engine.Server.ReadyNotify()
		engine.Close()
	}} {
		begin()
		s, err := Open(t.Context(), Config{Dir: dir, Name: "controller"})
		if err == nil {
			put(t, s, "a")
			s.Close()
			continue
		}
		if !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), "another store") {
			t.Error(err)
		}
		return
	}
	t.Error("another store was taken for the site's")
}

// TestDamagedStore damages the data as a bad disk would. The engine ends the process, which is a child here; why is
// told before, and nothing is made anew.
func TestDamagedStore(t *testing.T) {
	dir := os.Getenv("ROOST_CHILD_DAMAGED")
	if dir != "" {
		_, err := Open(t.Context(), Config{Dir: dir, Name: "c", OnFatal: func(err error) { fmt.Println("told:", err) }})
		fmt.Println("opened:", err)
		return
	}
	dir = t.TempDir()
	s, err := Open(t.Context(), Config{Dir: dir, Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	put(t, s, "a")
	s.Close()
	f, err := os.OpenFile(filepath.Join(dir, "etcd/member/snap/db"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 8192), 0); err != nil {
		t.Fatal(err)
	}
	f.Close()
	run := func() {
		t.Helper()
		child := exec.Command(os.Args[0], "-test.run=^TestDamagedStore$")
		child.Env = append(os.Environ(), "ROOST_CHILD_DAMAGED="+dir)
		out, err := child.CombinedOutput()
		if err == nil ||
			!strings.Contains(
				string(out), "told: the store (etcd) exited: failed to open database: invalid database",
			) {
			t.Errorf("%v: %s", err, out)
		}
	}
	run()
	run() // a lone one is tried again: somebody may have repaired it

	found, err := readDiskState(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := found.recordPeers(map[string]string{"b": "https://127.0.0.1:7444"}, nil); err != nil {
		t.Fatal(err)
	}
	run()
	if _, err := Open(t.Context(), Config{Dir: dir, Name: "c"}); !errors.Is(err, ErrNotMember) ||
		!strings.Contains(err.Error(), "invalid database") {
		t.Errorf("a member of several with damaged data: %v", err)
	}
}

// round is one look of the engine's version monitor at a lone voter, which it takes every few seconds by itself.
type round struct {
	serverversion.Server
	store *Store
	rises string
}

func (r *round) GetClusterVersion() *semver.Version { return r.store.etcd.Server.ClusterVersion() }
func (r *round) GetDowngradeInfo() *serverversion.DowngradeInfo {
	return &serverversion.DowngradeInfo{}
}
func (r *round) UpdateClusterVersion(v string) { r.rises = v }
func (r *round) GetMembersVersions() map[string]*version.Versions {
	return map[string]*version.Versions{"one": {Server: version.Version, Cluster: r.GetClusterVersion().String()}}
}

// TestTrialKeepsTheFormerEngine runs two versions of the engine: on trial the later one leaves the data as they are,
// so that the former opens them again; after the commit it does not, and the former says so.
func TestTrialKeepsTheFormerEngine(t *testing.T) {
	later := builtinVersion
	dir := t.TempDir()
	const former = "3.6.7"
	t.Cleanup(func() { builtinVersion = later; setVersion(later) })
	writes := 0
	run := func(engine string, trial bool, form string) {
		t.Helper()
		builtinVersion = engine
		s, err := Open(t.Context(), Config{Dir: dir, Name: "c", Trial: trial})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for s.etcd.Server.ClusterVersion() == nil || s.etcd.Server.ClusterVersion().String() != form {
			select { // the engine sets it after its first commit
			case <-t.Context().Done():
				t.Fatal("no cluster version")
			case <-time.After(10 * time.Millisecond):
			}
		}
		r := &round{store: s}
		if err := serverversion.NewMonitor(zap.NewNop(), r).UpdateClusterVersionIfNeeded(); err != nil ||
			r.rises != "" {
			t.Errorf("engine %s, trial %v: raises the data to %s, %v", engine, trial, r.rises, err)
		}
		if s.Held() != (trial && engine != former) {
			t.Errorf("engine %s, trial %v: held %v", engine, trial, s.Held())
		}
		put(t, s, engine+form)
		if hosts(t, s) < writes {
			t.Error("records are missing")
		}
		writes = hosts(t, s)
	}
	run(former, false, "3.6.0")
	run(later, true, "3.6.0")
	run(former, false, "3.6.0") // rolled back
	run(later, true, "3.6.0")
	run(later, false, "3.7.0") // committed
	builtinVersion = former
	if _, err := Open(t.Context(), Config{Dir: dir, Name: "c"}); err == nil ||
		!strings.Contains(err.Error(), "go back to the later release") {
		t.Errorf("the former engine after the commit: %v", err)
	}
}
