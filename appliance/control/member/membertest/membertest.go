// Package membertest sets up cluster members and a fake site for tests.
package membertest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/control/member"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// Members saves a membership on a loopback address in each directory, and returns the store configurations.
func Members(t *testing.T, dirs ...string) (out []store.Config) {
	t.Helper()
	authority, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	ca, err := certificate.Issuer{Key: authority}.Sign(
		&x509.Certificate{BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign},
		authority.Public(), time.Now(), certificate.RootLifetime,
	)
	if err != nil {
		t.Fatal(err)
	}
	net := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)) // that no other process uses
	// All have the same key, so none needs an endorsement.
	key, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	for i, dir := range dirs {
		public, err := certificate.RequestedKey(request)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := certificate.Issuer{Certificate: ca, Key: authority}.Sign(
			&x509.Certificate{DNSNames: []string{store.PeerName}}, public, time.Now(), certificate.LeafLifetime,
		)
		if err != nil {
			t.Fatal(err)
		}
		p, err := member.Save(dir, key, &api.Membership{
			Name: string(rune('a' + i)), URL: fmt.Sprintf("https://%s%d:7444", net, i+1),
			Certificate: certificate.Encode(cert), Authority: certificate.Encode(ca),
		})
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, store.Config{Dir: dir, Name: p.Member, Host: p.Member, Peer: p.Peer(dir)})
	}
	return out
}

// FormCluster forms a cluster in which each member votes, and closes all.
func FormCluster(t *testing.T, configs []store.Config) {
	t.Helper()
	first, err := store.Open(t.Context(), configs[0])
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	again := func(f func() error) {
		t.Helper()
		err := f()
		for deadline := time.Now().Add(time.Minute); api.Busy.In(err) && time.Now().Before(deadline); err = f() {
			sleep.For(t.Context(), 50*time.Millisecond)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	joined := map[string]string{configs[0].Name: configs[0].Peer.URL}
	for _, config := range configs[1:] {
		again(func() error {
			_, err := first.AddLearner(t.Context(), config.Name, config.Peer.URL)
			return err
		})
		config.Peer.Join = maps.Clone(joined)
		next, err := store.Open(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		defer next.Close()
		again(func() error { return first.Promote(t.Context(), config.Name) })
		joined[config.Name] = config.Peer.URL
	}
}

// Site serves an API that answers every request with the given problem, or with "not ready" if that is nil. It
// returns the identity of the site's host b.
func Site(t *testing.T, answers *api.Problem) *trust.Identity {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own, err := root.Server([]net.IP{net.IPv4(127, 0, 0, 1)}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	chain, err := root.Node(key.Public(), "b", "controller", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	site := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if answers == nil { // not ready yet
			w.WriteHeader(http.StatusAccepted)
			return
		}
		w.WriteHeader(http.StatusConflict)
		if err := json.NewEncoder(w).Encode(answers); err != nil {
			t.Error(err)
		}
	}))
	site.TLS = &tls.Config{Certificates: []tls.Certificate{*own}}
	site.StartTLS()
	t.Cleanup(site.Close)
	return &trust.Identity{
		Assignment: &api.Assignment{Site: "lab", Host: "b", Root: root.RootPEM(), Controllers: []string{site.URL}},
		Node:       key, Chain: chain,
	}
}
