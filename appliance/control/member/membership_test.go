package member_test

import (
	"context"
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// TestOnlyVoterKeepsPeerURL has a controller lose its address. If it alone votes, no other one could give it a new
// place, and the site needs it.
func TestOnlyVoterKeepsPeerURL(t *testing.T) {
	n := member.NewNode(t.TempDir(), nil, slog.New(slog.DiscardHandler))
	n.Identity = &trust.Identity{Assignment: &api.Assignment{Site: "lab"}}
	dir := n.Dir
	config := membertest.Members(t, dir)[0]
	had, err := member.Load(dir)
	if err != nil || !n.AddressLost(had) {
		t.Fatalf("the address of %+v is none of a machine's, %v", had, err)
	}
	if !n.AddressChanged(had) {
		t.Error("without data it joins others, and needs a place where they reach it")
	}
	s, err := store.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if p, err := n.Join(t.Context()); err != nil || p == nil || p.URL != had.URL {
		t.Errorf("its place is %+v, %v", p, err)
	}
}

// TestSaveIsAtomic ends a controller after each file of its next place. What it finds is the place before or the next
// one, and the certificate of either is that of its key.
func TestSaveIsAtomic(t *testing.T) {
	before := t.TempDir()
	next := t.TempDir()
	membertest.Members(t, before)
	had, err := member.Load(before)
	if err != nil {
		t.Fatal(err)
	}
	membertest.Members(t, next)
	want, err := member.Load(next)
	if err != nil {
		t.Fatal(err)
	}
	written := []string{store.PeerAuthority, store.PeerKey, store.PeerCertificate, "member.json"}
	for n, name := range written {
		dir := filepath.Join(before, "peer.next")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(filepath.Join(next, "peer", name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		expect := had
		if n == len(written)-1 {
			expect = want
		}
		p, err := member.Load(before)
		if err != nil || p == nil || p.URL != expect.URL {
			t.Errorf("after %s its place is %+v, %v", name, p, err)
		}
		files := filepath.Join(before, "peer")
		if _, err := tls.LoadX509KeyPair(
			filepath.Join(files, store.PeerCertificate), filepath.Join(files, store.PeerKey),
		); err != nil {
			t.Errorf("after %s: %v", name, err)
		}
	}
}

// TestMovedControllerIsNeeded starts a controller at another address while no other one is active. Without it there may
// be no majority that could give it a place.
func TestMovedControllerIsNeeded(t *testing.T) {
	t.Parallel()
	places := membertest.Members(t, t.TempDir(), t.TempDir())
	membertest.FormCluster(t, places)
	n := member.NewNode(t.TempDir(), nil, slog.New(slog.DiscardHandler))
	n.AddressTimeout = 10 * time.Millisecond
	n.Identity = membertest.Site(t, api.Busy.Errorf("no controller is active"))
	dir := places[1].Dir
	n.Dir = dir
	had, err := member.Load(dir)
	if err != nil || !n.AddressChanged(had) {
		t.Fatalf("its place is %+v, %v", had, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if p, err := n.Join(ctx); err != nil || p == nil || p.URL != had.URL {
		t.Errorf("its place is %+v, %v", p, err)
	}
}

// TestURLAmongOthers has a controller know itself in the site's record. Else it takes its own depot for that of another
// one, and a release that it alone has for one that two have.
func TestURLAmongOthers(t *testing.T) {
	p := &member.Membership{URL: "https://10.0.0.2:7444"}
	for _, test := range []struct {
		first   string
		isFirst bool
		want    string
	}{
		{"https://site.example:7443", true, "https://site.example:7443"},
		{"https://site.example:7443", false, "https://10.0.0.2:7443"},
		{"https://10.0.0.1:7443", true, "https://10.0.0.2:7443"}, // it has moved
	} {
		if got := p.AdvertisedURL(test.first, test.isFirst); got != test.want {
			t.Errorf("where hosts look at %s: %s", test.first, got)
		}
	}
}
