package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote/remotetest"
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

// serve returns a manager whose site has the host worker-0, with a journalctl.
func serve(t *testing.T, start func(context.Context, ...string) (io.ReadCloser, error)) (Manager, *store.Store) {
	site := remotetest.New(t, time.Minute)
	site.Serve(t, (&Agent{Start: start}).Serve)
	return Manager{Broker: site.Broker}, site.Store
}

// TestRead takes lines from a host's journal to an operator.
func TestRead(t *testing.T) {
	host := &machine{entries: 1000}
	m, records := serve(t, host.start)
	m.maxBytes = 4000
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
	if err := records.View(t.Context(), func(tx *store.Tx) error {
		records, _ := store.Records().Page(tx, "", 10)
		for _, r := range records {
			lines = append(lines, *r)
		}
		return nil
	}); err != nil || len(lines) != 5 || lines[2].Actor != "operator/ann" || lines[2].Detail != "name worker-0, ceph" {
		t.Errorf("the audit record has %+v, %v", lines, err)
	}
}

// TestRecordingsAreSeparate: only a request for the recordings reads their namespace.
func TestRecordingsAreSeparate(t *testing.T) {
	host := &machine{}
	m, _ := serve(t, host.start)
	for i, recordings := range []bool{false, true} {
		m.Recordings = recordings
		query := &api.JournalQuery{Units: []string{"--namespace=*"}}
		if err := m.Read(t.Context(), store.Actor{Name: "operator/ann"}, "worker-0", query, nil); err != nil {
			t.Fatal(err)
		}
		isNamespace := func(arg string) bool { return strings.HasPrefix(arg, "--namespace") }
		if slices.ContainsFunc(host.asked[i], isNamespace) != recordings {
			t.Errorf("recordings %t: journalctl %q", recordings, host.asked[i])
		}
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
		entries := `{"MESSAGE":"a"}` + "\n" + `{"MESSAGE":` + c.message + "}\n" + `{"MESSAGE":"b"}` + "\n"
		m, _ := serve(t, func(context.Context, ...string) (io.ReadCloser, error) {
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
