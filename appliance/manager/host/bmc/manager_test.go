package bmc

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab/redfish"
	"roost/appliance/store"
	"roost/test/scenario"
)

const (
	hostUUID = "4c4c4544-0051-3410-8051-b5c04f375931"
	password = "correct-horse"
)

var ann = store.Actor{Name: "operator/ann"}

type machine struct{ off, network atomic.Bool }

func (m *machine) Running() bool                 { return !m.off.Load() }
func (m *machine) PowerOn(context.Context) error { m.off.Store(false); return nil }
func (m *machine) PowerOff() error               { m.off.Store(true); return nil }
func (m *machine) PrepareNetworkBoot() error     { m.network.Store(true); return nil }

// rack is a site with the host h, whose BMC listens on the loopback.
type rack struct {
	*Manager
	t        *testing.T
	machine  machine
	service  *redfish.BMC
	address  string
	faults   atomic.Pointer[[]redfish.Fault]
	elapsed  atomic.Int64
	events   []string
	blockers []api.Blocker
	reported chan struct{} // closed after a reading in band
}

func newRack(t *testing.T) *rack {
	t.Parallel()
	r := &rack{t: t}
	now := func() time.Time { return time.Now().Add(time.Duration(r.elapsed.Load())) }
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c", Now: now})
	r.must(err)
	t.Cleanup(s.Close)
	r.Manager = New(Config{
		Store: s, Log: slog.New(slog.DiscardHandler),
		Allow: func(a netip.Addr) error {
			if !a.IsLoopback() {
				return errors.New("not the loopback")
			}
			return nil
		},
		Blockers: func(*store.Tx, *api.Host, func(*api.Host) bool) []api.Blocker { return r.blockers },
		Event:    func(_ *store.Tx, _ string, m *api.Message) { r.events = append(r.events, m.Text) },
	})
	r.readBack = time.Millisecond
	r.heartbeat("boot-1")
	r.fail()
	r.service = &redfish.BMC{Machine: &r.machine, UUID: hostUUID, Serial: "S1", Password: password,
		Faults: func() []redfish.Fault { return *r.faults.Load() }}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	r.must(err)
	server := r.service.Server()
	go server.ServeTLS(listener, "", "")
	t.Cleanup(func() { server.Close() })
	r.address = "https://" + listener.Addr().String()
	r.must(r.register(r.address, password))
	return r
}

func (r *rack) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rack) fail(faults ...redfish.Fault) { r.faults.Store(&faults) }

func (r *rack) tx(f func(*store.Tx)) {
	r.must(r.update(r.t.Context(), func(tx *store.Tx) error { f(tx); return nil }))
}

func (r *rack) is(f func(*store.Tx, string) bool) (result bool) {
	r.tx(func(tx *store.Tx) { result = f(tx, "h") })
	return result
}

func (r *rack) heartbeat(boot string) {
	r.tx(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "h", Name: "w0", Phase: api.InService,
			HostStatus: api.HostStatus{Availability: api.Available, BootID: boot, LastSeen: tx.Now()}})
		store.Inventories().PutAs(tx, "h", &api.Inventory{System: api.SystemInfo{UUID: hostUUID}, BMC: "simulated"})
	})
}

func (r *rack) register(address, password string) error {
	_, err := r.Register(r.t.Context(), ann, "w0", &api.BMCAccess{Address: address, User: "admin", Password: password})
	return err
}

// check polls the BMC, and compares its state and the kinds of alarms.
func (r *rack) check(want api.State, kinds ...string) {
	r.t.Helper()
	b, err := r.Check(r.t.Context(), ann, "w0")
	r.must(err)
	if b.State != want {
		r.t.Errorf("the state is %s, want %s: %s", b.State, want, b.Problem)
	}
	r.wantAlarms(kinds...)
}

func (r *rack) wantAlarms(want ...string) {
	r.t.Helper()
	var kinds, texts []string
	r.tx(func(tx *store.Tx) {
		for _, a := range store.Alarms().List(tx) {
			scenario.SawAlarm(r.t, a.Kind)
			kinds = append(kinds, a.Kind)
			texts = append(texts, a.Text)
		}
	})
	slices.Sort(kinds)
	if !slices.Equal(kinds, want) {
		r.t.Errorf("the alarms are %v, want %v: %q", kinds, want, texts)
	}
}

