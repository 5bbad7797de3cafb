package enroll

import (
	"encoding/json"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/trust"
)

// FuzzEnrollment feeds the desk what strangers could send: whatever is accepted must be bound to the connection's key.
func FuzzEnrollment(f *testing.F) {
	key, err := trust.NewKey(time.Unix(1700000000, 0))
	if err != nil {
		f.Fatal(err)
	}
	e := &api.Enrollment{}
	if err := key.Requests(e); err != nil {
		f.Fatal(err)
	}
	e.Inventory.NICs = []api.NIC{{MAC: "52:54:00:00:00:01"}}
	good, err := json.Marshal(e)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add([]byte(`{"schema":1,"request":"-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		e := &api.Enrollment{}
		if json.Unmarshal(b, e) != nil {
			return
		}
		if checkEnrollment(e, key.Fingerprint()) != nil {
			return
		}
		public, err := certificate.RequestedKey(e.Request)
		if err != nil || trust.Fingerprint(public) != key.Fingerprint() {
			t.Errorf("accepted %q", b)
		}
		h := &api.Host{}
		describe(h, e, "10.0.0.1", time.Unix(1700000000, 0))
		if len(h.MACs) == 0 {
			t.Errorf("accepted without an interface: %q", b)
		}
	})
}
