package control

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/support"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// webhook starts a receiver that passes on the notifications about quorum.
func webhook(t *testing.T) (url string, got <-chan api.Notification) {
	messages := make(chan api.Notification, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n api.Notification
		if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
			t.Error(err)
		}
		if n.Alarm != nil && n.Alarm.Kind == "quorum-lost" {
			messages <- n
		}
	}))
	t.Cleanup(server.Close)
	return server.URL + "/hunter2", messages
}

// hostClient returns the client of host w.
func hostClient(t *testing.T, root *trust.Authority, key *ecdsa.PrivateKey, url string) *client.Client {
	chain, err := root.Node(key.Public(), "w", "worker", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		t.Fatal(err)
	}
	site, err := (&client.Context{
		Site: "lab", URL: url, Root: root.RootPEM(), Certificate: chain,
		Key: string(text),
	}).Client(func(c *client.Config) { c.URLs = []string{url, strings.Replace(url, "127.0.0.1", "localhost", 1)} })
	if err != nil {
		t.Fatal(err)
	}
	return site
}

// serveJournal runs the journal agent of host w until the test ends. Its journal has one line.
func serveJournal(t *testing.T, root *trust.Authority, key *ecdsa.PrivateKey, url string) {
	agent := &journal.Agent{
		Start: func(context.Context, ...string) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(`{"MESSAGE":"the fan stopped","PRIORITY":"3"}` + "\n")), nil
		},
	}
	site := hostClient(t, root, key, url)
	poller := &remote.Poller{Site: site, Serve: agent.Serve, Log: slog.New(slog.DiscardHandler)}
	ended := make(chan error)
	go func() { ended <- poller.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
}

// judgeSurvivor checks what a controller without quorum serves to an operator, and not to a stranger.
func judgeSurvivor(t *testing.T, ann, stranger *client.Client) {
	var warned atomic.Bool // the support bundle sends its requests concurrently
	ann.OnStale(func() { warned.Store(true) })
	status, err := ann.Status(t.Context())
	if err != nil || !status.Stale || !warned.Load() || len(status.Store.Members) != 2 ||
		status.Store.Members[1].Name != "controller-b" || status.Store.Members[1].UnreachableSince.IsZero() {
		t.Fatalf("%v: the status is %+v; marked as stale: %t", err, status, warned.Load())
	}
	if a, err := ann.Alarm(t.Context(), "quorum-lost"); err != nil || a.State != api.Active {
		t.Errorf("%v: the alarm is %+v", err, a)
	}
	hosts, _, err := ann.Hosts(t.Context())
	if err != nil || len(hosts) == 0 || slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Active }) {
		t.Errorf("%v: want hosts, none of them active: %+v", err, hosts)
	}
	var metrics strings.Builder
	err = ann.Metrics(t.Context(), &metrics)
	for _, want := range []string{"roost_store_stale 1", `roost_alarms{kind="quorum-lost",severity="critical"} 1`} {
		if !strings.Contains(metrics.String(), want) {
			t.Errorf("%v: there is no %s in\n%s", err, want, &metrics)
		}
	}
	files := bundle(t, ann)
	for name, want := range map[string]string{
		"stale.txt": "no quorum", "status.json": "controller-b", "alarms.json": "quorum-lost", "events.json": "",
		"receivers.json": `"hook"`, "hosts.json": "worker", "hosts/worker/journal-err.txt": "the fan stopped",
	} {
		text, has := files["support/"+name]
		if !has || !strings.Contains(text, want) || strings.Contains(text, "hunter") {
			t.Errorf("%s of the support bundle is %q, want %q in it; %s", name, text, want, files["support/errors.txt"])
		}
	}
	_, statusErr := stranger.Status(t.Context())
	discard := func(*api.JournalLine) error { return nil }
	journalErr := stranger.Journal(t.Context(), "worker", api.JournalQuery{}, discard)
	for _, err := range []error{statusErr, journalErr, stranger.Metrics(t.Context(), io.Discard)} {
		if !api.Denied.In(err) {
			t.Errorf("a stranger gets %v", err)
		}
	}
}

// signIn stores the session of a browser whose cookie is "ann".
func signIn(tx *store.Tx, operator images.Digest) {
	store.TableOf[api.Session]("session").PutAs(tx, images.DigestOf([]byte("ann")).Hex(), &api.Session{
		Schema: 1, Key: operator, Source: "127.0.0.1", Used: tx.Now(), Expires: tx.Now().Add(time.Hour),
	})
}

// judgeConsole checks that a browser which is signed in still sees the site, and another one does not.
func judgeConsole(t *testing.T, site *client.Client) {
	for cookie, signedIn := range map[string]bool{"ann": true, "eve": false} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, site.URL()+"/", nil)
		r.AddCookie(&http.Cookie{Name: "__Host-roost", Value: cookie})
		response, err := site.Transport().RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		page, _ := io.ReadAll(response.Body)
		response.Body.Close()
		showsAlarm := bytes.Contains(page, []byte("controller-b"))
		if (response.StatusCode == http.StatusOK) != signedIn || showsAlarm != signedIn {
			t.Errorf("%s gets %s:\n%s", cookie, response.Status, page)
		}
	}
}

// bundle returns the files of a support bundle.
func bundle(t *testing.T, site *client.Client) map[string]string {
	var packed bytes.Buffer
	if _, err := (&support.Collector{Site: site, Now: time.Now}).Write(t.Context(), &packed); err != nil {
		t.Fatal(err)
	}
	plain, err := gzip.NewReader(&packed)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	archive := tar.NewReader(plain)
	for header, err := archive.Next(); err == nil; header, err = archive.Next() {
		text, _ := io.ReadAll(archive)
		files[header.Name] = string(text)
	}
	return files
}
