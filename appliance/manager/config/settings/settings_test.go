package settings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/test/scenario"
)

// host is an agent on a directory, with a model of systemd and of the programs.
type host struct {
	*Agent
	t          *testing.T
	running    map[string]time.Time
	calls      []string
	pmc        string
	conditions []api.Condition
}

func newHost(t *testing.T) *host {
	h := &host{t: t, running: map[string]time.Time{timesyncd: {}}}
	h.Agent = &Agent{
		Root: t.TempDir(), Machine: h, Host: "h", SyslogError: func() error { return nil },
		Reconcile: func(_ string, list []api.Condition) { h.conditions = list }, Log: slog.New(slog.DiscardHandler),
	}
	var err error
	h.State, err = durable.Open(h.path(linux.StateDir), 0o600)
	h.must(err)
	return h
}

func (h *host) Addresses() []string { return nil }

func (h *host) UnitState(_ context.Context, unit string) (string, error) {
	if _, ok := h.running[unit]; ok {
		return "active", nil
	}
	return "inactive", nil
}

func (h *host) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	return h.running[unit], nil
}

func (h *host) StartUnit(_ context.Context, unit string) error {
	h.running[unit] = time.Now()
	h.calls = append(h.calls, unit)
	return nil
}

func (h *host) StopUnit(_ context.Context, unit string) error { delete(h.running, unit); return nil }

func (h *host) RunUnit(ctx context.Context, _ string) error {
	return Kernel{Root: h.Root, Contained: h.Contained, Run: h.Run}.Apply(ctx)
}

func (h *host) Run(_ context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	switch program {
	case "pmc":
		return []byte(h.pmc), nil
	case "modinfo":
		return []byte("max_part:number of partitions (int)\n"), nil
	case "modprobe":
		h.write("sys/module/"+args[0]+"/initstate", "live")
	}
	h.calls = append(h.calls, args[0])
	return nil, nil
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) write(name, text string) { h.must(linux.Replace(h.path(name), []byte(text), 0o644)) }

func (h *host) read(name string) string {
	text, _ := os.ReadFile(h.path(name))
	return strings.TrimSpace(string(text))
}

func (h *host) equal(got any, want string) {
	h.t.Helper()
	if fmt.Sprint(got) != want {
		h.t.Errorf("got %v, want %s", got, want)
	}
}

// apply expects a text among the host's error and conditions, or neither if want is empty.
func (h *host) apply(s spec.System, want string) {
	h.t.Helper()
	h.reconcile(h.t.Context(), &spec.Config{Shared: spec.Shared{System: s}})
	var r api.Report
	h.must(h.Report(h.t.Context(), &r))
	got := r.ConfigError
	for _, c := range h.conditions {
		scenario.SawAlarm(h.t, c.Kind)
		got += c.Kind + c.Text
	}
	if !strings.Contains(got, want) || want == "" && got != "" {
		h.t.Errorf("got %q, want %q", got, want)
	}
}

func (h *host) boot(initrd string) {
	h.must(errors.Join(os.RemoveAll(h.path("run")), os.RemoveAll(h.path("sys")), os.RemoveAll(h.path("etc"))))
	h.write("sys/module/"+initrd+"/initstate", "live")
	h.kernel = ""
	h.must(h.RunUnit(h.t.Context(), kernelUnit))
}

func TestNoSettings(t *testing.T) {
	h := newHost(t)
	h.must(Render(h.Root, &spec.Config{}))
	h.apply(spec.System{}, "")
	h.equal([]any{h.calls, h.exists("run"), h.exists("etc")}, "[[] false false]")
	h.SyslogError = func() error { return errors.New("refused") }
	h.apply(spec.System{}, "log-receiver-lost: refused")
}

func TestSysctl(t *testing.T) {
	h := newHost(t)
	h.write("proc/sys/vm/b", "60")
	h.apply(spec.System{Sysctl: map[string]string{"vm.b": "1"}}, "")
	both := spec.System{Sysctl: map[string]string{"vm.a": "1", "vm.b": "2"}}
	h.apply(both, `cannot set sysctl "vm.a"`)
	h.equal(h.read("proc/sys/vm/b"), "2")
	h.write("proc/sys/vm/a", "1") // it appears, and systemd sets it
	h.apply(both, "")
	h.apply(spec.System{}, "the removal of sysctl vm.a")
	h.equal(h.read("proc/sys/vm/b")+h.read(sysctlFile)+h.read(linux.StateDir+"/"+kernelSpecFile), "60")
	h.equal(h.calls, "[--prefix=vm.b]")
}

