package leases

import (
	"crypto/x509"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/pxe/lease"
)

// members opens a store that three controllers keep.
func members(t *testing.T) (all []*store.Store) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := certificate.NewKey()
	must(err)
	template := &x509.Certificate{BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	authority, err := certificate.Issuer{Key: root}.Sign(template, root.Public(), time.Now(), certificate.RootLifetime)
	must(err)
	key, request, err := certificate.NewRequest()
	must(err)
	public, err := certificate.RequestedKey(request)
	must(err)
	leaf, err := certificate.Issuer{Certificate: authority, Key: root}.Sign(
		&x509.Certificate{DNSNames: []string{store.PeerName}}, public, time.Now(), certificate.LeafLifetime,
	)
	must(err)
	dir := t.TempDir()
	for name, text := range map[string]string{
		store.PeerAuthority: certificate.Encode(authority), store.PeerCertificate: certificate.Encode(leaf),
		store.PeerKey: string(key),
	} {
		must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	network := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	urls := map[string]string{}
	for n, name := range []string{"a", "b", "c"} {
		url := fmt.Sprintf("https://%s%d:7444", network, 1+n)
		eventually(t, func() error {
			if n > 0 {
				if _, err := all[0].AddLearner(t.Context(), name, url); err != nil {
					return err
				}
			}
			s, err := store.Open(t.Context(), store.Config{
				Dir: t.TempDir(), Name: name, Host: name, URL: "https://" + name,
				Peer: &store.Peer{URL: url, Dir: dir, Join: maps.Clone(urls)},
			})
			if err == nil {
				all = append(all, s)
				t.Cleanup(s.Close)
			}
			return err
		})
		urls[name] = url
	}
	for _, name := range []string{"b", "c"} {
		eventually(t, func() error { return all[0].Promote(t.Context(), name) })
	}
	return all
}

// eventually tries again: the engine changes its members only when they have been well for some seconds.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		<-time.After(50 * time.Millisecond)
	}
}

// TestThreeControllers hands the boot server's work from one controller to the next, while the one before still
// answers.
func TestThreeControllers(t *testing.T) {
	all := members(t)
	now := time.Now()
	holder := map[netip.Addr]lease.Key{}
	var before *server
	for turn := range 6 {
		active := all[turn%3]
		if !active.IsLeader() {
			eventually(t, func() error {
				return all[(turn+2)%3].Handover(t.Context(), []string{"a", "b", "c"}[turn%3])
			})
		}
		current := serve(t, active)
		defer current.stop()
		for a, k := range holder {
			if l, ok := current.Holder(now, a); !ok || l.Key != k {
				t.Fatalf("turn %d: %s was acknowledged to %s, found %v", turn, a, k, l)
			}
		}
		type answer struct {
			address netip.Addr
			told    <-chan error
		}
		answers := map[lease.Key]answer{}
		for n := range 50 {
			k := machine(turn*50 + n)
			a, told := current.ask(now, k, netip.Addr{})
			answers[k] = answer{a, told}
		}
		for k, got := range answers {
			if err := <-got.told; err != nil {
				t.Fatalf("turn %d: %s gets no address: %v", turn, k, err)
			}
			if other, taken := holder[got.address]; taken {
				t.Errorf("turn %d: %s acknowledged to %s and to %s", turn, got.address, other, k)
			}
			holder[got.address] = k
		}
		if before != nil { // also on a controller that is active again
			if _, told := before.ask(now, machine(1000+turn), netip.Addr{}); <-told == nil {
				t.Errorf("turn %d: the controller before still gives out addresses", turn)
			}
		}
		before = &current
	}
}
