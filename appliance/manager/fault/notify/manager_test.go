package notify

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

// inbox is a receiver that keeps what it takes.
type inbox struct {
	*httptest.Server
	mu       sync.Mutex // guards the fields below
	refuses  bool
	messages []api.Notification
	beats    int
	wrong    []string
}

func newInbox(t *testing.T, secret string) *inbox {
	i := &inbox{}
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.mu.Lock()
		defer i.mu.Unlock()
		body, err := io.ReadAll(r.Body)
		switch {
		case i.refuses:
			http.Error(w, "the token of "+r.URL.String()+" is wrong", http.StatusForbidden)
		case r.Method == http.MethodGet:
			i.beats++
		default:
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write(body)
			var m api.Notification
			if err == nil {
				err = json.Unmarshal(body, &m)
			}
			want := "sha256=" + hex.EncodeToString(mac.Sum(nil))
			if secret == "" {
				want = ""
			}
			if got := r.Header.Get("Roost-Signature"); err != nil || got != want {
				i.wrong = append(i.wrong, fmt.Sprint(err, " ", got))
			}
			i.messages = append(i.messages, m)
		}
	}))
	t.Cleanup(i.Close)
	return i
}

// take returns the changes and ids of the messages that came since it was called last.
func (i *inbox) take(t *testing.T) (changes, ids []string) {
	t.Helper()
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, m := range i.messages {
		changes = append(changes, m.Change)
		ids = append(ids, m.ID)
	}
	if len(i.wrong) > 0 {
		t.Errorf("unsigned or unreadable: %q", i.wrong)
	}
	i.messages = nil
	return changes, ids
}

func (i *inbox) refuse(refuses bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.refuses = refuses
}

// rig is a site on a clock that the test sets.
type rig struct {
	t        *testing.T
	store    *store.Store
	faults   *fault.Manager
	messages *Manager
	clock    time.Time     // that never jumps
	skew     time.Duration // of the site's wall clock
}

var ann = store.Actor{Name: "operator/ann"}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, clock: time.Date(2026, 12, 20, 9, 0, 0, 0, time.UTC)}
	now := func() time.Time { return r.clock }
	wall := func() time.Time { return r.clock.Add(r.skew) }
	var err error
	r.store, err = store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c1", Now: wall})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.store.Close)
	r.faults = fault.New(fault.Config{Store: r.store, Monotonic: now})
	r.takeOver()
	return r
}

// takeOver has another controller go on.
func (r *rig) takeOver() {
	r.messages = New(Config{Store: r.store, Zone: time.UTC, Now: func() time.Time { return r.clock }, Allow: loopback})
}

func loopback(a netip.Addr) error {
	if !a.IsLoopback() {
		return fmt.Errorf("a test speaks with %s", a)
	}
	return nil
}

