package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// TestPriority: lines as the programs of our images write them.
func TestPriority(t *testing.T) {
	for line, want := range map[string]string{
		"2026-12-20 10:00:00.123 1234 ERROR nova.scheduler.client [None req-1] No valid host was found": "err",
		"2026-12-20 10:00:00.123 1234 INFO nova.compute.manager [-] all is well, no ERROR here":         "info",
		"2026-12-20 10:00:00.123 1234 WARNING oslo_config.cfg [-] Deprecated":                           "warning",
		"2026-12-20 10:00:00 0 [ERROR] InnoDB: no space":                                                "err",
		"2026-12-20 10:00:00.123456+00:00 [error] <0.9.0> it crashed":                                   "err",
		"E1220 10:00:00.123456    1234 kubelet.go:2919] \"Container runtime network not ready\"":        "err",
		"I1220 10:00:00.123456    1234 server.go:1] started with error=none":                            "info",
		`time="2026-12-20T10:00:00Z" level=error msg="failed"`:                                          "err",
		`level=WARN msg="component does not start"`:                                                     "warning",
		`{"level":"warn","ts":"2026","msg":"slow"}`:                                                     "warning",
		"2026-12-20T10:00:00.123Z|00012|ovsdb|ERR|no room":                                              "err",
		"2026-12-20T10:00:00.123+0000 7f12ab34cd56 -1 osd.0 failed":                                     "err",
		"2026-12-20 10:00:00 nobody knows":                                                              "",
		"ERROR is a word":                                                                               "",
		"":                                                                                              "",
	} {
		if got, _ := priorityOf(line); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestParse(t *testing.T) {
	line, cursor, err := parse([]byte(`{"__CURSOR":"s=1","__REALTIME_TIMESTAMP":"1700000000000001","MESSAGE":[104,105,255],"_COMM":"x",` +
		`"PRIORITY":"3","_PID":"7","_SYSTEMD_UNIT":["x.service","y.service"]}`))
	want := api.JournalLine{
		Time: time.UnixMicro(1700000000000001).UTC(), Unit: "x.service", Source: "x", PID: 7, Priority: "err",
		Message: "hi\uFFFD",
	}
	if err != nil || cursor != "s=1" || line != want {
		t.Errorf("%+v, %q, %v", line, cursor, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"MESSAGE":"one","SYSLOG_IDENTIFIER":"kernel","PRIORITY":"9"}`))
	f.Add([]byte(`{"MESSAGE":[[],1],"_PID":null,"__REALTIME_TIMESTAMP":"-"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if line, _, err := parse(text); err == nil && !slices.Contains(api.Priorities(), line.Priority) {
			t.Errorf("priority %q", line.Priority)
		}
	})
}

// TestSlowReader: the output remains readable after journalctl has exited.
func TestSlowReader(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/journalctl", []byte("#!/bin/sh\necho last\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	out, err := journalctl(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(1200 * time.Millisecond) // the pause of a pager
	if text, err := io.ReadAll(out); err != nil || string(text) != "last\n" {
		t.Errorf("read %q, %v", text, err)
	}
}

// machine is a host whose journal has an entry a minute, and a new one every second.
type machine struct {
	entries int
	asked   [][]string
}

func (m *machine) start(ctx context.Context, args ...string) (io.ReadCloser, error) {
	m.asked = append(m.asked, args)
	out, in := io.Pipe()
	entry := func(n int) string {
		level := "INFO"
		if n%10 == 0 {
			level = "ERROR"
		}
		return fmt.Sprintf("{\"__CURSOR\":\"%d\",\"MESSAGE\":\"2026-12-20 10:00:00.000 1 %s entry %d\"}\n", n, level, n)
	}
	go func() {
		order := []int{}
		for n := range m.entries {
			order = append(order, n)
		}
		if slices.Contains(args, "--reverse") {
			slices.Reverse(order)
		}
		if slices.Contains(args, "--follow") {
			order = nil
		}
		for _, n := range order {
			if _, err := io.WriteString(in, entry(n)); err != nil {
				return
			}
		}
		for n := m.entries; slices.Contains(args, "--follow") && ctx.Err() == nil; n++ {
			sleep.For(ctx, time.Second)
			io.WriteString(in, entry(n))
		}
		in.Close()
	}()
	return out, nil
}

// wire is the site as the host reaches it, without a network between them.
type wire struct {
	*Manager
	host string
}

func (w wire) AwaitJournal(ctx context.Context, d time.Duration) (*api.JournalRequest, error) {
	return w.Await(ctx, w.host, d), ctx.Err()
}

func (w wire) SendJournal(ctx context.Context, id string, lines io.Reader) error {
	return w.Receive(ctx, w.host, id, lines, func() { lines.(io.Closer).Close() })
}

func (wire) Close() {}

// site is a store with one host, and the manager on it.
func site(t *testing.T, limits Limits) *Manager {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx,
			&api.Host{
				Schema: 1, ID: "h1", Name: "worker-0", Phase: api.InService,
				HostStatus: api.HostStatus{Availability: api.Available},
			})
		store.Hosts().Put(tx,
			&api.Host{
				Schema: 1, ID: "h2", Name: "worker-1", Phase: api.InService,
				HostStatus: api.HostStatus{Availability: api.Offline},
			})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return New(s, limits)
}

// serve runs the agent of a host until the test ends.
func serve(t *testing.T, m *Manager, start func(context.Context, ...string) (io.ReadCloser, error)) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	agent := &Agent{Site: wire{m, "h1"}, Start: start, Log: slog.New(slog.DiscardHandler)}
	go func() { ended <- agent.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// TestRead takes lines from a host's journal to an operator.
func TestRead(t *testing.T) {
	m := site(t, Limits{Bytes: 4000})
	host := &machine{entries: 1000}
	serve(t, m, host.start)
	read := func(q api.JournalQuery, enough int) (text string, err error) {
		n := 0
		err = m.Read(t.Context(), store.Actor{Name: "operator/ann"}, "worker-0", &q, func(line []byte, _ bool) error {
			text += string(line)
			n++
			if n == enough {
				return errors.New("the reader leaves")
			}
			return nil
		})
		return text, err
	}
	text, err := read(api.JournalQuery{Lines: 3, Priority: "err"}, 0)
	if err != nil || strings.Count(text, "\n") != 3 || !strings.Contains(text, "entry 970") ||
		!strings.HasSuffix(text, "entry 990\"}\n") {
		t.Errorf("the last 3 errors: %v\n%s", err, text)
	}
	text, err = read(api.JournalQuery{Lines: 5, Text: "error ENTRY 50"}, 0)
	if err != nil ||
		strings.Count(text, "\n") != 2 || !strings.HasSuffix(text, "entry 500\"}\n") {
		t.Errorf("a search for entries 50 and 500: %v\n%s", err, text)
	}
	text, err = read(api.JournalQuery{Lines: 1, Follow: true, Component: "ceph"}, 3)
	if err != nil ||
		!strings.Contains(text, "entry 1001") {
		t.Errorf("followed: %v\n%s", err, text)
	}
	if last := host.asked[len(host.asked)-1]; !slices.Contains(last, "--after-cursor=999") ||
		!slices.Contains(last, "--unit=ceph*.service") {
		t.Errorf("followed with %q", last)
	}
	text, err = read(api.JournalQuery{}, 0)
	if err != nil || !strings.Contains(text, "entry 0\"") ||
		!strings.Contains(text, `{"cut":"the size limit`) {
		t.Errorf("all of it: %v\n%s", err, text)
	}
	text, err = read(api.JournalQuery{Component: "ship"}, 0)
	if err != nil ||
		!strings.Contains(text, `{"cut":"component \"ship\" is not known`) {
		t.Errorf("another component: %v\n%s", err, text)
	}
	if _, err = read(api.JournalQuery{Units: []string{"a b"}}, 0); !api.Invalid.In(err) {
		t.Errorf("no unit: %v", err)
	}
	var lines []api.Record
	if err := m.store.View(t.Context(), func(tx *store.Tx) error {
		records, _ := store.Records().Page(tx, "", 10)
		for _, r := range records {
			lines = append(lines, *r)
		}
		return nil
	}); err != nil || len(lines) != 5 || lines[2].Actor != "operator/ann" || lines[2].Detail != "name worker-0, ceph" {
		t.Errorf("the audit record has %+v, %v", lines, err)
	}
}

// TestNobodyAnswers: the operator hears at once or soon why there is no journal.
func TestNobodyAnswers(t *testing.T) {
	m := site(t, Limits{Host: time.Millisecond})
	for host, want := range map[string]string{
		"worker-1": "it is offline", "worker-0": "the host is not polling for journal requests",
		"worker-2": "cannot find host",
	} {
		err := m.Read(t.Context(), store.Actor{Name: "operator/ann"}, host, &api.JournalQuery{}, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", host, err, want)
		}
	}
	go m.Await(t.Context(), "h1", time.Minute) // and never comes back
	err := New(m.store, Limits{Host: time.Minute}).Receive(t.Context(), "h1", "x", strings.NewReader(""), func() {})
	if !api.Gone.In(err) {
		t.Errorf("lines that nobody wants: %v", err)
	}
}

// TestLargeEntries reads past entries whose JSON is several times as long as their megabyte of text. journalctl writes
// a message with a control character as an array of numbers, and Go escapes markup.
func TestLargeEntries(t *testing.T) {
	plain := strings.Repeat("x", 1<<20)
	for name, c := range map[string]struct{ message, want string }{
		"plain":   {`"` + plain + `"`, plain},
		"markup":  {`"` + strings.Repeat("<", 1<<20) + `"`, "too large"},
		"control": {"[27" + strings.Repeat(",120", 1<<20) + "]", "too large"},
	} {
		m := site(t, Limits{})
		entries := `{"MESSAGE":"a"}` + "\n" + `{"MESSAGE":` + c.message + "}\n" + `{"MESSAGE":"b"}` + "\n"
		serve(t, m, func(context.Context, ...string) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(entries)), nil
		})
		for _, q := range []api.JournalQuery{{}, {Lines: 10}} {
			var lines []string
			err := m.Read(t.Context(), store.Actor{Name: "operator/ann"}, "worker-0", &q, func(l []byte, _ bool) error {
				lines = append(lines, string(l))
				return nil
			})
			if err != nil || len(lines) != 3 || !strings.Contains(lines[1], c.want) {
				t.Errorf("%s, %d lines: %.200q, %v", name, q.Lines, lines, err)
			}
		}
	}
}

func TestTooManyReadersOfAHost(t *testing.T) {
	m := site(t, Limits{Host: time.Millisecond})
	for i := range maxReaders {
		m.register(&session{JournalRequest: api.JournalRequest{ID: fmt.Sprint(i)}, host: "h1"})
	}
	err := m.Read(t.Context(), store.Actor{Name: "operator/ann"}, "worker-0", &api.JournalQuery{}, nil)
	if !api.Conflict.In(err) || !strings.Contains(err.Error(), "already has 4 readers") {
		t.Errorf("the fifth reader gets %v", err)
	}
	if err := m.register(&session{host: "h2"}); err != nil {
		t.Errorf("the reader of another host gets %v", err)
	}
}