func TestModules(t *testing.T) {
	h := newHost(t)
	nbd := func(option string) spec.System {
		return spec.System{Modules: []spec.Module{{Name: "nbd", Options: []string{option}}}}
	}
	h.apply(nbd("max_prat=1"), `no option "max_prat"`)
	h.apply(nbd("max_part=1"), "")
	h.equal(h.read(modprobeFile), "options nbd max_part=1")
	h.apply(spec.System{}, "the removal of module nbd")
	h.apply(nbd("max_part=1"), "")
	h.apply(nbd("max_part=2"), "the options of module nbd")
	h.equal(h.calls, "[nbd]")
	h.boot("nvme")
	h.apply(nbd("max_part=2"), "")
	h.boot("nbd")
	h.apply(nbd("max_part=2"), "the initrd loads it")
	h.equal(h.conditions, "[]")
}

func TestContainer(t *testing.T) {
	h := newHost(t)
	h.Contained = true
	h.write(ptp4l, "")
	h.write("proc/sys/vm/a", "0")
	h.write("proc/sys/net/a", "0")
	h.apply(spec.System{
		Sysctl: map[string]string{"vm.a": "1", "net.a": "1"}, Modules: []spec.Module{{Name: "nbd"}},
		PTP: &spec.PTP{Interface: "eth0"},
	}, "")
	h.equal([]any{h.read("proc/sys/vm/a"), h.read(sysctlFile), h.calls}, "[0 -net.a = 1 [roost-ptp4l.service]]")
	h.equal(strings.Contains(h.read(linux.PTPFile), "free_running 1"), "true")
	h.equal(strings.Contains(h.read("run/systemd/system/"+ptpUnit), "CAP_SYS_TIME"), "false")
}

func TestTimeZone(t *testing.T) {
	h := newHost(t)
	h.Controller = true
	h.write(localtime, "of the recipe")
	tokyo := spec.System{TimeZone: "Asia/Tokyo"}
	h.apply(tokyo, "tzdata")
	h.write(linux.ZoneDir+"/Asia/Tokyo", "JST")
	h.apply(tokyo, "restart-required")
	h.equal(h.read(localtime), "JST")
	h.write(linux.ZoneDir+"/tzdata.zi", "L Asia/Tokyo Japan\n")
	h.apply(spec.System{TimeZone: "Japan"}, "restart-required")
	h.equal(h.read(localtime), "JST")
	h.apply(spec.System{}, "")
	h.equal(h.read(localtime), "of the recipe")
}

func TestContainerdRestartsOnce(t *testing.T) {
	h := newHost(t)
	h.running["containerd.service"] = time.Time{}
	for range 2 {
		h.apply(spec.System{Proxy: &spec.Proxy{URL: "http://p.example"}}, "")
	}
	h.equal(h.calls, "[containerd.service]")
}

func TestPTP(t *testing.T) {
	h := newHost(t)
	units := func() []string { return slices.Sorted(maps.Keys(h.running)) }
	s := spec.System{PTP: &spec.PTP{Interface: "eno1"}}
	h.apply(s, "no linuxptp")
	h.equal(units(), "[systemd-timesyncd.service]")
	h.write(ptp4l, "")
	h.running[chrony] = time.Now()
	h.apply(s, "")
	h.equal(units(), "[roost-phc2sys.service roost-ptp4l.service]")
	for _, step := range []struct {
		port            string
		ingress, offset int
		want            string
	}{
		{"LISTENING", 0, 0, "clock-source-lost"}, {"UNCALIBRATED", 1, 0, "clock-source-lost"}, {"SLAVE", 2, 99e3, ""},
		{"SLAVE", 3, -101e3, "clock-offset-high"}, {"SLAVE", 3, 0, "clock-source-lost"}, {"SLAVE", 4, 0, ""},
	} {
		h.ptp.at = time.Now().Add(-sourceTimeout)
		h.pmc = fmt.Sprintf("portState %s\ningress_time %d\nmaster_offset %d\n", step.port, step.ingress, step.offset)
		h.apply(s, step.want)
	}
	h.equal(len(h.calls), "2")
	s.PTP.Timestamping = "software"
	h.apply(s, "")
	h.equal(units(), "[roost-ptp4l.service]")
	h.apply(spec.System{}, "")
	h.equal([]any{units(), h.exists(linux.PTPFile)}, "[[systemd-timesyncd.service] false]")
}

func FuzzParsePMC(f *testing.F) {
	f.Add("sending: GET TIME_STATUS_NP\n\t\tmaster_offset              -12\n\t\tportState               SLAVE\n")
	f.Fuzz(func(t *testing.T, text string) {
		if s := parsePMC(text + "\nmaster_offset 7"); s.offset != 7 || !strings.Contains(text, s.port) {
			t.Errorf("got %+v", s)
		}
	})
}

func TestSettingsThatCrash(t *testing.T) {
	k := Kernel{Root: t.TempDir()}
	applied := ""
	for _, settings := range []string{"a", "a", "a", "X", "X", "X", "b"} {
		var boot sync.WaitGroup
		boot.Go(func() {
			_ = k.attempt(settings, func() error {
				applied += settings
				if settings == "X" {
					runtime.Goexit()
				}
				return nil
			})
		})
		boot.Wait()
	}
	if applied != "aaaXXb" {
		t.Errorf("applied %s", applied)
	}
}
