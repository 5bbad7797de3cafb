package software

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
	"roost/images/release/releasetest"
	"roost/test/scenario"
	"roost/updater"
	"roost/updater/secureboot"
)

func TestReleaseKeys(t *testing.T) {
	expect := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got %v, want %s", err, want)
		}
	}
	ctx := t.Context()
	now := time.Now()
	by := store.Actor{Name: "anna"}
	s, err := store.Open(ctx, store.Config{Dir: t.TempDir(), Name: "c"})
	expect(err, "<nil>")
	defer s.Close()
	old := &releasetest.Key(t).PublicKey
	next := &releasetest.Key(t).PublicKey
	root, _ := trust.NewRoot("site", releasetest.Key(t), now)
	other, _ := trust.NewRoot("site", releasetest.Key(t), now)
	_, err = s.Update(ctx, func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Root: root.RootPEM()})
		store.Hosts().Put(tx, &api.Host{ID: "h", Name: "h", Software: api.Software{
			Fallback: &api.Release{Digest: "1", Signers: &api.ReleaseSigners{Release: keyIDs(old)[0]}},
		}})
		return nil
	})
	files, failed := durable.Open(t.TempDir(), 0o600)
	expect(errors.Join(err, failed), "<nil>")
	m := New(Config{Store: s, Depot: &memoryDepot{}, Keys: []*ecdsa.PublicKey{old}})
	hostTrusts := func(orders []*api.ReleaseKey, want ...*ecdsa.PublicKey) {
		t.Helper()
		(&KeyAgent{Files: files}).Set(orders)
		restarted := &KeyAgent{Image: m.config.Keys, Root: root.RootPEM(), Files: files}
		restarted.Load()
		if !slices.Equal(keyIDs(restarted.Trusted()...), keyIDs(want...)) {
			t.Errorf("the host trusts %v, want %v", keyIDs(restarted.Trusted()...), keyIDs(want...))
		}
	}

	id := keyIDs(old)[0].Hex()[:12]
	public := releasetest.PEM(t, next)
	_, err = m.RevokeKey(ctx, by, id, &api.KeyRevocation{Force: true})
	expect(err, "only release key")
	foreign, _ := other.EndorseReleaseKey(public, now.Add(time.Hour))
	expired, _ := root.EndorseReleaseKey(public, now.Add(-time.Hour))
	extended := *expired
	extended.Expires = now.Add(time.Hour)
	for k, want := range map[*api.ReleaseKey]string{
		foreign: "not endorsed", expired: "expired", &extended: "not endorsed", {PublicKey: "x"}: "want one public",
	} {
		_, err = m.TrustKey(ctx, by, k)
		expect(err, want)
		hostTrusts([]*api.ReleaseKey{k}, old)
	}
	added, _ := root.EndorseReleaseKey(public, now.Add(time.Hour))
	added, err = m.TrustKey(ctx, by, added)
	expect(err, "<nil>")
	hostTrusts([]*api.ReleaseKey{added}, old, next)

	_, err = m.RevokeKey(ctx, by, id[:2], &api.KeyRevocation{})
	expect(err, "cannot find")
	_, err = m.RevokeKey(ctx, by, id, &api.KeyRevocation{})
	expect(err, "can fall back to it")
	revoked, err := m.RevokeKey(ctx, by, id, &api.KeyRevocation{Force: true})
	expect(err, "<nil>")
	hostTrusts([]*api.ReleaseKey{added, revoked}, next)
}

type fixedKeys struct{ keys secureboot.Keys }

func (f *fixedKeys) Keys() (secureboot.Keys, error)                  { return f.keys, nil }
func (f *fixedKeys) Files(context.Context) (secureboot.Files, error) { return secureboot.Files{}, nil }
func (f *fixedKeys) Append(images.KeyUpdate) error                   { return nil }

func TestSkippedKeyUpdateAlarm(t *testing.T) {
	files, err := durable.Open(t.TempDir(), 0o600)
	if err == nil {
		err = files.Write("key-updates.json",
			[]byte(`[{"variable":"dbx","certificate":"c","kek":"k","reason":"full"}]`))
	}
	if err != nil {
		t.Fatal(err)
	}
	firmware := &fixedKeys{secureboot.Keys{KEK: []images.Digest{"k"}}}
	raised := make(chan []api.Condition, 1)
	a := &KeyAgent{
		Files: files, Engine: &updater.Updater{Journal: files, SecureBoot: firmware}, Log: slog.Default(),
		Reconcile: func(_ string, list []api.Condition) { raised <- list },
	}
	a.Load()
	go a.Run(t.Context())
	r := &api.Report{}
	_ = a.Report(t.Context(), r)
	list := <-raised
	if len(list) != 1 || !strings.Contains(list[0].Text, "full") {
		t.Fatalf("got %v", list)
	}
	scenario.SawAlarm(t, list[0].Kind)
	firmware.keys.DBX = []images.Digest{"c"}
	r.Software.Phase = api.UpdateCommitted
	_ = a.Report(t.Context(), r)
	if list := <-raised; list != nil || len(r.Software.Keys.KEK) != 1 {
		t.Errorf("after the write: %v, %+v", list, r.Software.Keys)
	}
}
