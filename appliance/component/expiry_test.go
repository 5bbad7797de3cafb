package component

import (
	"crypto/x509"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/test/scenario"
)

// TestLateCertificates follows a certificate of 90 days that nobody renews.
func TestLateCertificates(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	cert, err := certificate.Issuer{Key: key}.Sign(&x509.Certificate{}, key.Public(), now, 90*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		days int
		want api.Severity // empty: it is not late
	}{{0, ""}, {69, ""}, {71, api.Minor}, {84, api.Major}} {
		f := &Faults{Host: "host/1", Node: "worker-0", Now: now.Add(time.Duration(test.days) * 24 * time.Hour)}
		f.Certificates("kubernetes", map[string][]byte{"kubelet": []byte(certificate.Encode(cert))})
		got := api.Severity("")
		for _, c := range f.Conditions() {
			scenario.SawAlarm(t, c.Kind)
			got = c.Severity
			if c.Kind != "component-certificate-late" || c.Entity != "host/1/component/kubernetes" {
				t.Errorf("after %d days it has %+v", test.days, c)
			}
		}
		if got != test.want {
			t.Errorf("after %d days it is %q, want %q", test.days, got, test.want)
		}
	}
}
