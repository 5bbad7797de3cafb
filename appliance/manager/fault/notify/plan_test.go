package notify

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/store"
	"roost/test/scenario"
)

// judge returns a command of a Debian package that make test unpacks, and that ends with the test.
func judge(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	root := scenario.Programs(t, "monitoring") + "/usr"
	path := filepath.Join(root, program)
	libraries, err := filepath.Glob(filepath.Join(root, "lib", "*-linux-gnu"))
	if err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), path, args...)
	c.Env = append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(libraries, ":"), "SNMP_PERSISTENT_DIR="+t.TempDir(),
		"SNMPCONFPATH=/nowhere")
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	c.WaitDelay = 10 * time.Second
	// Servers write their state as they end, so they must be gone before the test's directories are removed.
	t.Cleanup(func() { c.Wait() })
	return c
}

// freeUDP returns a port of the loopback that nobody uses now.
func freeUDP(t *testing.T) string {
	t.Helper()
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return c.LocalAddr().String()
}

var disk = api.AlarmNotice{
	ID: "9c1f03be77d2a410", Kind: "disk-failing", Severity: api.Major, Entity: "host/3f/disk/S6X",
	Name:  "worker-0/disk/S6X",
	Title: "Disk is failing", Text: "worker-0: disk S6X has 4 % of its spare blocks left",
	Remedy: "Order a disk of at least this size.",
	Next:   "roost host health worker-0", Raised: time.Date(2026, 12, 20, 3, 36, 7, 0, time.UTC),
}

