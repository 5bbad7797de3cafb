package ceph_test

import (
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component/ceph/cephtest"
)

// TestThreeYears looks at the object gateway once a week for three years: its certificate is renewed long before its
// end, and clients, who go by the date, are shown the new one.
func TestThreeYears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.NewWorld(t)
		h := w.NewAgent()
		seen := map[time.Time]bool{}
		for end := time.Now().AddDate(3, 0, 0); time.Now().Before(end); time.Sleep(7 * 24 * time.Hour) {
			if err := w.Ensure(h, cephtest.AllServices()); err != nil {
				t.Fatalf("%s: %v", time.Now().Format(time.DateOnly), err)
			}
			shown, err := x509.ParseCertificate(w.Shown.Certificate[0])
			if err != nil || shown.NotAfter.Before(time.Now().AddDate(0, 0, 21)) {
				t.Fatalf("%s: the gateway shows %+v, %v", time.Now().Format(time.DateOnly), shown, err)
			}
			seen[shown.NotAfter] = true
		}
		if len(seen) < 10 || len(seen) > 20 {
			t.Errorf("%d renewals", len(seen))
		}
	})
}
