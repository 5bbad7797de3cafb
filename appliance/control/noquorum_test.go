package control

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/sleep"
)

// TestWhoIsMissing loses one of two voters. An operator who asks the other one for the state of the site hears which,
// and sees the alarm that cannot be stored; somebody else does not. The receiver of alarms is notified.
func TestWhoIsMissing(t *testing.T) {
	t.Parallel()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	places := membertest.Members(t, t.TempDir(), t.TempDir())
	membertest.FormCluster(t, places)
	ready := make(chan *store.Store, 1)
	go func() {
		other, err := store.Open(context.Background(), places[1])
		if err != nil {
			t.Error(err)
		}
		ready <- other
	}()
	place, err := member.Load(places[0].Dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), places[0])
	if err != nil {
		t.Fatal(err)
	}
	other := <-ready
	hook, notified := webhook(t)
	hostKey, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	record := func(tx *store.Tx) error {
		recordSurvivorSite(tx, key, hostKey, hook)
		return nil
	}
	for _, member := range []*store.Store{s, other} {
		if member.IsLeader() {
			if _, err := member.Update(t.Context(), record); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.Close()
	c, err := Open(t.Context(), Config{
		Dir: places[0].Dir, Authority: root, Registry: "https://127.0.0.1:7443", Site: api.Site{Name: "lab"},
		existing:   true,
		Self:       &api.Host{Schema: 1, ID: "a", Name: "controller-a", Personality: "controller"},
		hostKey:    key,
		membership: place, Allow: func(netip.Addr) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx, listener) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	other.Close()

	unknown, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	url := "https://" + listener.Addr().String()
	ann := clientOf(t, root, key, url)
	stranger := clientOf(t, root, unknown, url)
	const want = "controller-b cannot be reached"
	judgeMissing(t, ann, stranger, want)
	if n := <-notified; n.Change != "raised" || n.Alarm.Kind != "quorum-lost" || !strings.Contains(n.Alarm.Text, want) {
		t.Errorf("the receiver gets %+v, %+v", n, n.Alarm)
	}
	serveJournal(t, root, hostKey, url)
	judgeSurvivor(t, ann, stranger)
	judgeConsole(t, stranger)
}

// recordSurvivorSite stores a site with two controllers, the operator ann, the host w and a receiver without delays.
func recordSurvivorSite(tx *store.Tx, key, hostKey *ecdsa.PrivateKey, hook string) {
	store.TableOf[api.Receiver]("receiver").PutAs(tx, "hook", &api.Receiver{
		Schema: 1, Name: "hook", Type: api.Webhook, URL: hook, Delays: map[api.Severity]string{api.Critical: "0s"},
	})
	store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab", Operators: map[images.Digest]string{
		trust.Fingerprint(key.Public()): "ann operator",
	}})
	for _, id := range []string{"a", "b"} {
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: id, Name: "controller-" + id, Personality: "controller"})
	}
	signIn(tx, trust.Fingerprint(key.Public()))
	store.Hosts().Put(tx, &api.Host{
		Schema: 1, ID: "w", Name: "worker", Personality: "worker", Phase: api.InService,
		HostStatus:    api.HostStatus{LastSeen: tx.Now()},
		HostAdmission: api.HostAdmission{Fingerprint: trust.Fingerprint(hostKey.Public())},
	})
}

// judgeMissing waits until an operator learns what is wrong, and checks that a stranger does not.
func judgeMissing(t *testing.T, ann, stranger *client.Client, want string) {
	for deadline := time.Now().Add(time.Minute); ; sleep.For(t.Context(), 100*time.Millisecond) {
		alarms, _, err := ann.Alarms(t.Context(), false)
		if i := slices.IndexFunc(alarms, func(a api.Alarm) bool { return a.Kind == "quorum-lost" }); i >= 0 {
			a := alarms[i]
			if a.Stored == nil || *a.Stored || !strings.Contains(a.Text, want) || a.State != api.Active ||
				!strings.Contains(a.Next, "switch on a controller") {
				t.Errorf("the alarm is %+v", a)
			}
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("alarms are %+v, %v; want that most controllers are lost", alarms, err)
		}
	}
	for deadline := time.Now().Add(time.Minute); ; sleep.For(t.Context(), 200*time.Millisecond) {
		_, err := ann.RaiseAlarm(t.Context(), api.ManualReport{Name: "leak", Text: "water"})
		if api.Kind("").In(err) {
			t.Errorf("an operator hears %v", err)
		}
		if err != nil && strings.Contains(err.Error(), want) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("an operator hears %v", err)
		}
	}
	if _, err := stranger.Status(t.Context()); !errors.As(err, new(*api.Problem)) ||
		strings.Contains(fmt.Sprint(err), "controller-b") {
		t.Errorf("a stranger hears %v", err)
	}
	if alarms, _, err := stranger.Alarms(t.Context(), false); !api.Denied.In(err) {
		t.Errorf("a stranger sees %+v, %v", alarms, err)
	}
}

// clientOf returns a client of a controller for the holder of a key, whose certificate names ann.
func clientOf(t *testing.T, root *trust.Authority, key *ecdsa.PrivateKey, url string) *client.Client {
	t.Helper()
	chain, err := root.Operator(key.Public(), "ann", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		t.Fatal(err)
	}
	context := client.Context{Site: "lab", URL: url, Root: root.RootPEM(), Certificate: chain, Key: string(text)}
	site, err := context.Client()
	if err != nil {
		t.Fatal(err)
	}
	return site
}
