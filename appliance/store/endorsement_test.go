package store

import (
	"bufio"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
)

// TestAllowlist judges keys under the members' authority for cluster 7, from which member 2 was removed.
func TestAllowlist(t *testing.T) {
	v := newVotes(t)
	plain := func() *Peer { return &Peer{Dir: v.files(t, v.issuer, nil)} }
	endorsed := func(by *Peer, cluster types.ID, member string) *Peer {
		return &Peer{Dir: v.files(t, v.issuer, func(key crypto.PublicKey) ([]*url.URL, error) {
			return by.endorse(cluster, member, key)
		})}
	}
	leaf := func(p *Peer) *x509.Certificate {
		pair, err := p.keyPair()
		if err != nil {
			t.Fatal(err)
		}
		return pair.Leaf
	}
	member := func(id types.ID, name, client string) *membership.Member {
		return &membership.Member{ID: id, Attributes: membership.Attributes{Name: name, ClientURLs: []string{client}}}
	}
	first := plain()
	removed := endorsed(first, 7, "2")
	invited := endorsed(first, 7, "3")
	copied := &Peer{Dir: v.files(t, v.issuer, func(crypto.PublicKey) ([]*url.URL, error) {
		return leaf(invited).URIs, nil
	})}
	list := allowlist{cluster: 7, self: 1, removed: func(id types.ID) bool { return id == 2 }}
	list.members = []*membership.Member{
		member(1, "a", "http://127.0.0.1:2379#"+fingerprint(leaf(first).RawSubjectPublicKeyInfo)), {ID: 3},
	}
	mixed := list
	mixed.members = append(slices.Clone(list.members), member(5, "without a key", "http://127.0.0.1:2379"))
	for name, test := range map[string]struct {
		key                   *Peer
		allowed, duringUpdate bool
	}{
		"published":                     {first, true, true},
		"invited":                       {invited, true, true},
		"endorsed by a newer member":    {endorsed(invited, 7, "4"), true, true},
		"removed":                       {removed, false, false},
		"endorsed by a removed member":  {endorsed(removed, 7, "3"), false, true},
		"endorsed for another cluster":  {endorsed(first, 8, "3"), false, true},
		"with another's endorsement":    {copied, false, true},
		"signed only by the authority":  {plain(), false, true},
		"endorsed by an unknown member": {endorsed(plain(), 7, "3"), false, true},
	} {
		cert := leaf(test.key)
		if list.allows(cert) != test.allowed || mixed.allows(cert) != test.duringUpdate {
			t.Errorf("%s: allowed %v, during an update %v", name, list.allows(cert), mixed.allows(cert))
		}
	}
}

// TestRemovedMemberIsDisconnected has a member join with a key of its own. After its removal its open connection is
// closed, and a new one is refused.
func TestRemovedMemberIsDisconnected(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	first := v.config(t, "a")
	second := v.config(t, "b")
	a := mustOpen(t, first)
	defer a.Close()
	var invited Member
	until(t, func() (err error) { invited, err = a.AddLearner(t.Context(), "b", second.Peer.URL); return err })
	second.Peer.Dir = v.files(t, v.issuer, func(key crypto.PublicKey) ([]*url.URL, error) {
		return a.Endorse(invited.ID, key)
	})
	b := join(t, a, second)
	hosts(t, b)
	b.Close()
	config, err := second.Peer.tls().ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	request := func(path string) (*tls.Conn, int) {
		conn, err := tls.Dial("tcp", strings.TrimPrefix(first.Peer.URL, "https://"), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		return conn, response.StatusCode
	}
	open, status := request("/version")
	if status != http.StatusOK {
		t.Fatalf("a member gets status %d", status)
	}
	until(t, func() error { return a.Remove(t.Context(), "b") })
	a.peers.port.disconnectRevoked()
	if err := open.SetReadDeadline(time.Now().Add(rafthttp.ConnReadTimeout / 2)); err != nil { // before it idles out
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, open); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
	for _, path := range []string{"/version", "/members", "/raft/stream/message/" + invited.ID} {
		if _, status := request(path); status != http.StatusUnauthorized {
			t.Errorf("%s after the removal: status %d", path, status)
		}
	}
}

func FuzzEndorsements(f *testing.F) {
	f.Add("eyJtZW1iZXIiOjMsImJ5IjoiQUE9PSIsInNpZ25hdHVyZSI6IkFBPT0ifQ")
	f.Fuzz(func(t *testing.T, text string) {
		cert := &x509.Certificate{URIs: []*url.URL{{Scheme: endorsementScheme, Opaque: text}}}
		if (allowlist{removed: func(types.ID) bool { return false }}).allows(cert) {
			t.Error("a store without members allows a key")
		}
	})
}
