package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// turned is how the holders of these tests encrypt the site key, and decrypt it.
func turned(key []byte) ([]byte, error) {
	out := slices.Clone(key)
	for i := range out {
		out[i] ^= 0xff
	}
	return out, nil
}

func unlocks(holder string) func(map[string][]byte) ([]byte, error) {
	return func(keys map[string][]byte) ([]byte, error) {
		if keys[holder] == nil {
			return nil, errors.New("it is not for " + holder)
		}
		return turned(keys[holder])
	}
}

func secretsOf() Table[string] { return TableOf[string]("secret") }

func keep(t *testing.T, s *Store, id, text string) {
	t.Helper()
	until(t, func() error {
		_, err := s.Update(t.Context(), func(tx *Tx) error { secretsOf().PutAs(tx, id, &text); return nil })
		if api.Misdirected.In(err) { // a new leader is on its way
			return api.Busy.Errorf("%v", err)
		}
		return err
	})
}

func kept(t *testing.T, s *Store, id string) (out string) {
	t.Helper()
	err := s.View(t.Context(), func(tx *Tx) error {
		if text := secretsOf().Get(tx, id); text != nil {
			out = *text
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// contains returns the files below a directory that hold a text.
func contains(t *testing.T, dir, text string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if bytes.Contains(b, []byte(text)) {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// TestWitness has a site of two controllers get a witness. Its disk holds the records and no secret in them, of
// none that was ever written; and the site goes on without the controller that was active.
func TestWitness(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	configs := []Config{v.config(t, "a"), v.config(t, "b"), v.config(t, "w")}
	configs[0].Unlock = unlocks("a")
	configs[1].Unlock = unlocks("b")
	configs[2].Host = ""
	configs[2].URL = ""
	configs[2].Witness = true
	a := mustOpen(t, configs[0])
	keep(t, a, "kept", "hunter-1")
	keep(t, a, "changed", "hunter-2")
	keep(t, a, "changed", "hunter-3")
	keep(t, a, "gone", "hunter-4")
	_, err := a.Update(t.Context(), func(tx *Tx) error {
		secretsOf().Delete(tx, "gone")
		tx.Audit(Actor{Name: "operator/ann"}, "set password", "site", "to hunter-5")
		Votes().PutAs(tx, "w", &api.Member{Host: "w", Witness: true})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(contains(t, configs[0].Dir, "hunter-")) == 0 {
		t.Fatal("the search does not find what is open")
	}
	b := join(t, a, configs[1])
	until(t, func() error { return a.EnableEncryption(t.Context(), recipients{"a": turned, "b": turned}) })
	w := join(t, a, configs[2])
	for _, name := range []string{"b", "w"} {
		until(t, func() error { return a.Promote(t.Context(), name) })
	}
	keep(t, a, "late", "hunter-6")
	until(t, func() error {
		err := a.Handover(t.Context(), "")
		if err == nil || b.IsLeader() { // also after an attempt that a gave up on
			return nil
		}
		return api.Busy.Errorf("%v", err) // b may have answered late
	})
	if !b.IsLeader() {
		t.Error("not the other controller leads after a handover")
	}
	if err := b.Handover(t.Context(), "w"); !api.Conflict.In(err) {
		t.Errorf("a handover to the witness: %v", err)
	}
	testWitnessYields(t, b, w)
	b.Close()
	keep(t, a, "later", "hunter-7")
	for id, want := range map[string]string{
		"kept": "hunter-1", "changed": "hunter-3", "late": "hunter-6", "later": "hunter-7", "gone": "",
	} {
		if got := kept(t, a, id); got != want {
			t.Errorf("%s is %q, want %q", id, got, want)
		}
	}
	err = w.View(t.Context(), func(tx *Tx) error { secretsOf().Get(tx, "kept"); return nil })
	if !errors.Is(err, errNoKey) {
		t.Errorf("the witness reads a secret: %v", err)
	}
	a.Close()
	w.Close()
	if found := contains(t, configs[2].Dir, "hunter-"); found != nil {
		t.Errorf("secrets are in %s", strings.Join(found, ", "))
	}
	if contains(t, configs[2].Dir, prefix+"secret/changed") == nil {
		t.Error("the witness has no copy")
	}
}

// testWitnessYields has the engine make the witness its leader.
func testWitnessYields(t *testing.T, active, w *Store) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	yielded := make(chan struct{})
	from := active.etcd.Server
	to := w.etcd.Server.MemberID()
	until(t, func() error { // raft gives a transfer up after an election's time, and MoveLeader would wait for ever
		limited, stop := context.WithTimeout(ctx, 2*time.Second)
		defer stop()
		return api.Busy.Wrap(from.MoveLeader(limited, uint64(from.Leader()), uint64(to)))
	})
	go func() { defer close(yielded); w.YieldLeadership(ctx) }()
	until(t, func() error {
		if leader := w.etcd.Server.Leader(); leader == 0 || leader == w.etcd.Server.MemberID() {
			return api.Busy.Errorf("the witness leads")
		}
		return nil
	})
	t.Cleanup(func() { cancel(); <-yielded })
}

// TestSealGoesOn closes a store after every step of its encryption. Nothing is lost, not even which part of a host
// is newer.
func TestSealGoesOn(t *testing.T) {
	t.Parallel()
	config := Config{Dir: t.TempDir(), Name: "controller", Unlock: unlocks("a")}
	s := mustOpen(t, config)
	early := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 20 {
		id := fmt.Sprintf("h%02d", i)
		write := func(f func(tx *Tx)) {
			if _, err := s.Update(t.Context(), func(tx *Tx) error { f(tx); return nil }); err != nil {
				t.Fatal(err)
			}
		}
		host := func(tx *Tx) {
			Hosts().Put(tx, &api.Host{
				ID: id, Name: id,
				HostStatus: api.HostStatus{LastSeen: early},
			})
		}
		write(host)
		write(func(tx *Tx) { SetLastSeen(tx, id, early.Add(time.Hour), nil) })
		if i%2 == 1 {
			write(host) // it counts again
		}
	}
	if raw := rawOf(t, s, "host/h00"); raw[0] != '{' {
		t.Errorf("a store without a witness holds %q", raw)
	}
	again := func() {
		s.Close()
		s = mustOpen(t, config)
	}
	if err := s.share(t.Context(), recipients{"a": turned}, true); err != nil {
		t.Fatal(err)
	}
	again()
	keep(t, s, "new", "hunter-1")
	if _, err := s.Update(t.Context(), func(tx *Tx) error { return s.rewrite(tx, prefix+"host/h00") }); err != nil {
		t.Fatal(err)
	}
	again()
	if _, err := s.encryptAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	again()
	if err := s.EnableEncryption(t.Context(), recipients{"a": turned, "b": turned}); err != nil {
		t.Fatal(err)
	}
	again()
	for i, h := range listHosts(t, s) {
		want := early.Add(time.Hour)
		if i%2 == 1 {
			want = early
		}
		if h.Name != fmt.Sprintf("h%02d", i) || !h.LastSeen.Equal(want) {
			t.Errorf("host %d: %s was seen at %s, want %s", i, h.Name, h.LastSeen, want)
		}
	}
	if raw := rawOf(t, s, "host/h01"); !strings.HasPrefix(raw, encrypted) || kept(t, s, "new") != "hunter-1" {
		t.Errorf("it holds %q", raw)
	}
	s.Close()
	if found := contains(t, filepath.Join(config.Dir, "etcd/member/snap/db"), "hunter-"); found != nil {
		t.Error("the database holds a secret")
	}
	config.Unlock = unlocks("c")
	if _, err := Open(t.Context(), config); !errors.Is(err, errNoKey) {
		t.Errorf("who does not have the key: %v", err)
	}
}

// TestSealAfterUnknownEnd encrypts a store whose key was committed while nobody could tell so.
func TestSealAfterUnknownEnd(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, Config{Dir: t.TempDir(), Name: "controller", Unlock: unlocks("a")})
	defer s.Close()
	keep(t, s, "kept", "hunter-1")
	if err := s.share(t.Context(), recipients{"a": turned}, true); err != nil {
		t.Fatal(err)
	}
	s.vault.key.Store(nil)
	if err := s.EnableEncryption(t.Context(), recipients{"a": turned}); err != nil {
		t.Fatal(err)
	}
	if raw := rawOf(t, s, "secret/kept"); !strings.HasPrefix(raw, encrypted) || kept(t, s, "kept") != "hunter-1" {
		t.Errorf("it holds %q", raw)
	}
}

func rawOf(t *testing.T, s *Store, record string) string {
	t.Helper()
	answer, err := s.vault.kv.Get(t.Context(), prefix+record)
	if err != nil || len(answer.Kvs) != 1 {
		t.Fatal(answer, err)
	}
	return string(answer.Kvs[0].Value)
}

func listHosts(t *testing.T, s *Store) (out []*api.Host) {
	t.Helper()
	if err := s.View(t.Context(), func(tx *Tx) error { out = Hosts().List(tx); return nil }); err != nil {
		t.Fatal(err)
	}
	return out
}

// FuzzDecrypt shows any bytes as a record to a member that has the key.
func FuzzDecrypt(f *testing.F) {
	key, err := newSiteKey(make([]byte, 32))
	if err != nil {
		f.Fatal(err)
	}
	v := &vault{}
	v.key.Store(key)
	f.Add([]byte(`{"schema":1}`))
	f.Add([]byte(encrypted))
	f.Fuzz(func(t *testing.T, value []byte) {
		out, err := v.decrypt(t.Context(), []byte("record"), value)
		if is := bytes.HasPrefix(value, []byte(encrypted)); is != (err != nil) || !is && !bytes.Equal(out, value) {
			t.Errorf("%q is %q, %v", value, out, err)
		}
	})
}
