package bmc

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab/redfish"
	"roost/images/sleep"
)

func newReplay(t *testing.T, name string) *replay {
	r := newRack(t)
	return r.replay(r.open("testdata/recordings/" + name + ".txtar"))
}

func TestErrorNamesTheMessage(t *testing.T) {
	p := newReplay(t, "boards")
	const license = "SMC.1.0.OemLicenseNotPassed"
	p.set(refusePath("Systems", http.StatusForbidden, license))
	if text := describe(p.register(p.address, password)); !strings.Contains(text, license) ||
		strings.Contains(text, "password") {
		t.Error(text)
	}
	for body, want := range map[string]string{
		`{"error": {"code": "A.B", "@Message.ExtendedInfo": {"MessageId": "SYS518"}}}`: "SYS518",

		`{"error": {"code": "A.B", "message": "secret"}}`: "A.B", `{"MessageId": "A.secret"}`: "", `<html>`: "",
	} {
		if got := messageID([]byte(body), "secret"); got != want {
			t.Errorf("%s: %q", body, got)
		}
	}
}

func TestAccountWithoutRole(t *testing.T) {
	r := newRack(t)
	var agent sync.WaitGroup
	defer agent.Wait()
	agent.Go(func() {
		s := r.state("h")
		access := &api.BMCAccess{Address: r.address, User: accountName, Password: "new"}
		s.accounts <- &api.BMCReport{Request: <-s.requests, Access: access}
	})
	_, err := r.Register(t.Context(), ann, "w0", &api.BMCAccess{})
	if err == nil || !strings.Contains(err.Error(), "the role Operator") {
		t.Error(err)
	}
}

func TestPartialReading(t *testing.T) {
	p := newReplay(t, "degraded")
	faults := append(slices.Repeat([]string{"hardware-degraded"}, 4), "power-supply-failed")
	p.set(refusePath("Memory", http.StatusInternalServerError, ""))
	p.check(api.BMCOK, append(faults, "sensors-unreadable")...)
	p.set(refusePath("Power", http.StatusNotFound, "")) // no sensor remains
	p.check(api.BMCOK, append(faults, "sensors-unreadable")...)
	p.set(refusePath("Memory", http.StatusForbidden, ""))
	p.check(api.BMCOK, faults[1:]...)
	p.set(refusePath("LogServices", http.StatusNotFound, ""))
	p.check(api.BMCOK, append(faults, "sensors-unreadable")...)
}

func TestFaultAmongManySensors(t *testing.T) {
	all := append(slices.Repeat([]api.Sensor{{Kind: "fan"}}, maxSensors+1), api.Sensor{Kind: "fan", Health: critical})
	if got := clean(&api.Sensors{Sensors: all}).Sensors; got[maxSensors].Health != critical {
		t.Errorf("got %+v", got[maxSensors:])
	}
}

// TestAmbiguousSystem has a second system that has, or may have, the identity of the host.
func TestAmbiguousSystem(t *testing.T) {
	p := newReplay(t, "twin")
	for _, q := range []quirk{
		refusePath("Systems/2", http.StatusInternalServerError, ""),
		changeSystem(func(object) { p.at("Systems/2")["SerialNumber"] = "S1" }),
		changeSystem(func(system object) { system["SerialNumber"] = 1 }),
	} {
		p.set(q)
		if err := p.PowerOff(t.Context(), "h"); !errors.Is(err, api.ErrPowerUntouched) || !p.machine.Running() {
			t.Errorf("running: %v, error: %v", p.machine.Running(), err)
		}
	}
}

func TestFailedOverride(t *testing.T) {
	p := newReplay(t, "boards")
	for _, status := range []int{http.StatusBadRequest, http.StatusForbidden} {
		p.set(func(_ *replay, w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPatch && refuse(w, status, "A.B")
		})
		wasOff := false
		err := p.BootFromNetwork(t.Context(), NetworkBoot{Host: "h", By: ann, Off: func() { wasOff = true }})
		if !strings.Contains(describe(err), "A.B") || !p.machine.Running() ||
			wasOff == (status == http.StatusForbidden) {
			t.Errorf("%d: running: %v, was off: %v, error: %v", status, p.machine.Running(), wasOff, err)
		}
	}
	p.set(changeSystem(func(system object) { field[object](system, "Boot")["BootSourceOverrideMode"] = "Legacy" }))
	err := p.BootFromNetwork(t.Context(), NetworkBoot{Host: "h", By: ann})
	boot := field[object](p.glob("Systems/1")["Systems/1"], "Boot")
	if err == nil || boot["BootSourceOverrideEnabled"] != "Disabled" {
		t.Errorf("%v is pending: %v", boot, err)
	}
}

func TestMinimalSystem(t *testing.T) {
	p := newReplay(t, "boards")
	p.set(changeSystem(func(system object) {
		system["Boot"] = nil
		system["Links"] = nil
	}))
	p.check(api.BMCOK)
	err := p.BootFromNetwork(t.Context(), NetworkBoot{Host: "h", By: ann})
	if !strings.Contains(describe(err), "no boot override; no power command") {
		t.Error(err)
	}
}

// slowBMC delays the responses of a handler.
type slowBMC struct {
	http.Handler
	read, command time.Duration
	lastCommand   time.Time
}

func (b *slowBMC) RoundTrip(r *http.Request) (*http.Response, error) {
	delay := b.read
	w := httptest.NewRecorder()
	if r.Method != http.MethodGet {
		delay = b.command
		b.lastCommand = time.Now()
	}
	if !sleep.For(r.Context(), delay) {
		return nil, r.Context().Err()
	}
	b.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestSlowBMC(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		read, command, limit time.Duration
		fault                redfish.Fault
	}{
		{11 * s, 11 * s, 56 * s, ""},
		{24 * s, 59 * s, 156 * s, ""},
		{time.Hour, 0, 25 * s, redfish.Dead},
		{2 * s, 2 * s, 124 * s, redfish.Stuck},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &slowBMC{read: test.read, command: test.command, Handler: &redfish.BMC{
				Machine: &machine{}, Password: password,
				Faults: func() []redfish.Fault { return []redfish.Fault{test.fault} },
			}}
			client := &redfishClient{b, "https://bmc.invalid", redfish.User, password}
			start := time.Now()
			d := &redfishDevice{client: client, verify: func(identity) error { return nil }}
			err := d.findSystem(t.Context())
			if err == nil {
				_, err = New(Config{}).execute(t.Context(), d, action{power: api.PowerOff})
			}
			if sent := b.lastCommand.Sub(start); (err == nil) != (test.fault == "") || time.Since(start) > test.limit ||
				sent > 2*test.read+time.Minute {
				t.Errorf("%+v: last command after %s, end after %s: %v", test, sent, time.Since(start), err)
			}
		})
	}
}
