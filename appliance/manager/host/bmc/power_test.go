package bmc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab/redfish"
	"roost/appliance/store"
)

func TestPowerOff(t *testing.T) {
	for fault, want := range map[redfish.Fault]string{
		"none": "", redfish.EarlyOff: "", redfish.SwappedUUID: "", redfish.DeadWithHost: "",
		redfish.Stuck: "bmc-refused", redfish.NotReady: "bmc-unreachable", redfish.OtherMachine: "bmc-untrusted",
		redfish.NewCertificate: "bmc-untrusted", redfish.NewPassword: "bmc-unreachable",
	} {
		t.Run(string(fault), func(t *testing.T) {
			r := newRack(t)
			r.fail(fault)
			err := r.PowerOff(t.Context(), "h")
			if fails := want != ""; (err != nil) != fails || r.machine.Running() != fails ||
				errors.Is(err, api.ErrPowerUntouched) != (fails && fault != redfish.Stuck) {
				t.Errorf("running: %v, error: %v", r.machine.Running(), err)
			}
			if r.is(r.Usable) == (want == "bmc-untrusted") || r.is(r.PoweredOffByOperator) {
				t.Error("Usable or PoweredOffByOperator is wrong")
			}
			r.wantAlarms(strings.Fields(want)...)
			r.fail()
			r.check(api.BMCOK)
			r.must(r.Reset(t.Context(), "h"))
			if !r.machine.Running() {
				t.Error("it is off after a reset")
			}
		})
	}
}

func TestSilentBMCProvesNothing(t *testing.T) {
	r := newRack(t)
	r.machine.off.Store(true)
	for _, fault := range []redfish.Fault{redfish.Slow, redfish.Dead, redfish.DeadWithHost} {
		r.fail(fault)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if err := r.PowerOff(ctx, "h"); !errors.Is(err, api.ErrPowerUntouched) {
			t.Errorf("%s: %v", fault, err)
		}
		cancel()
	}
}

func TestPowerOffDespiteHeartbeats(t *testing.T) {
	for name, c := range map[string]struct {
		failed api.HostPart
		fence  api.Fence
		off    bool
	}{
		"failed in part": {api.PartDisk, api.Fence{BootID: "boot-1"}, true},
		"forced":         {"", api.Fence{BootID: "boot-1", Forced: true}, true},
		"recovered":      {"", api.Fence{BootID: "boot-1"}, false},
		"restarted":      {"", api.Fence{BootID: "boot-0", Forced: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRack(t)
			server := httptest.NewTLSServer(r.service)
			t.Cleanup(server.Close)
			r.must(r.register(server.URL, password))
			c.fence.Host = "h"
			c.fence.PowerOff = true
			r.tx(func(tx *store.Tx) {
				store.Guards().Put(tx, &api.Guard{Host: "h", BootID: "boot-1", Failed: c.failed})
				store.Fences().Put(tx, &c.fence)
			})
			if err := r.PowerOff(t.Context(), "h"); (err == nil) != c.off || r.machine.Running() == c.off {
				t.Errorf("running %t, %v", r.machine.Running(), err)
			}
		})
	}
}

// TestReturnedHostStaysOn has a BMC that shares the host's cable, and so responds just when the host is back.
func TestReturnedHostStaysOn(t *testing.T) {
	r := newRack(t)
	setSilent := func(silent bool) {
		r.tx(func(tx *store.Tx) { store.Guards().Put(tx, &api.Guard{Host: "h", BootID: "boot-1", Silent: silent}) })
	}
	var returns atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if returns.Swap(false) {
			setSilent(false)
		}
		r.service.ServeHTTP(w, request)
	}))
	defer server.Close()
	r.must(r.register(server.URL, password))
	for _, act := range []func(context.Context, string) error{r.Reset, r.PowerOff} {
		setSilent(true)
		returns.Store(true)
		if err := act(t.Context(), "h"); !errors.Is(err, api.ErrPowerUntouched) || !r.machine.Running() {
			t.Errorf("running: %v, error: %v", r.machine.Running(), err)
		}
	}
	r.wantAlarms()
	setSilent(true)
	r.must(r.PowerOff(t.Context(), "h"))
}

func TestOutageDoesNotRestoreTrust(t *testing.T) {
	r := newRack(t)
	r.fail(redfish.AlwaysOff)
	r.check(api.BMCOK)
	r.elapsed.Add(int64(pollInterval))
	r.heartbeat("boot-1")
	r.fail(redfish.NotReady)
	r.check(api.BMCUnreachable, "bmc-unreachable")
	if r.is(r.Usable) {
		t.Error("the BMC may fence a host that has reported since it was read as off")
	}
	r.fail()
	r.check(api.BMCOK)
	if !r.is(r.Usable) {
		t.Error("the BMC is not usable although it reads on")
	}
}

