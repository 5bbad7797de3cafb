package chrony

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
)

func placementOf(managers ...string) *api.Placement {
	p := &api.Placement{}
	for _, name := range managers {
		p.Managers = append(p.Managers, api.Instance{Host: name, Address: name + ".example"})
	}
	return p
}

func TestSources(t *testing.T) {
	three := placementOf("a", "b", "c")
	three.Monitors = api.Instances{three.Managers[1], {Host: "w", Address: "w.example"}}
	for _, test := range []struct {
		name, host     string
		atStart        *api.Placement
		serves         bool
		older, younger string
	}{
		{"oldest after a boot", "a", three, true, "", "b c w"},
		{"oldest while the site grows", "a", placementOf("a"), true, "", ""},
		{"second", "b", three, true, "a", "c w"},
		{"witness with a monitor", "w", three, true, "a b c", ""},
		{"worker", "x", three, false, "a b c w", ""},
	} {
		p := planOf(test.host, three, test.atStart)
		names := func(list []string) string { return strings.ReplaceAll(strings.Join(list, " "), ".example", "") }
		if p.serves != test.serves || names(p.older) != test.older || names(p.younger) != test.younger {
			t.Errorf("%s: plan is %+v", test.name, p)
		}
		if serves := strings.Contains(p.settings().Text, "\nallow\n"); serves != test.serves {
			t.Errorf("%s: settings are\n%s", test.name, p.settings().Text)
		}
	}
}

func TestInitialStep(t *testing.T) {
	const chronyd = `chronyd() { if [ $3 = -Q ]; then echo "$REPORT" >&2; else echo "$*"; fi; }; `
	for report, want := range map[string]string{
		"System clock wrong by 3600.000000 seconds (ignored)":  "-t 8 -q server b iburst maxsamples 1\n",
		"System clock wrong by -3600.000000 seconds (ignored)": "-t 8 -q minsources 2 server b iburst maxsamples 1\n",
		"Timeout reached": "",
	} {
		t.Setenv("REPORT", report)
		out, err := exec.Command("sh", "-c", chronyd+plan{younger: []string{"b"}}.initialStep("chronyd")).Output()
		if err != nil || string(out) != want {
			t.Errorf("after %q it runs %q, want %q: %v", report, out, want, err)
		}
	}
}

// machine records the units that run.
type machine struct {
	started map[string]time.Time
	starts  int
	sources string
	pending bool // ExecStartPre is running
}

func (m *machine) UnitState(_ context.Context, unit string) (string, error) {
	if m.pending {
		return "activating", nil
	}
	if m.started[unit].IsZero() {
		return "inactive", nil
	}
	return "active", nil
}

func (m *machine) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	return m.started[unit], nil
}

func (m *machine) StartUnit(_ context.Context, unit string) error {
	m.started[unit] = time.Now()
	m.starts++
	return nil
}

func (m *machine) StopUnit(_ context.Context, unit string) error {
	delete(m.started, unit)
	return nil
}

func (m *machine) Addresses() []string { return nil }

func (m *machine) Run(context.Context, []byte, string, ...string) ([]byte, error) {
	return []byte(m.sources), nil
}

func TestReconcile(t *testing.T) {
	m := &machine{started: map[string]time.Time{}, sources: "^,?,192.0.2.1,0,7,0,4294967295,0.0,0.0,0.0\n"}
	config := &spec.Config{}
	placement := placementOf("a")
	config.Ceph = &spec.Ceph{}
	config.NTP = []string{"192.0.2.1"}
	h := &Agent{
		Root: t.TempDir(), Machine: m, ID: "a", atStart: placement,
		Config:    func() (*spec.Config, error) { return config, nil },
		Placement: func() *api.Placement { return placement },
	}
	expect := func(when string, starts int, synchronized bool, running ...string) {
		t.Helper()
		h.polled = time.Time{}
		if err := h.reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		stopped := func(unit string) bool { return m.started[unit].IsZero() }
		if m.starts != starts || len(m.started) != len(running) || slices.ContainsFunc(running, stopped) ||
			linux.Exists(h.path(linux.ChronyDir+"/synchronized")) != synchronized {
			t.Fatalf("%s: %d starts, running %v", when, m.starts, m.started)
		}
	}
	expect("one controller", 0, false)
	placement = placementOf("a", "b")
	m.pending = true
	expect("during the initial step", 0, false)
	m.pending = false
	expect("two controllers", 1, false, unitName)
	if text, err := os.ReadFile(h.path(settingsFile)); !strings.Contains(string(text), "server 192.0.2.1 iburst") {
		t.Errorf("settings are %q: %v", text, err)
	}
	expect("no server responds", 1, false, unitName)
	m.sources += "^,*,192.0.2.2,2,6,377,12,0.0,0.0,0.0\n"
	expect("a server responds", 1, true, unitName)
	if err := linux.Replace(h.path(linux.PTPFile), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	delete(m.started, unitName)
	expect("with PTP", 2, true, unitName)
	settings, _ := os.ReadFile(h.path(settingsFile))
	unit, _ := os.ReadFile(h.path("run/systemd/system/" + unitName))
	if string(settings) != "cmdport 0\nallow\nlocal stratum 6\n" || !strings.Contains(string(unit), " -x") ||
		strings.Contains(string(unit), "CAP_SYS_TIME") {
		t.Errorf("with PTP, chrony must only serve the time:\n%s%s", settings, unit)
	}
	config.Ceph = nil
	expect("without Ceph", 3, false, timesyncd)
	expect("still without Ceph", 3, false, timesyncd)
}

// FuzzLeasedServers checks that a DHCP server cannot add directives or options to chrony.conf.
func FuzzLeasedServers(f *testing.F) {
	f.Add("OPER_STATE=routable\nNTP=192.0.2.1 2001:db8::1 allow #\nDNS=192.0.2.2\n")
	f.Fuzz(func(t *testing.T, state string) {
		for _, server := range leasedServers(state) {
			if strings.ContainsAny(server, " \t\r\n#lw") {
				t.Errorf("server %q", server)
			}
		}
	})
}
