package hub_test

import (
	"crypto/tls"
	"testing"
	"time"
)

// TestCertificateRenewal runs the hub for longer than its first certificate lasts.
func TestCertificateRenewal(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	for range 3 {
		f.ahead.Add(int64(50 * 24 * time.Hour))
		conn := must(tls.Dial("tcp", f.address, &tls.Config{InsecureSkipVerify: true}))
		conn.Close()
		if cert := conn.ConnectionState().PeerCertificates[0]; cert.NotAfter.Sub(f.config.Now()) < 29*24*time.Hour {
			t.Fatalf("at %s, the certificate expires at %s", f.config.Now(), cert.NotAfter)
		}
	}
	f.connect(f.Admin)
}
