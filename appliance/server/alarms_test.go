package server

import (
	"bufio"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestAlarms takes one alarm from the change that causes it to the person who works on it.
func TestAlarms(t *testing.T) {
	o := newOffice(t)
	_, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		tx.Reconcile("host/host", "host/host", []api.Condition{
			{
				Kind: "disk-failing", Entity: "host/host/disk/S6X", Severity: api.Major,
				Text: "host: disk S6X says that it fails",
			},
		})
		return nil
	})
	if err == nil {
		err = o.server.config.Faults.Advance(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	var list api.List[api.Alarm]
	w := o.call("reader", http.MethodGet, "/v1/alarms", "")
	if err := json.Unmarshal(w.Body.Bytes(), &list); err != nil || len(list.Items) != 1 {
		t.Fatalf("%v in %s; want one alarm", err, w.Body)
	}
	a := list.Items[0]
	if a.Name != "host/disk/S6X" || a.Title != "Disk is failing" || a.Remedy == "" || a.Holds != "last" ||
		a.State != api.Active {
		t.Errorf("the alarm is %+v", a)
	}
	w = o.call("operator", http.MethodPost, "/v1/alarms/"+a.ID+"/acknowledge", `{"note":"ordered"}`)
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil || a.Acknowledged == nil ||
		a.Acknowledged.By != "operator/operator" {
		t.Errorf("%v: it is acknowledged as %s", err, w.Body)
	}
	w = o.call("reader", http.MethodGet, "/v1/events", "")
	for _, want := range []string{`"change":"raised"`, `"change":"acknowledged"`, `"note":"ordered"`} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("events have no %s: %s", want, w.Body)
		}
	}
	if !o.sees("/v1/watch?kinds=alarm&after=1", a.ID) {
		t.Error("a watcher does not see the alarm")
	}
}

// TestRemarks: operators raise and clear alarms of their own, and write to the event log. All of it is in the audit
// record.
func TestRemarks(t *testing.T) {
	o := newOffice(t)
	var a api.Alarm
	post := func(role, path, body string, status int, want string) string {
		t.Helper()
		w := o.call(role, http.MethodPost, path, body)
		if w.Code != status || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s gets %d for %s %s: %s; want %d and %q", role, w.Code, path, body, w.Body, status, want)
		}
		return w.Body.String()
	}
	post("reader", "/v1/alarms", `{"name":"leak","text":"water"}`, http.StatusForbidden, "needs the role operator")
	post("operator", "/v1/alarms", `{"name":"<b>","text":"water"}`, http.StatusBadRequest, "cannot use alarm name")
	post("operator", "/v1/alarms", `{"name":"leak","text":"water","host":"none"}`, http.StatusNotFound,
		"cannot find host")
	post("operator", "/v1/alarms", `{"name":"heat","text":"30 degrees"}`, http.StatusOK, "site/person/heat")
	body := post("operator", "/v1/alarms", `{"name":"leak","text":"water","host":"host","severity":"critical"}`,
		http.StatusOK, `"critical"`)
	if err := json.Unmarshal([]byte(body), &a); err != nil || a.Entity != "host/host/person/leak" ||
		a.Title != "Operator reports a problem" {
		t.Fatalf("%v: the alarm is %+v", err, a)
	}
	if err := o.server.config.Faults.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	post("operator", "/v1/alarms/"+a.ID+"/clear", "", http.StatusOK, a.ID)
	post("operator", "/v1/events", `{"text":"changed the pump","host":"host"}`, http.StatusOK,
		`"by":"operator/operator"`)
	list := o.call("reader", http.MethodGet, "/v1/alarms", "").Body.String()
	if !strings.Contains(list, "site/person/heat") || strings.Contains(list, a.ID) {
		t.Errorf("want only the alarm that was not cleared: %s", list)
	}
	audit := o.call("reader", http.MethodGet, "/v1/audit", "").Body.String()
	for _, want := range []string{`"raise alarm"`, `"clear alarm"`, `"log event"`, `"cannot use alarm name`} {
		if !strings.Contains(strings.ReplaceAll(audit, `\"`, `"`), want) {
			t.Errorf("the audit record has no %s: %s", want, audit)
		}
	}
	_, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		tx.Reconcile("host/host", "host/host", []api.Condition{{Kind: "disk-failing", Entity: "host/host/disk/x"}})
		return nil
	})
	if err == nil {
		err = o.server.config.Faults.Advance(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	post("operator", "/v1/alarms/disk-failing/clear", "", http.StatusConflict,
		"it stays active until its cause is fixed")
}

// TestEvents: what became of alarms and who did what are one list, the newest first, of all or of one host.
func TestEvents(t *testing.T) {
	o := newOffice(t)
	begun := time.Now()
	o.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{ID: "a", Name: "worker-0", Phase: api.InService})
		tx.Audit(store.Actor{Name: "operator/ann"}, "approve host", "host/a", "name worker-0")
	})
	o.update(func(tx *store.Tx) {
		tx.Reconcile("records", "host/a",
			[]api.Condition{{Kind: "host-crashed", Entity: "host/a", Severity: api.Minor, Text: "it crashed"}})
	})
	if err := o.server.config.Faults.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.update(func(tx *store.Tx) {
		tx.AuditResult(store.Actor{Name: "operator/bob"}, "lock host", "hosts/worker-0/lock", "conflict",
			"it is locked")
		tx.Audit(store.Actor{Name: "operator/ann"}, "start update", "update/u1", "")
	})
	all := []string{"start update", "lock host", "raised", "approve host"}
	for query, want := range map[string][]string{
		"host=worker-0": all[1:], "entity=host/a": all[1:], "host=a&limit=2": all[1:3], "host=worker-1": nil,
		"entity=update": all[:1],
		"limit=1":       all[:1], "since=" + begun.Add(-time.Minute).UTC().Format(time.RFC3339) + "&host=a": all[1:],
		"since=" + begun.Add(time.Hour).UTC().Format(time.RFC3339): nil,
	} {
		var list api.List[api.Entry]
		w := o.call("reader", http.MethodGet, "/v1/events?"+query, "")
		err := json.Unmarshal(w.Body.Bytes(), &list)
		var got []string
		for _, e := range list.Items {
			got = append(got, e.Change)
			if e.Entity == "host/a" && e.Name != "worker-0" {
				t.Errorf("%s: a line names %q: %+v", query, e.Name, e)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %q; want %q", query, err, got, want)
		}
		if len(list.Items) == 1 && query == "limit=1" {
			w := o.call("reader", http.MethodGet, "/v1/events?limit=1&before="+list.Next, "")
			if !strings.Contains(w.Body.String(), `"change":"lock host"`) {
				t.Errorf("the next page is %s", w.Body)
			}
		}
	}
	for _, query := range []string{"since=yesterday", "host=a&entity=ceph", "limit=0"} {
		if w := o.call("reader", http.MethodGet, "/v1/events?"+query, ""); w.Code != http.StatusBadRequest {
			t.Errorf("%s is answered with %d", query, w.Code)
		}
	}
}