func TestOffWhileTheHostReports(t *testing.T) {
	r := newRack(t)
	r.fail(redfish.AlwaysOff)
	for _, boot := range []string{"boot-2", "boot-2"} { // the first may have begun and ended between two polls
		r.check(api.BMCOK)
		r.elapsed.Add(int64(pollInterval))
		r.heartbeat(boot)
	}
	if err := r.config.Store.View(t.Context(), func(tx *store.Tx) error {
		if r.Usable(tx, "h") {
			return errors.New("the BMC may fence a host that has reported since it was read as off")
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	r.check(api.BMCInconsistent, "bmc-untrusted")
	r.fail(redfish.NewPassword)
	r.check(api.BMCInconsistent, "bmc-untrusted")
	r.fail(redfish.AlwaysOff)
	if err := r.PowerOff(t.Context(), "h"); !errors.Is(err, api.ErrPowerUntouched) {
		t.Errorf("power off: %v", err)
	}
	r.fail()
	r.check(api.BMCOK)
}

// TestActionInterruptsPoll uses a BMC that offers only RSA key exchange.
func TestActionInterruptsPoll(t *testing.T) {
	r := newRack(t)
	var hang atomic.Bool
	hanging := make(chan struct{})
	done := make(chan error, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if strings.HasSuffix(request.URL.Path, "Thermal") && hang.Swap(false) {
			close(hanging)
			<-request.Context().Done()
		}
		r.service.ServeHTTP(w, request)
	}))
	server.TLS = &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256}}
	server.StartTLS()
	defer server.Close()
	r.must(r.register(server.URL, password))
	hang.Store(true)
	go func() { done <- r.poll(t.Context(), "h", true) }()
	<-hanging
	r.must(r.PowerOff(t.Context(), "h"))
	if err := <-done; !api.Busy.In(err) {
		t.Errorf("the poll was not canceled: %v", err)
	}
}

func TestOperator(t *testing.T) {
	r := newRack(t)
	r.blockers = []api.Blocker{{Reason: "it has the last copy"}}
	r.config.Self = "h"
	for _, step := range []struct {
		api.PowerRequest
		refused, off bool
	}{
		{api.PowerRequest{Action: "cycle"}, true, false},
		{api.PowerRequest{Action: "off"}, true, false},
		{api.PowerRequest{Action: "reset", Force: true}, true, false},
		{api.PowerRequest{Action: "off", Force: true, DryRun: true}, false, false},
		{api.PowerRequest{Action: "off", Force: true}, false, true},
		{api.PowerRequest{Action: "on"}, false, false},
	} {
		_, err := r.Power(t.Context(), ann, "w0", &step.PowerRequest)
		r.check(api.BMCOK)
		if (err != nil) != step.refused || r.machine.Running() == step.off ||
			r.is(r.PoweredOffByOperator) != step.off {
			t.Errorf("%+v: running: %v, error: %v", step, r.machine.Running(), err)
		}
	}
}

func TestBootFromNetwork(t *testing.T) {
	r := newRack(t)
	for _, fault := range []redfish.Fault{redfish.Stuck, ""} {
		r.fail(fault)
		err := r.BootFromNetwork(t.Context(), NetworkBoot{Host: "h", By: ann})
		if works := fault == ""; (err == nil) != works || r.machine.network.Load() != works || !r.machine.Running() {
			t.Errorf("%q: %v", fault, err)
		}
	}
}

func TestWakeOnLAN(t *testing.T) {
	for subnet, want := range map[string]string{
		"192.0.2.1/25": "192.0.2.127", "2001:db8::1/64": "ff02::1", "192.0.2.129/25": "invalid IP",
	} {
		if got := broadcast(subnet, []string{"x", "192.0.2.9/25", "2001:db8::9"}); got.String() != want {
			t.Errorf("%s: %s", subnet, got)
		}
	}
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	to := []netip.AddrPort{netip.MustParseAddrPort(conn.LocalAddr().String())}
	if err := sendMagicPackets(to, []string{"x", "62:63:64:65:66:67"}); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 200)
	n, _, err := conn.ReadFrom(got)
	if !bytes.Equal(got[:n], []byte("\xff\xff\xff\xff\xff\xff"+strings.Repeat("bcdefg", 16))) {
		t.Errorf("received %q: %v", got[:n], err)
	}
}
