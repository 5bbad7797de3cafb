package control

import (
	"context"
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// TestOnlyVoterKeepsItsPlace has a controller lose its address. If it alone votes, no other one could give it a new
// place, and the site needs it.
func TestOnlyVoterKeepsItsPlace(t *testing.T) {
	u := NewUnit(t.TempDir(), slog.New(slog.DiscardHandler))
	u.Identity = &trust.Identity{Assignment: &api.Assignment{Site: "lab"}}
	dir := filepath.Join(u.root, linux.ControlDir)
	config := placesOf(t, dir)[0]
	had, err := readPlace(dir)
	if err != nil || !u.moved(had) {
		t.Fatalf("the address of %+v is none of a machine's, %v", had, err)
	}
	if !u.displaced(dir, had) {
		t.Error("without data it joins others, and needs a place where they reach it")
	}
	s, err := store.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if p, err := u.place(t.Context(), dir); err != nil || p == nil || p.URL != had.URL {
		t.Errorf("its place is %+v, %v", p, err)
	}
}

// TestPlaceIsWhole ends a controller after each file of its next place. What it finds is the place before or the next
// one, and the certificate of either is that of its key.
func TestPlaceIsWhole(t *testing.T) {
	before, next := t.TempDir(), t.TempDir()
	placesOf(t, before)
	had, err := readPlace(before)
	if err != nil {
		t.Fatal(err)
	}
	placesOf(t, next)
	want, err := readPlace(next)
	if err != nil {
		t.Fatal(err)
	}
	written := []string{store.PeerAuthority, store.PeerKey, store.PeerCertificate, placeFile}
	for n, name := range written {
		dir := filepath.Join(before, placeNext)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(filepath.Join(next, placeDir, name))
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
		p, err := readPlace(before)
		if err != nil || p == nil || p.URL != expect.URL {
			t.Errorf("after %s its place is %+v, %v", name, p, err)
		}
		files := filepath.Join(before, placeDir)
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
	places := placesOf(t, t.TempDir(), t.TempDir())
	loseSecond(t, places)
	u := NewUnit(t.TempDir(), slog.New(slog.DiscardHandler))
	u.settled = 10 * time.Millisecond
	u.Identity = siteThat(t, api.Busy.Errorf("no controller is active"))
	dir := places[1].Dir
	had, err := readPlace(dir)
	if err != nil || !u.displaced(dir, had) {
		t.Fatalf("its place is %+v, %v", had, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if p, err := u.place(ctx, dir); err != nil || p == nil || p.URL != had.URL {
		t.Errorf("its place is %+v, %v", p, err)
	}
}

// TestURLAmongOthers has a controller know itself in the site's record. Else it takes its own depot for that of another
// one, and a release that it alone has for one that two have.
func TestURLAmongOthers(t *testing.T) {
	p := &place{URL: "https://10.0.0.2:7444"}
	for _, test := range []struct {
		first   string
		isFirst bool
		want    string
	}{
		{"https://site.example:7443", true, "https://site.example:7443"},
		{"https://site.example:7443", false, "https://10.0.0.2:7443"},
		{"https://10.0.0.1:7443", true, "https://10.0.0.2:7443"}, // it has moved
	} {
		if got := p.api(test.first, test.isFirst); got != test.want {
			t.Errorf("where hosts look at %s: %s", test.first, got)
		}
	}
}
