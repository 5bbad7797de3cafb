package verify

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/images/durable"
)

func TestListenerNeedsToken(t *testing.T) {
	var background sync.WaitGroup
	t.Cleanup(background.Wait)
	order := task{
		Address: netip.MustParseAddrPort("127.74.47.1:7446"), From: netip.MustParseAddr("127.74.47.2"),
		Token: "right", MTU: 1500,
	}
	if err := listen(t.Context(), new(order), &background); err != nil {
		t.Fatal(err)
	}
	order.Token = "wrong"
	for _, measure := range []func(context.Context, *task) (outcome, error){measureMTU, measureThroughput} {
		if out, err := measure(t.Context(), &order); err == nil {
			t.Errorf("measured %v with a wrong token", out.Value)
		}
	}
}

func TestLargest(t *testing.T) {
	for path, want := range map[int]int{0: 0, minPacket: minPacket, 1500: 1500, 8999: 8999, 9000: 9000, 9216: 9000} {
		if got := largest(minPacket, 9000, func(size int) bool { return size <= path }); got != want {
			t.Errorf("path of %d bytes: got %d, want %d", path, got, want)
		}
	}
}

// TestResetOfAnotherBoot has no machine, which a reset would need.
func TestResetOfAnotherBoot(t *testing.T) {
	state, err := durable.Open(t.TempDir(), 0o600)
	a := &Agent{State: state, BootID: "2"}
	if err := errors.Join(err, a.saveReset(outcome{ID: "first", Value: 10})); err != nil {
		t.Fatal(err)
	}
	if out, err := a.reset(t.Context(), &task{ID: "first", BootID: "1"}); err != nil || out.Value != 10 {
		t.Errorf("after its reset: %+v, %v", out, err)
	}
	if out, err := a.reset(t.Context(), &task{ID: "second", BootID: "1"}); err == nil {
		t.Errorf("without a reset: %+v", out)
	}
}

func TestLatency(t *testing.T) {
	out, err := worstLatency(t.Context(), t.TempDir(), 200*time.Millisecond)
	t.Log(out.Value, "us in", out.Text, err)
	if !errors.Is(err, unix.EPERM) && (err != nil || out.Value <= 0) {
		t.Error("no measurement, although real-time priorities are allowed")
	}
}

func TestLimits(t *testing.T) {
	clock := func(out outcome) api.CheckResult {
		return judgeClock(&subject{}, time.Duration(out.Value)*time.Millisecond, 20*time.Millisecond)
	}
	for _, c := range []struct {
		judge  func(outcome) api.CheckResult
		values [3]float64
	}{
		{judgeFsync, [3]float64{10, 11, 251}},
		{judgeLatency, [3]float64{100, 101, 1001}},
		{judgeThroughput, [3]float64{940, 499, 94}},
		{clock, [3]float64{70, -71, 521}},
	} {
		for i, want := range []api.CheckStatus{api.CheckPassed, api.CheckWarning, api.CheckFailed} {
			if r := c.judge(outcome{Value: c.values[i]}); r.Status != want {
				t.Errorf("%+v, want %s", r, want)
			}
		}
	}
}