// TestSnmptrapd has Debian's receiver acknowledge informs and read traps by our MIB.
func TestSnmptrapd(t *testing.T) {
	dir := t.TempDir()
	at := freeUDP(t)
	mibs, err := filepath.Abs("testdata/mibs")
	ours, _ := filepath.Abs("../mib")
	config := filepath.Join(dir, "snmptrapd.conf")
	if err == nil {
		err = os.WriteFile(config, []byte("authCommunity log hunter2\nformat2 %W %v\\n\n"), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	c := judge(t, "sbin/snmptrapd", "-f", "-n", "-Lo", "-C", "-c", config, "-M", mibs+":"+ours, "-m", "ROOST-MIB",
		"udp:"+at)
	var noise bytes.Buffer
	c.Stderr = &noise
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for !strings.Contains(lines.Text(), "NET-SNMP version") { // then it listens
		if !lines.Scan() {
			t.Fatalf("snmptrapd does not start: %s", &noise)
		}
	}
	r := newRig(t)
	to := &api.Receiver{Type: api.SNMP, URL: "snmp://" + at, Secret: "hunter2"}
	n := &api.Notification{ID: "1", Site: "harbour", Change: raised, Alarm: &disk, More: 30}
	if err := r.messages.send(t.Context(), to, n); err != nil {
		t.Fatalf("informs are not acknowledged: %v; %s", err, &noise)
	}
	to.Trap = true
	if err := r.messages.send(t.Context(), to, &api.Notification{ID: "2", Site: "harbour", Change: test}); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"ROOST-MIB::roostAlarmRaisedNote", `ROOST-MIB::roostSite.0 = STRING: "harbour"`,
		"ROOST-MIB::roostAlarmSeverity.0 = INTEGER: major(3)",
		`ROOST-MIB::roostAlarmText.0 = STRING: "worker-0: disk S6X has 4 % of its spare blocks left"`,
		`ROOST-MIB::roostAlarmRaised.0 = STRING: "2026-12-20T03:36:07Z"`, "ROOST-MIB::roostAlarmsMoreNote",
		"ROOST-MIB::roostAlarmsMore.0 = Gauge32: 30", "ROOST-MIB::roostTestNote",
	}
	var text strings.Builder
	for len(want) > 0 && lines.Scan() {
		text.WriteString(lines.Text() + "\n")
		for len(want) > 0 && strings.Contains(text.String(), want[0]) {
			want = want[1:]
		}
	}
	if len(want) > 0 {
		t.Errorf("snmptrapd does not read %q in\n%s%s", want, &text, &noise)
	}
	to.Secret = "wrong"
	to.Trap = false
	if err := r.messages.send(t.Context(), to, n); err == nil || strings.Contains(err.Error(), "wrong") {
		t.Errorf("with a wrong community: %v", err)
	}
}

// TestAlertmanager has Debian's Alertmanager take an alarm and its end, across an hour in which it was away;
// then with wrong clocks, a change of severity, a heartbeat, and without quorum.
func TestAlertmanager(t *testing.T) {
	dir := t.TempDir()
	at := linuxtest.Port(t)
	config := filepath.Join(dir, "alertmanager.yml")
	if err := os.WriteFile(
		config, []byte("route: {receiver: nobody}\nreceivers: [{name: nobody}]\n"), 0o644,
	); err != nil {
		t.Fatal(err)
	}
	c := judge(
		t, "bin/prometheus-alertmanager", "--config.file="+config, "--storage.path="+dir, "--web.listen-address="+at,
		"--cluster.listen-address=",
	)
	if os.Getuid() != 0 {
		t.Skip("needs root, for a mount namespace in which Alertmanager finds its templates")
	}
	share := filepath.Join(filepath.Dir(filepath.Dir(c.Path)), "share")
	c.Args = append([]string{
		"unshare", "--mount", "sh", "-c",
		`mount -t overlay overlay -o "lowerdir=$0:/usr/share" /usr/share && exec "$@"`, share,
	}, c.Args...)
	path, err := exec.LookPath("unshare")
	if err != nil {
		t.Fatal(err)
	}
	c.Path = path
	log, err := c.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	r.clock = time.Now().Add(-2 * time.Hour)
	r.add("am", api.Receiver{Type: api.Alertmanager, URL: "http://" + at})
	r.wrong(stopped)
	r.after(time.Hour, 10*time.Minute)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	var noise strings.Builder
	for lines := bufio.NewScanner(log); !strings.Contains(noise.String(), "Listening on"); {
		if !lines.Scan() {
			t.Fatalf("Alertmanager does not start: %s", &noise)
		}
		noise.WriteString(lines.Text() + "\n")
	}
	r.after(time.Since(r.clock), time.Since(r.clock))
	active := func() string {
		out, err := judge(t, "bin/amtool", "--alertmanager.url=http://"+at, "alert", "query", "-o", "json").Output()
		if err != nil {
			t.Fatalf("amtool: %v; %s", err, &noise)
		}
		var alerts []struct {
			Labels, Annotations map[string]string
		}
		if err := json.Unmarshal(out, &alerts); err != nil {
			t.Fatalf("%v in %s", err, out)
		}
		var names []string
		for _, a := range alerts {
			names = append(names,
				fmt.Sprintf("%s %s %s", a.Labels["severity"], a.Labels["alertname"], a.Annotations["description"]))
		}
		slices.Sort(names)
		return strings.Join(names, ", ")
	}
	if got, want := active(), "critical ceph-stopped nothing can be read"; got != want {
		t.Errorf("Alertmanager knows %q, want %q; %s", got, want, &noise)
	}
	r.wrong()
	r.after(2*time.Minute, 30*time.Second)
	if got := active(); got != "" {
		t.Errorf("after its end Alertmanager knows %q", got)
	}
	judgeAlerts(t, r, "http://"+at, active)
	if _, err := r.messages.Test(context.WithoutCancel(t.Context()), ann, "am"); err != nil {
		t.Error(err)
	}
}

func judgeAlerts(t *testing.T, r *rig, url string, active func() string) {
	want := func(when, want string) {
		t.Helper()
		if got := active(); got != want {
			t.Errorf("%s Alertmanager knows %q, want %q", when, got, want)
		}
	}
	const critical, years = "critical ceph-stopped nothing can be read", 5 * 365 * day
	r.update(func(tx *store.Tx) { store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"}) })
	for _, skews := range [][2]time.Duration{{-time.Hour, -time.Hour}, {years, 0}, {0, -years}} {
		r.skew = skews[0]
		r.wrong(stopped)
		r.after(2*time.Minute, time.Minute)
		want(fmt.Sprint("with a clock that is off by ", r.skew), critical)
		r.skew = skews[1]
		r.after(2*time.Minute, time.Minute)
		want(fmt.Sprint("after a step to ", r.skew), critical)
		r.wrong()
		r.after(3*time.Minute, time.Minute)
		want(fmt.Sprint("after the alarm's end at ", r.skew), "")
	}
	r.skew = 0
	r.after(2*time.Hour, 2*time.Hour) // so that the alarm is not unstable
	major := stopped
	major.Severity = api.Major
	r.wrong(major)
	r.after(2*time.Minute, time.Minute)
	r.wrong(stopped, second)
	r.after(2*time.Minute, time.Minute)
	want("after the alarm got worse", critical+", critical custom "+second.Text)

	// The majority resolves the second alarm, which the copy of the isolated controller still has.
	to := &api.Receiver{Type: api.Alertmanager, URL: url}
	now := time.Now()
	over := &api.Alarm{Condition: second, Name: "ceph", State: api.Cleared, Raised: now.Add(-time.Hour), Cleared: now}
	if err := r.messages.alert(t.Context(), to, []alert{alertOf(over, "lab", now)}, now); err != nil {
		t.Fatal(err)
	}
	updated := func() time.Time {
		var list []struct {
			Labels    map[string]string
			UpdatedAt time.Time
		}
		got, err := r.messages.callAlerts(t.Context(), to, "GET", "?filter=alertname%3D%22ceph-stopped%22", nil)
		if err != nil || json.Unmarshal(got.body, &list) != nil || len(list) != 1 {
			t.Fatalf("%v: alerts are %+v", err, list)
		}
		return list[0].UpdatedAt
	}
	before := updated()
	o := r.messages.Outage("c1", nil)
	r.outage(o, true, 2*time.Minute)
	want("without quorum", critical+", critical quorum-lost as seen from c1: c2 and c3 cannot be reached")
	if !updated().After(before) {
		t.Error("without quorum an active alert is left to expire")
	}
	r.outage(o, false, time.Minute)
	want("with quorum again", critical)

	r.wrong()
	r.after(3*time.Minute, time.Minute)
	r.add("am", api.Receiver{Type: api.Alertmanager, URL: url, Heartbeat: true})
	r.after(time.Minute, time.Minute)
	want("with heartbeats", "none roost-heartbeat ")
}
