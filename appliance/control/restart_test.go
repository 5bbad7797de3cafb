package control

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/trust"
	"roost/images"
)

// TestRestartKeepsCertificate: browsers that were told to accept a controller's certificate see the same one after an
// update.
func TestRestartKeepsCertificate(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	shown := func() images.Digest {
		t.Helper()
		url := "https://localhost:" + strconv.Itoa(api.Port)
		c, err := OpenSeed(t.Context(), SeedConfig{
			Dir: dir, Authority: root, Registry: url, Site: api.Site{Name: "lab", Controllers: []string{url}},
			Addresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		})
		if err != nil {
			t.Fatal(err)
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- c.Run(ctx, listener) }()
		defer func() {
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()
		conn, err := tls.Dial("tcp", listener.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return images.DigestOf(conn.ConnectionState().PeerCertificates[0].Raw)
	}
	if before, after := shown(), shown(); before != after {
		t.Errorf("the certificate was %s, and is %s after a restart", before, after)
	}
}
