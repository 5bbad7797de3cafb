package local

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/test/scenario"
)

// host is a machine whose daemon can be killed, and whose power can be cut.
type host struct {
	t     *testing.T
	root  string
	local client.Local
	stop  func()

	mu       sync.Mutex // guards the fields below
	news     chan struct{}
	disk     map[string][]byte
	full     bool
	away     bool
	wrong    []api.Condition
	messages []api.Message
}

func newHost(t *testing.T) *host {
	h := &host{t: t, root: t.TempDir(), disk: map[string][]byte{}, news: make(chan struct{}, 1)}
	if err := os.MkdirAll(filepath.Join(h.root, "run/roost"), 0o755); err != nil {
		t.Fatal(err)
	}
	h.local.Socket = filepath.Join(h.root, api.NoticeSocket)
	h.start()
	t.Cleanup(func() { h.stop() })
	return h
}

func (h *host) Read(name string) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if b, ok := h.disk[name]; ok {
		return b, nil
	}
	return nil, fs.ErrNotExist
}

func (h *host) Write(name string, b []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer wake(h.news)
	if h.full {
		return errors.New("no space left on device")
	}
	h.disk[name] = b
	return nil
}

func (h *host) SendLog(_ context.Context, in api.HostLog) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer wake(h.news)
	if h.away {
		return errors.New("away")
	}
	for _, m := range in.Messages { // as the site does
		if n := len(h.messages); n == 0 || m.Serial > h.messages[n-1].Serial {
			h.messages = append(h.messages, m)
		}
	}
	return nil
}

func (h *host) settle(_ string, wrong []api.Condition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer wake(h.news)
	h.wrong = wrong
}

