package server

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestPagesFit lists hosts with more evidence than fits into an answer that clients read.
func TestPagesFit(t *testing.T) {
	o := newOffice(t)
	var ids []string
	for i := range 40 {
		ids = append(ids, fmt.Sprintf("w%02d", i))
	}
	log := strings.Split(strings.Repeat(strings.Repeat("x", 999)+"\n", 300), "\n")
	if err := o.store.Each(t.Context(), ids, func(tx *store.Tx, id string) error {
		store.Hosts().Put(tx,
			&api.Host{ID: id, Software: api.Software{Failures: []api.Failure{{Release: "sha256:bad", Log: log}}}})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	seen := 0
	pages := 0
	after := ""
	for more := true; more; more = after != "" {
		answer := o.call("reader", http.MethodGet, "/v1/hosts?after="+after, "")
		if answer.Body.Len() > 9<<20 {
			t.Errorf("a page of %d bytes", answer.Body.Len())
		}
		var list api.List[api.Host]
		if err := json.Unmarshal(answer.Body.Bytes(), &list); err != nil {
			t.Fatal(err)
		}
		seen += len(list.Items)
		pages++
		after = list.Next
	}
	if seen != 42 || pages < 2 {
		t.Errorf("%d of 42 hosts on %d pages", seen, pages)
	}
}

func TestFullPageOfAlarmsContinues(t *testing.T) {
	o := newOffice(t)
	var ids []string
	for i := range 40 {
		ids = append(ids, fmt.Sprintf("%016x", i))
	}
	err := o.store.Each(t.Context(), ids, func(tx *store.Tx, id string) error {
		store.Alarms().Put(tx, &api.Alarm{ID: id, Condition: api.Condition{Text: strings.Repeat("x", 300<<10)}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	first := readList[api.Alarm](o, "/v1/alarms?all=true")
	second := readList[api.Alarm](o, "/v1/alarms?all=true&after="+first.Next)
	if len(first.Items) != 27 || len(second.Items) != 13 || second.Next != "" {
		t.Errorf("40 alarms are on pages of %d and %d", len(first.Items), len(second.Items))
	}
}

// get returns the response to a GET request of a client that accepts gzip.
func (o *office) get(caller, path string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.TLS = o.callers[caller]
	r.Header.Set("Accept-Encoding", "gzip")
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	return w
}

// fillAudit adds records whose details are their numbers, from 0.
func (o *office) fillAudit(n int) {
	o.t.Helper()
	for from := 0; from < n; from += 100 {
		_, err := o.store.Update(o.t.Context(), func(tx *store.Tx) error {
			for i := from; i < min(from+100, n); i++ {
				tx.Audit(store.Actor{Name: "operator/anna"}, "lock host", fmt.Sprint("site/", i), fmt.Sprint(i))
			}
			return nil
		})
		if err != nil {
			o.t.Fatal(err)
		}
	}
}

func readList[T any](o *office, path string) (list api.List[T]) {
	o.t.Helper()
	response := o.call("reader", http.MethodGet, path, "")
	if err := json.Unmarshal(response.Body.Bytes(), &list); err != nil || response.Code != http.StatusOK {
		o.t.Fatalf("%s: %d %s", path, response.Code, response.Body)
	}
	return list
}

func TestListsAreCompressed(t *testing.T) {
	o := newOffice(t)
	o.fillAudit(100)
	plain := o.call("reader", http.MethodGet, "/v1/audit", "")
	packed := o.get("reader", "/v1/audit")
	if plain.Header().Get("Content-Encoding") != "" || packed.Body.Len() > plain.Body.Len()/5 {
		t.Errorf("%d bytes with gzip, and %d without, with %v", packed.Body.Len(), plain.Body.Len(), plain.Header())
	}
	unpacked, err := gzip.NewReader(packed.Body)
	if err != nil {
		t.Fatal(err)
	}
	var list api.List[api.Record]
	if err := json.NewDecoder(unpacked).Decode(&list); err != nil || len(list.Items) != 100 {
		t.Errorf("%d records, %v", len(list.Items), err)
	}
}

// TestSecretsAreNotCompressed relies on the header Vary, which also marks a response that is too small for gzip.
func TestSecretsAreNotCompressed(t *testing.T) {
	o := newOffice(t)
	reply := func(*call, *nothing) (string, error) { return "text", nil }
	for _, test := range []struct {
		caller string
		route  route
		want   bool
	}{
		{"reader", on(http.MethodGet, "/v1/x", reader, "x", reply), true},
		{"admin", on(http.MethodGet, "/v1/x", admin, "x", reply).withoutSecrets(), true},
		{"admin", on(http.MethodGet, "/v1/x", admin, "x", reply), false},
		{"host", on(http.MethodGet, "/v1/x", node, "x", reply).forAllHosts(), false},
	} {
		o.handler = o.server.routeHandler(test.route.withDefaults())
		response := o.get(test.caller, "/v1/x")
		if got := response.Header().Get("Vary") != ""; got != test.want || response.Code != http.StatusOK {
			t.Errorf("a route for %s: status %d, compressed: %t", test.route.access, response.Code, got)
		}
	}
}

func TestLargePages(t *testing.T) {
	o := newOffice(t)
	const records = 5100 // more than a page of events scans by default
	o.fillAudit(records)
	for path, want := range map[string]int{
		"/v1/audit?limit=2000&max=20000":  records,
		"/v1/events?limit=2000&max=20000": records,
		"/v1/events?max=5&entity=site/0":  1,
		"/v1/audit?last=3":                3,
	} {
		if list := readList[struct{}](o, path); len(list.Items) != want || list.Next != "" {
			t.Errorf("%s: %d items, then %q; want one page of %d", path, len(list.Items), list.Next, want)
		}
	}
	first := readList[api.Record](o, "/v1/audit?last=3&limit=2")
	second := readList[api.Record](o, "/v1/audit?last=3&limit=2&after="+first.Next)
	if len(second.Items) != 1 || first.Items[0].Detail != "5097" || second.Items[0].Detail != "5099" {
		t.Errorf("the last three records are %v and %v", first.Items, second.Items)
	}
	since := second.Items[0].Time
	recent := readList[api.Record](o, "/v1/audit?since="+since.UTC().Format(time.RFC3339Nano))
	if n := len(recent.Items); n < 100 || n >= pageDefault || recent.Items[n-1].Detail != "5099" {
		t.Errorf("%d records since the last transaction, which has 100", n)
	}
	for _, query := range []string{"max=0", "max=20001", "last=x", "since=yesterday"} {
		if response := o.call("reader", http.MethodGet, "/v1/audit?"+query, ""); response.Code != 400 {
			t.Errorf("%s: status %d", query, response.Code)
		}
	}
}
