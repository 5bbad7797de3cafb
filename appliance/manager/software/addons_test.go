package software

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
	"roost/images/durable"
	"roost/test/scenario"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/boot/boottest"
)

func TestUpdateNeedsAddons(t *testing.T) {
	m, s, releases := cloudSite(t)
	write(t, s, func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "w0")
		h.Software.Running.Declaration.Addons = []string{"nosmt"}
		store.Hosts().Put(tx, h)
		store.Configs().PutAs(tx, "w0", &spec.Config{Schema: 1, Shared: spec.Shared{KernelAddons: []string{"nosmt"}}})
	})
	if got := planOf(t, m, "11"); !strings.Contains(got, `no kernel add-on "nosmt", nor any other, and host w0`) {
		t.Error(got)
	}
	releases["11"].Declaration.Addons = []string{"nosmt"}
	if got := planOf(t, m, "11"); strings.Contains(got, "cannot") {
		t.Error(got)
	}
	write(t, s, func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "w0")
		h.Software.Running.Declaration.Addons = []string{"isolate-except-0"}
		store.Hosts().Put(tx, h)
		c := &spec.Config{Schema: 1}
		c.CPU = spec.CPUAllocation{Platform: "0", Isolate: true}
		store.Configs().PutAs(tx, "w0", c)
	})
	if got := planOf(t, m, "11"); !strings.Contains(got, `no kernel add-on "isolate-except-0", only nosmt`) {
		t.Error(got)
	}
}

type bootedHost struct {
	updater.Host
	facts updater.Facts
}

func (h *bootedHost) Facts(context.Context) (updater.Facts, error) { return h.facts, nil }

// TestAddonAgent selects an add-on with which the host does not reach its site.
func TestAddonAgent(t *testing.T) {
	journal, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	esp := &boottest.Partition{}
	host := &bootedHost{}
	vars := boot.Variables{Dir: t.TempDir()}
	_, data := boottest.UKI("edge", "1")
	esp.Put("edge_1.efi", data)
	selected := []string{"a"}
	log := slog.New(slog.DiscardHandler)
	engine := &updater.Updater{
		Journal: journal, Boot: esp, Host: host, Log: log, Declaration: &images.Declaration{Addons: []string{"a"}},
		Addons: updater.Addons{
			Available: images.Addons{{Name: "a", File: []byte("a")}},
			Selected:  func() ([]string, error) { return selected, nil },
		},
	}
	var agent *AddonAgent
	var conditions []api.Condition
	var restart func(context.Context) error
	restart = func(context.Context) error {
		file, _, _ := esp.PowerOn(1, 1, func(string) boot.Outcome { return boot.Up })
		set := vars.SetStarted(file)
		started, err := vars.Started()
		host.facts = updater.Facts{Boot: host.facts.Boot + "+", Started: started}
		agent = &AddonAgent{
			Engine: engine, Restart: restart, Log: log,
			Reach:     func(context.Context) error { return errors.New("no route") },
			Reconcile: func(_ string, list []api.Condition) { conditions = list },
		}
		return errors.Join(set, err)
	}
	expect := func(err error, want string) {
		t.Helper()
		got := ""
		for _, c := range conditions {
			got += c.Text
			scenario.SawAlarm(t, c.Kind)
		}
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	expect(restart(t.Context()), "")
	expect(agent.Before(restart)(t.Context()), "change to [a] at the next restart")
	expect(agent.Sync(t.Context()), "")
	if agent.Decided() {
		t.Error("the trial ended early")
	}
	host.facts.Uptime = time.Hour
	for range 3 {
		expect(agent.Sync(t.Context()), "[a] were rolled back, because the host did not reach its site: no route")
	}
	if host.facts.Boot != "+++" || host.facts.Started.Addons || !agent.Decided() {
		t.Errorf("the host did not fall back with one restart: %+v", host.facts)
	}
	selected = []string{"b"}
	expect(agent.Sync(t.Context()), `its release has no kernel add-on "b", only a`)
	selected = nil
	expect(agent.Sync(t.Context()), "")
}
