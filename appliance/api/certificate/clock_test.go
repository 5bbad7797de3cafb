package certificate

import (
	"crypto/x509"
	"testing"
	"time"
)

// TestCertificateFromTheFuture signs under a clock that is ten years ahead. Once it is corrected, programs that check
// dates refuse the certificate.
func TestCertificateFromTheFuture(t *testing.T) {
	now := time.Now()
	site := authority(t, "one", now)
	key, request, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	public, err := RequestedKey(request)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := site.Sign(&x509.Certificate{}, public, now.AddDate(10, 0, 0), LeafLifetime)
	if err != nil {
		t.Fatal(err)
	}
	err = Usable([]byte(Encode(leaf)), key, []byte(Encode(site.Certificate)), "", now)
	if err == nil || !Renewable(leaf, now) {
		t.Errorf("it is not renewed: %v", err)
	}
}