func TestPasswordIsInOneRecord(t *testing.T) {
	r := newRack(t)
	for _, address := range []string{r.address, strings.Replace(r.address, "//", "//admin:"+password+"@", 1)} {
		if err := r.register(address, password+"!"); err == nil || strings.Contains(err.Error(), password) {
			t.Errorf("%s: %v", address, err)
		}
	}
	r.check(api.BMCOK)
	r.tx(func(tx *store.Tx) {
		text, _ := json.Marshal([]any{records().List(tx), logs().List(tx), store.Records().List(tx)})
		if strings.Contains(string(text), password) {
			t.Errorf("the password is in %s", text)
		}
		Transfer(tx, "h", "forgotten")
	})
	_, err := r.prune(t.Context())
	r.must(err)
	r.tx(func(tx *store.Tx) {
		if ids := passwords().IDs(tx); len(ids) > 0 {
			t.Errorf("passwords remain for %v", ids)
		}
	})
}

func TestForbiddenAddress(t *testing.T) {
	r := newRack(t)
	r.config.Allow = func(netip.Addr) error { return errors.New("forbidden") }
	err := r.register(strings.TrimPrefix(r.address, "https://"), password)
	if err == nil || strings.Count(err.Error(), "forbidden") != 2 {
		t.Errorf("want both protocols refused: %v", err)
	}
}

func TestSensors(t *testing.T) {
	r := newRack(t)
	broken := []redfish.Fault{redfish.Hot, redfish.FanFailed, redfish.SupplyFailed}
	kinds := []string{"fan-failed", "power-supply-failed", "sensor-out-of-range"}
	for _, faults := range [][]redfish.Fault{broken, append(broken, redfish.NoThermal)} {
		r.fail(faults...)
		r.check(api.BMCOK, kinds...)
		got, err := r.Sensors(t.Context(), "w0")
		r.must(err)
		if len(got.Sensors) != 3 || got.Sensors[0].Reading() != "101 °C" {
			t.Errorf("%v: %+v", faults, got)
		}
	}
	r.fail(redfish.NoSensors)
	r.check(api.BMCOK, append(kinds, "sensors-unreadable")...)
	r.fail()
	r.check(api.BMCOK)
	r.tx(func(tx *store.Tx) {
		want := []string{"CPU is too hot.", "Fan 1 has failed.", "Supply 1 has failed."}
		if last := r.LastEvents(tx, "h"); !slices.Equal(r.events, want) || !slices.Equal(last, want) {
			t.Errorf("the events are %q, and the last ones %q", r.events, last)
		}
	})
	r.machine.off.Store(true)
	r.fail(redfish.FanFailed)
	r.check(api.BMCOK)
}

func TestFaultsOutlastPowerLoss(t *testing.T) {
	r := newRack(t)
	r.fail(redfish.Hot)
	r.check(api.BMCOK, "sensor-out-of-range")
	r.machine.off.Store(true)
	r.fail(redfish.FanFailed)
	r.check(api.BMCOK, "sensor-out-of-range")
	r.machine.off.Store(false)
	r.fail()
	r.check(api.BMCOK)
}

func TestStandbyChecksDaily(t *testing.T) {
	r := newRack(t)
	for i, step := range []struct {
		after time.Duration
		fault redfish.Fault
		want  int
	}{
		{0, "", 0}, {23 * time.Hour, redfish.NotReady, 0}, {time.Hour, redfish.NotReady, 1}, {5 * time.Minute, "", 0},
		{24 * time.Hour, redfish.NewPassword, 1}, {5 * time.Minute, "", 0},
	} {
		r.elapsed.Add(int64(step.after))
		r.fail(step.fault)
		r.must(r.CheckStandby(t.Context(), false))
		conditions := r.StandbyConditions("c", "c1")
		if len(conditions) != step.want {
			t.Errorf("step %d: %v", i, conditions)
		}
		for _, c := range conditions {
			scenario.SawAlarm(t, c.Kind)
		}
	}
}
