package bmc

import (
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab/redfish"
	"roost/appliance/store"
)

func TestStrayRefusal(t *testing.T) {
	r := newRack(t)
	r.fail(redfish.NewPassword)
	r.check(api.BMCDenied, "bmc-unreachable")
	r.fail()
	r.elapsed.Add(int64(pollInterval))
	r.must(r.poll(t.Context(), "h", false))
	r.wantAlarms()
}

// TestWrongPassword counts the logins of polls and of a fence, at random times within two hours.
func TestWrongPassword(t *testing.T) {
	p := newReplay(t, "boards")
	random := rand.New(rand.NewPCG(1, 2))
	var logins atomic.Int32
	p.set(func(_ *replay, w http.ResponseWriter, _ *http.Request) bool {
		logins.Add(1)
		return refuse(w, http.StatusUnauthorized, "")
	})
	for p.elapsed.Add(random.Int64N(int64(time.Minute))) < int64(2*time.Hour) {
		if random.IntN(2) == 0 {
			p.must(p.poll(t.Context(), "h", false))
		} else if p.PowerOff(t.Context(), "h") == nil {
			t.Fatal("a refused login counts as a power-off")
		}
	}
	if n := logins.Load(); n < 7 || n > 8 {
		t.Errorf("%d logins, want three or four, and one after 5, 10, 20 and 40 minutes", n)
	}
	p.wantAlarms("bmc-untrusted")

	p.set(nil)
	p.tx(func(tx *store.Tx) { store.Fences().Put(tx, &api.Fence{Host: "h", ID: "new"}) })
	if !p.is(p.Usable) || p.PowerOff(t.Context(), "h") != nil {
		t.Error("a new fence does not try the password")
	}
	p.wantAlarms()
}