// TestAlarmFilters asks for parts of the list.
func TestAlarmFilters(t *testing.T) {
	o := newOffice(t)
	o.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{ID: "a", Name: "worker-0"})
		tx.Reconcile("records", "host/a", []api.Condition{
			{Kind: "host-crashed", Entity: "host/a", Severity: api.Minor},
			{Kind: "disk-failing", Entity: "host/a/disk/x", Severity: api.Major},
			{Kind: "host-offline", Entity: "host/a", Severity: api.Major}, // not yet: it takes 30 s
		})
		tx.Reconcile("records", "ceph", []api.Condition{{Kind: "ceph-damaged", Entity: "ceph", Severity: api.Critical}})
	})
	if err := o.server.config.Faults.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]int{
		"": 3, "all=true": 4, "severity=major": 2, "severity=critical": 1, "state=pending": 1, "state=ended": 0,
		"entity=ceph":          1,
		"entity=host/worker-0": 2, "entity=host/a/disk": 1, "entity=host/worker": 0,
		"entity=host/a&severity=major&all=true": 2, "all=true&holds=all": 1,
	} {
		var list api.List[api.Alarm]
		w := o.call("reader", http.MethodGet, "/v1/alarms?"+query, "")
		if err := json.Unmarshal(w.Body.Bytes(), &list); err != nil || len(list.Items) != want {
			t.Errorf("%q: %v, %d alarms; want %d", query, err, len(list.Items), want)
		}
	}
	for query, want := range map[string]int{"": 3, "match=host:worker-0": 2, "match=-host:worker-0": 1, "show=ended": 0,
		"limit=1": 3} {
		var all api.Overview
		w := o.call("reader", http.MethodGet, "/v1/alarm-overview?"+query, "")
		if err := json.Unmarshal(w.Body.Bytes(), &all); err != nil || all.Found != want ||
			all.Active[api.Major] != 1 ||
			all.Revision == 0 {
			t.Errorf("%q: %v, %d alarms; want %d", query, err, all.Found, want)
		}
	}
	var log api.List[api.Entry]
	w := o.call("reader", http.MethodGet, "/v1/events?match=kind:disk-failing", "")
	if err := json.Unmarshal(w.Body.Bytes(), &log); err != nil || len(log.Items) != 1 ||
		log.Items[0].Name != "worker-0/disk/x" {
		t.Errorf("%v, %s", err, w.Body)
	}
	for _, path := range []string{
		"alarms?severity=bad", "alarms?state=open", "alarms?all=1", "alarm-overview?show=none",
		"alarm-overview?match=colour:red",
		"alarm-overview?from=-1", "alarm-overview?limit=99999", "events?match=since:never",
	} {
		if w := o.call("reader", http.MethodGet, "/v1/"+path, ""); w.Code != http.StatusBadRequest {
			t.Errorf("%s is answered with %d", path, w.Code)
		}
	}
}

func (o *office) update(f func(tx *store.Tx)) {
	o.t.Helper()
	if _, err := o.store.Update(o.t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		o.t.Fatal(err)
	}
}

// sees reads a stream until a line of it holds text.
func (o *office) sees(path, text string) bool {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = o.callers["reader"]
		o.handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	response, err := http.Get(server.URL + path)
	if err != nil {
		o.t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if strings.Contains(lines.Text(), text) {
			return true
		}
	}
	return false
}
