package control

import (
	"crypto/ecdsa"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/control/member/membertest"
	"roost/appliance/store"
	"roost/appliance/trust"
)

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// darkSite returns two closed voters. Their records are those of recordSurvivorSite.
func darkSite(t *testing.T, ann, w *ecdsa.PrivateKey, hook string) []store.Config {
	places := membertest.Members(t, t.TempDir(), t.TempDir())
	s, err := store.Open(t.Context(), places[0])
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		recordSurvivorSite(tx, ann, w, hook)
		return nil
	})
	s.Close()
	if err != nil {
		t.Fatal(err)
	}
	membertest.FormCluster(t, places)
	return places
}

// TestStartWithoutQuorum starts one of two voters. It serves operators like one that lost quorum while it ran, passes
// no host's gate and notifies nobody yet. When the other one starts, it opens as a full member.
func TestStartWithoutQuorum(t *testing.T) {
	t.Parallel()
	key := newKey(t)
	hostKey := newKey(t)
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	hook, notified := webhook(t)
	places := darkSite(t, key, hostKey, hook)
	urls := make(chan string, 1)
	opened := make(chan *Control, 1)
	go func() {
		c, err := Open(t.Context(), Config{
			Dir: places[0].Dir, Authority: root, Registry: "https://127.0.0.1:7443", existing: true,
			Self: &api.Host{Schema: 1, ID: "a", Name: "controller-a", Personality: "controller"}, hostKey: key,
			Site: api.Site{Name: "lab"}, Allow: func(netip.Addr) error { return nil },
			listen: func() (net.Listener, error) {
				listener, err := net.Listen("tcp", "127.0.0.1:0")
				if err == nil {
					urls <- "https://" + listener.Addr().String()
				}
				return listener, err
			},
		})
		if err != nil {
			t.Error(err)
			close(urls)
		}
		opened <- c
	}()
	url, standsBy := <-urls
	if !standsBy {
		return
	}
	ann := clientOf(t, root, key, url)
	stranger := clientOf(t, root, newKey(t), url)
	signInErr := make(chan error, 1)
	go func() { // the client searches for an active controller for some seconds
		_, _, err := ann.Ticket(t.Context(), api.Ticket{})
		signInErr <- err
	}()
	if _, err := hostClient(t, root, hostKey, url).Site(t.Context()); !api.Busy.In(err) {
		t.Errorf("the request of a host's gate gets %v", err)
	}
	judgeMissing(t, ann, stranger, "controller-b cannot be reached")
	var p *api.Problem
	if err := <-signInErr; !errors.As(err, &p) || !strings.Contains(p.Detail, "cannot sign in") ||
		!strings.Contains(p.Hint, "roost site status") {
		t.Errorf("a sign-in gets %+v", err)
	}
	serveJournal(t, root, hostKey, url)
	judgeSurvivor(t, ann, stranger)
	judgeConsole(t, stranger)

	other, err := store.Open(t.Context(), places[1])
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	c := <-opened
	if c == nil {
		return
	}
	defer c.Close()
	if err := c.checkSite(t.Context()); err != nil {
		t.Errorf("with quorum: %v", err)
	}
	if conn, err := net.Dial("tcp", strings.TrimPrefix(url, "https://")); err == nil {
		conn.Close()
		t.Error("the port of the API is still taken")
	}
	if len(notified) > 0 {
		t.Errorf("the receiver gets %+v", <-notified)
	}
}