func (h *host) set(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// start starts the daemon.
func (h *host) start() {
	s := New(Config{
		Root: h.root, Host: "a", Name: "worker-0", Disk: h, Site: h, Reconcile: h.settle,
		Log: slog.New(slog.DiscardHandler),
		Conditions: func() []api.Condition {
			return []api.Condition{{Kind: "disk-failing", Entity: "host/a/disk/x", Severity: api.Major}}
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Run(ctx) // a disk that is full fails it
	}()
	h.stop = func() {
		cancel()
		<-ended
	}
}

// await waits until something is so.
func (h *host) await(what string, is func() bool) {
	h.t.Helper()
	limit := time.After(20 * time.Second)
	for {
		h.mu.Lock()
		done := is()
		h.mu.Unlock()
		if done {
			return
		}
		select {
		case <-h.news:
		case <-limit:
			h.t.Fatalf("%s: it does not come", what)
		}
	}
}

func (h *host) tell(n api.Notice) {
	h.t.Helper()
	if _, err := h.local.Notify(h.t.Context(), n); err != nil {
		h.t.Fatal(err)
	}
}

// stands waits until exactly these alarms are settled.
func (h *host) stands(entities ...string) {
	h.t.Helper()
	h.await(fmt.Sprintf("alarms %q", entities), func() bool {
		var got []string
		for _, c := range h.wrong {
			scenario.SawAlarm(h.t, c.Kind)
			got = append(got, strings.TrimPrefix(c.Entity, "host/a/program/"))
		}
		return slices.Equal(got, entities)
	})
}

func TestProgramRaisesAndClears(t *testing.T) {
	h := newHost(t)
	h.tell(api.Notice{
		Verb: api.Raise, Name: "failed", Program: "backup", Text: "status 3", Title: "Backup failed", Remedy: "Look.",
	})
	h.stands("backup/failed")
	c := h.wrong[0]
	if c.Kind != "custom" || c.Severity != api.Major || c.Text != "status 3" || c.CustomTitle != "Backup failed" ||
		c.CustomRemedy != "Look." ||
		c.Next != "roost host logs worker-0 --priority warning" || time.Since(c.Since) > time.Minute {
		t.Errorf("the site is told %+v", c)
	}
	h.tell(api.Notice{Verb: api.Raise, Name: "other", Text: "x", Expires: 100 * time.Millisecond})
	all, err := h.local.Notify(t.Context(), api.Notice{Verb: api.ListAlarms, Program: "backup"})
	if err != nil || len(all) != 1 || all[0].Name != "failed" || all[0].Program != "backup" ||
		all[0].Text != "status 3" {
		t.Errorf("the program has %+v, %v", all, err)
	}
	all, err = h.local.Notify(t.Context(), api.Notice{Verb: api.ListAlarms, Name: api.AllAlarms})
	if err != nil || !slices.ContainsFunc(all, func(n api.Notice) bool { return n.Name == "disk-failing" }) {
		t.Errorf("wrong on the host are %+v, %v", all, err)
	}
	h.stands("backup/failed") // the other one has expired
	h.tell(api.Notice{Verb: api.Clear, Name: "failed", Program: "backup"})
	h.stands()
}

// TestEndedBefore: a service clears what it raised, though it had ended before the daemon could see which one it was.
func TestEndedBefore(t *testing.T) {
	h := newHost(t) // whose /proc is empty
	h.tell(api.Notice{Verb: api.Raise, Name: "failed", Text: "x"})
	h.tell(api.Notice{Verb: api.Raise, Name: "other", Text: "x"})
	h.stands("root/failed", "root/other")
	dir := filepath.Join(h.root, "proc", strconv.Itoa(os.Getpid()))
	unit := []byte("0::/backup.service\n")
	err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "cgroup"), unit, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	h.tell(api.Notice{Verb: api.Clear, Name: "failed"})
	h.stands("root/other")
	h.tell(api.Notice{Verb: api.Raise, Name: "other", Text: "y"})
	h.stands("backup/other")
}

// TestNothingIsLost kills the daemon, cuts the power and fills the disk, while the site is away.
func TestNothingIsLost(t *testing.T) {
	h := newHost(t)
	h.set(func() { h.away = true })
	h.tell(api.Notice{Verb: api.Raise, Name: "a", Program: "p", Text: "x"})
	h.tell(api.Notice{Verb: api.Log, Program: "p", Text: "first"})
	h.await("the disk", func() bool { return strings.Contains(string(h.disk[savedFile]), "first") })
	h.set(func() { h.full = true })
	h.tell(api.Notice{Verb: api.Raise, Name: "b", Program: "p", Text: "x"})
	h.tell(api.Notice{Verb: api.Clear, Name: "a", Program: "p"})
	h.tell(api.Notice{Verb: api.Log, Program: "p", Text: "second"})
	h.stop() // as if killed: nothing more reaches the disk
	h.set(func() { h.wrong = nil })
	h.start()
	h.stands("p/b")
	h.set(func() { h.full = false })
	h.tell(api.Notice{Verb: api.Raise, Name: "c", Program: "p", Text: "x"})
	h.stop()
	if err := os.Remove(filepath.Join(h.root, journalFile)); err != nil { // the machine restarts
		t.Fatal(err)
	}
	h.start()
	h.stands("p/b", "p/c")
	h.set(func() { h.away = false })
	h.await("messages", func() bool { return len(h.messages) >= 2 })
	if m := h.messages; len(m) != 2 || m[0].Text != "first" || m[1].Text != "second" || m[0].Serial >= m[1].Serial {
		t.Errorf("the site gets %+v", m)
	}

	// The power is cut when the site has a message that the disk does not have.
	h.await("the disk", func() bool { return !strings.Contains(string(h.disk[savedFile]), "second") })
	old := h.disk[savedFile]
	h.tell(api.Notice{Verb: api.Log, Program: "p", Text: "third"})
	h.await("the third", func() bool { return len(h.messages) == 3 })
	h.stop()
	h.set(func() { h.disk[savedFile] = old })
	if err := os.Remove(filepath.Join(h.root, journalFile)); err != nil {
		t.Fatal(err)
	}
	h.start()
	h.tell(api.Notice{Verb: api.Log, Program: "p", Text: "fourth"})
	h.await("the fourth", func() bool { return len(h.messages) == 4 })
}

// TestStorm has one program raise and log more than anybody can read, without ever reading an answer.
func TestStorm(t *testing.T) {
	h := newHost(t)
	h.tell(api.Notice{Verb: api.Raise, Name: "quiet", Program: "other", Text: "x"})
	conn, err := net.Dial("unix", h.local.Socket)
	if err != nil {
		t.Fatal(err)
	}
	out := bufio.NewWriter(conn)
	const many = 20_000
	for i := range many {
		fmt.Fprintf(out, "RAISE=a%d\nPROGRAM=storm\nTEXT=x\n\nLOG=message %d\nPROGRAM=storm\n\n", i, i)
	}
	if err := errors.Join(out.Flush(), conn.Close()); err != nil {
		t.Fatal(err)
	}
	h.await("the last message", func() bool {
		return strings.Contains(string(h.disk[savedFile]), fmt.Sprintf("message %d", many-1))
	})
	h.await("the alarms", func() bool {
		for _, c := range h.wrong {
			scenario.SawAlarm(t, c.Kind)
		}
		merged := slices.ContainsFunc(h.wrong, func(c api.Condition) bool { return c.Kind == "alarms-merged" })
		quiet := slices.ContainsFunc(h.wrong, func(c api.Condition) bool {
			return strings.HasSuffix(c.Entity, "other/quiet")
		})
		return merged && quiet && len(h.wrong) == maxProgramAlarms+2
	})
	h.await("messages", func() bool { return len(h.messages) >= programLogBurst })
	if len(h.messages) != programLogBurst {
		t.Errorf("the site gets %d messages, want %d", len(h.messages), programLogBurst)
	}
}

// TestCrowd: each of many reports is taken that a program makes at once, as when they waited for the daemon.
func TestCrowd(t *testing.T) {
	h := newHost(t)
	var all []net.Conn
	for i := range maxCallerConnections + 20 {
		conn, err := net.Dial("unix", h.local.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "RAISE=a%d\nPROGRAM=p\nTEXT=x\n\n", i)
		all = append(all, conn)
	}
	for i, conn := range all {
		if got, err := bufio.NewReader(conn).ReadString('\n'); got != "OK\n" {
			t.Fatalf("report %d is answered with %q, %v", i, got, err)
		}
	}
}

// TestMerged: what is too much is counted, and the newest and the gravest are kept.
func TestMerged(t *testing.T) {
	b := newState()
	now := time.Now()
	for i := range programLogBurst + 50 {
		n := &api.Notice{Verb: api.Log, Text: fmt.Sprint(i)}
		if i == programLogBurst+10 {
			n.Severity = api.Critical
		}
		if err := b.handle("p", n, now); err != nil {
			t.Fatal(err)
		}
	}
	b.review(now.Add(programLogInterval))
	_, all := b.unsent(maxUnsent)
	if last := all[len(all)-1]; len(all) != programLogBurst+1 || last.More != 49 || last.Text != "149" ||
		last.Severity != api.Critical {
		t.Errorf("there are %d messages, the last one is %+v", len(all), last)
	}
}

func TestJudge(t *testing.T) {
	for _, test := range []struct {
		uid           uint32
		unit, program string
		want          string // empty: refused
	}{
		{0, "", "", "root"},
		{0, "cron", "", "cron"},
		{0, "cron", "backup", "backup"},
		{1, "", "x", "daemon:x"},
		{61200, "web", "", "web"},
		{61200, "web", "cron", "web:cron"},
		{61200, "web", "web:cron", "web:cron"},
		{1000, "user@1000", "", ""},
		{65534, "", "", ""},
	} {
		who, err := authorize(test.uid, test.unit)
		got := ""
		if err == nil {
			got = who.program(&api.Notice{Program: test.program})
		}
		if got != test.want {
			t.Errorf("user %d of unit %q writes as %q, %v; want %q", test.uid, test.unit, got, err, test.want)
		}
	}
}

func TestUnitOf(t *testing.T) {
	root := t.TempDir()
	for text, want := range map[string]string{
		"0::/system.slice/cron.service\n":                                      "cron",
		"0::/system.slice/system-backup.slice/backup@a.service\n":              "backup@a",
		"0::/user.slice/user-0.slice/session-3.scope\n":                        "",
		"0::/user.slice/user-33.slice/user@33.service/app.slice/ssh.service\n": "user@33",
		"": "",
	} {
		dir := filepath.Join(root, "proc/7")
		if err := errors.Join(
			os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "cgroup"), []byte(text), 0o644),
		); err != nil {
			t.Fatal(err)
		}
		if got := unitOf(root, 7); got != want {
			t.Errorf("%q is unit %q, want %q", text, got, want)
		}
	}
}