func (r *rig) add(name string, want api.Receiver) *api.Receiver {
	r.t.Helper()
	out, err := r.messages.Set(r.t.Context(), ann, name, &want)
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

func (r *rig) wrong(conditions ...api.Condition) {
	r.t.Helper()
	_, err := r.store.Update(r.t.Context(), func(tx *store.Tx) error {
		tx.Reconcile("test", "ceph", conditions)
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

// after lets time go by in steps, in each of which the site does what it does all the time.
func (r *rig) after(d, step time.Duration) {
	r.t.Helper()
	for end := r.clock.Add(d); r.clock.Before(end); {
		r.clock = r.clock.Add(step)
		for range 3 { // a message that arrived makes room for the next one
			if err := r.faults.Advance(r.t.Context()); err != nil {
				r.t.Fatal(err)
			}
			if err := r.messages.round(r.t.Context()); err != nil {
				r.t.Fatal(err)
			}
			r.messages.running.Wait()
		}
	}
}

func (r *rig) alarms() (kinds []string) {
	r.t.Helper()
	err := r.store.View(r.t.Context(), func(tx *store.Tx) error {
		list, _ := fault.List{}.Page(tx, "", 0)
		for _, a := range list {
			kinds = append(kinds, string(a.Severity)+" "+a.Kind)
			if a.Source == source { // the others come from the test
				scenario.SawAlarm(r.t, a.Kind)
			}
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return kinds
}

var stopped = api.Condition{Kind: "ceph-stopped", Entity: "ceph", Severity: api.Critical, Text: "nothing can be read"}

// TestDelivery takes an alarm to a receiver that is away for a day, across a takeover by another controller. Another
// receiver hears of both at once.
func TestDelivery(t *testing.T) {
	r := newRig(t)
	far := newInbox(t, "k")
	near := newInbox(t, "")
	far.refuse(true)
	r.add("far", api.Receiver{Type: api.Webhook, URL: far.URL + "/token-of-far", Secret: "k"})
	r.wrong(stopped)
	r.after(2*time.Minute, 10*time.Second)
	r.takeOver()
	r.add("near", api.Receiver{Type: api.Webhook, URL: near.URL, Secret: ""})
	r.after(30*time.Minute, 30*time.Second)
	if changes, _ := near.take(t); !slices.Equal(changes, []string{"raised", "raised"}) {
		t.Errorf("the other receiver gets %q, want both alarms", changes)
	}
	if got := r.alarms(); !slices.Contains(got, "minor messages-undelivered") {
		t.Errorf("alarms are %q, want one about the receiver", got)
	}
	r.wrong()
	r.after(25*time.Hour, 10*time.Minute)
	if got := r.alarms(); !slices.Equal(got, []string{"major messages-undelivered"}) {
		t.Errorf("after a day alarms are %q", got)
	}
	far.refuse(false)
	r.after(70*time.Minute, time.Minute)
	if changes, ids := far.take(t); !slices.Equal(changes, []string{"raised", "cleared"}) || ids[0] >= ids[1] {
		t.Errorf("the receiver that returns gets %q, %q; want the alarm and its end", changes, ids)
	}
	if got := r.alarms(); len(got) != 0 {
		t.Errorf("all is well, and alarms are %q", got)
	}
}

// TestTwice: a controller that fails between a message and its note sends the same one again.
func TestTwice(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "")
	r.add("in", api.Receiver{Type: api.Webhook, URL: in.URL})
	r.wrong(stopped)
	r.after(90*time.Second, 10*time.Second)
	_, first := in.take(t)
	var before *delivery
	_, err := r.store.Update(t.Context(), func(tx *store.Tx) error {
		before = deliveries().Get(tx, "in")
		before.Message = &api.Notification{ID: first[0], Change: "raised"}
		deliveries().PutAs(tx, "in", before)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	r.takeOver()
	r.after(time.Minute, 10*time.Second)
	if _, again := in.take(t); !slices.Equal(again, first) {
		t.Errorf("messages %q come again as %q", first, again)
	}
}

func TestHeartbeat(t *testing.T) {
	r := newRig(t)
	dog := newInbox(t, "")
	hook := newInbox(t, "")
	r.add("dog", api.Receiver{Type: api.Heartbeat, URL: dog.URL})
	r.add("hook", api.Receiver{Type: api.Webhook, URL: hook.URL, Heartbeat: true})
	r.wrong(stopped)
	r.after(time.Hour, 10*time.Second)
	changes, _ := hook.take(t)
	beats := len(slices.DeleteFunc(changes, func(c string) bool { return c != "heartbeat" }))
	if dog.beats != 12 || beats != 12 {
		t.Errorf("%d and %d heartbeats in an hour, want 12", dog.beats, beats)
	}
	status, err := r.messages.Status(t.Context())
	if err != nil || *status != (api.ReceiverStatus{Messages: 1, Heartbeats: 2}) {
		t.Errorf("%v: there are %+v", err, status)
	}
}

// TestSecrets: whoever reads answers, alarms or the audit record learns no secret of a receiver, and cannot have one
// sent elsewhere.
func TestSecrets(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "hunter2")
	in.refuse(true)
	set := r.add("in", api.Receiver{Type: api.Webhook, URL: in.URL + "/hunter3?key=hunter3", Secret: "hunter2"})
	_, err := r.messages.Test(t.Context(), ann, "in")
	if err == nil || !strings.Contains(err.Error(), "403 Forbidden") {
		t.Errorf("a test of a receiver that refuses ends with %v", err)
	}
	r.wrong(stopped)
	r.after(20*time.Minute, time.Minute)
	seen := []any{set, err.Error()}
	list, err := r.messages.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	in.Close()
	_, err = r.messages.Test(t.Context(), ann, "in")
	seen = append(seen, list, err.Error())
	err = r.store.View(t.Context(), func(tx *store.Tx) error {
		seen = append(seen, store.Alarms().List(tx), store.Records().List(tx), fault.Events().List(tx))
		return nil
	})
	text, errText := json.Marshal(seen)
	if err != nil || errText != nil || strings.Contains(string(text), "hunter") {
		t.Errorf("%v %v: a secret is in %s", err, errText, text)
	}
	if list.Items[0].Address != in.URL || list.Items[0].Problem == "" || list.Items[0].PendingSince.IsZero() {
		t.Errorf("the receiver is listed as %+v", list.Items[0])
	}
	for _, test := range []struct {
		want   api.Receiver
		secret string
	}{
		{api.Receiver{Type: api.Webhook, Severity: api.Major}, "hunter2"},
		{api.Receiver{Type: api.Webhook, URL: "http://elsewhere.example"}, ""},
	} {
		r.add("in", test.want)
		err := r.store.View(t.Context(), func(tx *store.Tx) error {
			if got := receivers().Get(tx, "in").Secret; got != test.secret {
				t.Errorf("after a change to %+v the secret is %q", test.want, got)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestRemoved: nothing stays of a receiver.
func TestRemoved(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "")
	in.refuse(true)
	r.add("in", api.Receiver{Type: api.Webhook, URL: in.URL})
	r.wrong(stopped)
	r.after(20*time.Minute, time.Minute)
	if _, err := r.messages.Remove(t.Context(), ann, "in"); err != nil {
		t.Fatal(err)
	}
	in.refuse(false)
	r.after(5*time.Minute, time.Minute)
	if changes, _ := in.take(t); len(changes) > 0 || !slices.Equal(r.alarms(), []string{"critical ceph-stopped"}) {
		t.Errorf("a removed receiver gets %q, alarms are %q", changes, r.alarms())
	}
	if _, err := r.messages.Remove(t.Context(), ann, "in"); !api.NotFound.In(err) {
		t.Errorf("it is removed again: %v", err)
	}
}

// TestSend: what a receiver may do wrong, and what is said of it.
func TestSend(t *testing.T) {
	r := newRig(t)
	elsewhere := newInbox(t, "")
	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		http.Redirect(w, q, elsewhere.URL, http.StatusTemporaryRedirect)
	}))
	defer bad.Close()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	own := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}))
	for _, test := range []struct {
		name string
		to   api.Receiver
		want string // empty: it arrives
	}{
		{"a redirect", api.Receiver{Type: api.Webhook, URL: bad.URL}, "it responds with a redirect (307)"},
		{"an unknown authority", api.Receiver{Type: api.Webhook, URL: secure.URL}, "unknown authority"},
		{"its own authority", api.Receiver{Type: api.Webhook, URL: secure.URL, Authority: own}, ""},
		{
			"a type of a later release", api.Receiver{Type: "pigeon", URL: secure.URL},
			"does not support receivers of type pigeon",
		},
	} {
		err := r.messages.send(t.Context(), &test.to, &api.Notification{Change: "test"})
		if test.want == "" && err != nil ||
			test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
	if changes, _ := elsewhere.take(t); len(changes) > 0 {
		t.Error("a message follows a redirect")
	}
}

// TestForeign: a controller calls no address of its own, whatever network it is in and whatever name it has.
func TestForeign(t *testing.T) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	dialer := New(Config{}).guard().Dialer()
	for _, a := range all {
		ip := netip.MustParsePrefix(a.String()).Addr()
		if err := dialer.Control("tcp", netip.AddrPortFrom(ip, 443).String(),
			nil); err == nil { // what comes before a connection
			t.Errorf("a receiver may have this machine's own address %s", ip)
		}
	}
	in := newInbox(t, "")
	named := strings.Replace(in.URL, "127.0.0.1", "localhost", 1)
	err = New(Config{}).send(t.Context(), &api.Receiver{Type: api.Webhook, URL: named}, &api.Notification{Change: test})
	if changes, _ := in.take(t); err == nil ||
		!strings.Contains(err.Error(), "is not the address of another machine") ||
		len(changes) > 0 {
		t.Errorf("a name of this machine: %v; messages %q", err, changes)
	}
}

// TestSiteDelay: what was over before somebody had to hear of it is told by the delays that the site has set.
func TestSiteDelay(t *testing.T) {
	r := newRig(t)
	const kind, entity = "disk-slow", "host/a/disk/x"
	begun := api.Entry{ID: "1", Time: r.clock, Change: raised, Alarm: "x",
		Condition: api.Condition{Kind: kind, Entity: entity}}
	over := begun
	over.ID = "2"
	over.Change = cleared
	over.Time = r.clock.Add(time.Hour + 30*time.Second)
	_, err := r.store.Update(t.Context(), func(tx *store.Tx) error {
		alarms := spec.Alarms{kind: {Quiet: "1h"}}
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: 1, Config: &spec.SiteConfig{
			Shared: spec.Shared{Alarms: alarms},
		}})
		log := read([]*api.Entry{&begun, &over}, fault.ReadKinds(tx))
		if got := log.of("x").past[0].duration; got != 30*time.Second {
			t.Errorf("the disk was slow for %s, want 30s", got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestPause(t *testing.T) {
	for failures, want := range []time.Duration{5 * time.Second, 10 * time.Second, 20 * time.Second} {
		if got := backoff(failures, time.Minute); got != want {
			t.Errorf("after %d failures the pause is %s, want %s", failures, got, want)
		}
	}
	if backoff(1000, time.Hour) != maxBackoff || backoff(1000, 25*time.Hour) != longBackoff {
		t.Error("a receiver that is away for long is not asked every 10 minutes, and every hour after a day")
	}
}

// TestCrashWhileAway: a receiver that comes back hears of what happened once, and that only a person ends.
func TestCrashWhileAway(t *testing.T) {
	r := newRig(t)
	far := newInbox(t, "")
	r.add("far", api.Receiver{Type: api.Webhook, URL: far.URL})
	r.wrong(stopped)
	far.refuse(true)
	r.after(3*time.Minute, 10*time.Second)
	crashed := api.Condition{Kind: "host-crashed", Entity: "ceph", Severity: api.Minor, Text: "it crashed"}
	r.wrong(crashed)
	r.after(time.Hour, time.Minute)
	r.wrong()
	r.after(time.Hour, time.Minute)
	far.refuse(false)
	r.after(time.Hour, time.Minute)
	far.mu.Lock()
	defer far.mu.Unlock()
	tells := func(m api.Notification) bool { return m.Alarm != nil && m.Alarm.Kind == crashed.Kind }
	if !slices.ContainsFunc(far.messages, tells) {
		t.Errorf("it gets %+v", far.messages)
	}
}

// TestOtherType: a receiver that got heartbeats until now does not hear of what was over before it got alarms.
func TestOtherType(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "")
	r.add("office", api.Receiver{Type: api.Heartbeat, URL: in.URL})
	r.wrong(stopped)
	r.after(time.Hour, time.Minute)
	r.wrong()
	r.after(time.Hour, time.Minute)
	r.add("office", api.Receiver{Type: api.Webhook, URL: in.URL})
	r.after(10*time.Minute, time.Minute)
	if changes, _ := in.take(t); len(changes) > 0 {
		t.Errorf("it gets %q", changes)
	}
}

// TestOffOnPurpose: who switches off a locked host wakes nobody, neither by that nor by what follows from it.
func TestOffOnPurpose(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "")
	r.add("office", api.Receiver{Type: api.Webhook, URL: in.URL})
	put := func(availability api.State) {
		h := &api.Host{
			ID: "a", Phase: api.InService,
			HostStatus: api.HostStatus{Administrative: api.Locked, Availability: availability},
		}
		h.Components = []api.Component{{Name: "ceph"}}
		_, err := r.store.Update(t.Context(), func(tx *store.Tx) error { store.Hosts().Put(tx, h); return nil })
		if err != nil {
			t.Fatal(err)
		}
	}
	put(api.Offline)
	r.wrong(api.Condition{Kind: "ceph-copies-missing", Entity: "ceph", Severity: api.Major, Text: "copies miss"})
	r.after(30*time.Minute, time.Minute)
	if changes, _ := in.take(t); len(changes) > 0 {
		t.Errorf("people get %q", changes)
	}
	put(api.Available)
	r.after(5*time.Minute, time.Minute)
	if changes, _ := in.take(t); !slices.Equal(changes, []string{"raised"}) {
		t.Errorf("the host is back, copies are missing still, and people get %q", changes)
	}
}
