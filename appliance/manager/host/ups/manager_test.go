package ups

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/appliance/manager/host"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

func TestManager(t *testing.T) {
	ctx := t.Context()
	db, err := store.Open(ctx, store.Config{Dir: t.TempDir(), Name: "c0"})
	must(t, err)
	defer db.Close()
	only := &api.Host{Schema: 1, ID: "c0", Name: "c0", Personality: "controller", Phase: api.InService}
	_, err = db.Update(ctx, func(tx *store.Tx) error {
		c := &spec.Config{Schema: 1}
		c.UPS = &spec.UPS{Driver: "usbhid-ups"}
		store.Hosts().Put(tx, only)
		store.Configs().PutAs(tx, only.ID, c)
		return nil
	})
	must(t, err)
	hosts := host.New(host.Config{Store: db})
	m := &Manager{Store: db, Host: only.ID, Root: t.TempDir(), ShutDown: hosts.ShutDownSite}
	var alarms []*api.Alarm
	var shutdown *api.SiteShutdown
	expect := func(v view, age time.Duration, want ...string) {
		t.Helper()
		must(t, v.write(m.Root))
		must(t, os.Chtimes(filepath.Join(m.Root, viewFile), time.Time{}, time.Now().Add(-age)))
		must(t, m.Ensure(ctx))
		must(t, db.View(ctx, func(tx *store.Tx) error {
			alarms = store.Alarms().List(tx)
			shutdown = tx.Shutdown()
			return nil
		}))
		var got []string
		for _, a := range alarms {
			if a.QuietSince.IsZero() {
				scenario.SawAlarm(t, a.Kind)
				got = append(got, a.Kind+" "+string(a.Severity))
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("for %+v the alarms are %q, want %q", v, got, want)
		}
	}
	weak := reading("OL 300")
	weak.ChargePercent = new(100)
	expect(view{Site: reading("OL LB 60")}, 0)
	expect(view{Site: weak}, 0, "ups-battery-worn minor")
	expect(view{Site: reading("OL RB 900")}, 0, "ups-battery-worn minor")
	expect(view{Site: reading("OL 60"), Waiting: "the battery is recharging"}, 0, "ups-recovering major")
	expect(view{Site: reading("lost"), WasOnBattery: true}, 0, "ups-on-battery critical", "ups-unreachable major")
	for range 20 {
		expect(view{Site: reading("OL 900")}, 0)
		expect(view{Site: reading("OB 900")}, 0, "ups-on-battery major")
	}
	if len(alarms) > 4 {
		t.Errorf("a UPS that flaps has caused %d alarms", len(alarms))
	}
	if !hold.Of(alarms, []*api.Host{only}, nil).On(only).Stops() {
		t.Error("the only host may be updated on battery")
	}

	due := view{Site: reading("OB 300"), Due: true}
	expect(due, time.Hour, "ups-unreachable major")
	if shutdown != nil {
		t.Fatal("the site shuts down for an outdated view")
	}
	slow := &api.SiteShutdownRequest{TimeoutSeconds: 3600, Force: true}
	_, err = hosts.ShutDownSite(ctx, store.Actor{Name: "ann"}, slow)
	must(t, err)
	expect(due, 0, "ups-on-battery critical")
	if shutdown.By != "ann" || time.Until(shutdown.Deadline) > 3*time.Minute {
		t.Errorf("an operator's shutdown has become %+v", shutdown)
	}
	_, err = db.Update(ctx, func(tx *store.Tx) error { tx.SetShutdown(nil); return nil })
	must(t, err)
	expect(due, 0, "ups-on-battery critical")
	orders, err := hosts.Report(ctx, only.ID, &api.Report{Schema: 1, Phase: api.InService})
	if err != nil || orders.SiteShutdown == nil || !orders.SiteShutdown.Outage {
		t.Errorf("the host gets %+v: %v", orders, err)
	}
}
