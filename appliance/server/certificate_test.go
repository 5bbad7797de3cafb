package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	certs "roost/appliance/api/certificate"
)

// TestConsoleCertificate installs one on a running server: browsers that ask for its name see it, and nobody else does.
func TestConsoleCertificate(t *testing.T) {
	o := newOffice(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- o.server.Serve(ctx, listener) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	shown := func(name string) *x509.Certificate {
		t.Helper()
		conn, err := tls.Dial("tcp", listener.Addr().String(), &tls.Config{ServerName: name, InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0]
	}
	until := func(name, says string) {
		t.Helper()
		for began := time.Now(); !strings.Contains(shown(name).
			Issuer.String(), says); time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatalf("who asks for %s sees a certificate of %s", name, shown(name).Issuer)
			}
		}
	}
	until("console.example.org", "Roost site lab")

	key, request, err := certs.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	public, err := certs.RequestedKey(request)
	if err != nil {
		t.Fatal(err)
	}
	issuer, err := certs.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root := &x509.Certificate{BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	root.Subject.CommonName = "Public authority"
	signed, err := certs.Issuer{Key: issuer}.Sign(root, issuer.Public(), time.Now(), certs.RootLifetime)
	if err != nil {
		t.Fatal(err)
	}
	leaf := &x509.Certificate{DNSNames: []string{"*.lab.example.org", "console.example.org"}}
	leaf, err = certs.Issuer{Certificate: signed, Key: issuer}.Sign(leaf, public, time.Now(), certs.LeafLifetime)
	if err != nil {
		t.Fatal(err)
	}
	const path = "/v1/site/certificate"
	body, err := json.Marshal(api.ConsoleCertificate{Chain: certs.Encode(leaf), Key: string(key)})
	if err != nil {
		t.Fatal(err)
	}
	if w := o.call("operator", http.MethodPut, path, string(body)); w.Code != http.StatusForbidden {
		t.Errorf("an operator installs it: %d", w.Code)
	}
	if w := o.call("reader", http.MethodGet, path, ""); w.Code != http.StatusNotFound {
		t.Errorf("before there is one: %d %s", w.Code, w.Body)
	}
	w := o.call("admin", http.MethodPut, path, string(body))
	if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "PRIVATE") {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	until("console.example.org", "Public authority")
	until("any.lab.example.org", "Public authority")
	for _, name := range []string{"controller.roost.internal", "", "elsewhere.example.org"} {
		until(name, "Roost site lab")
	}
	w = o.call("reader", http.MethodGet, path, "")
	if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "PRIVATE") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	var ticket api.Ticket
	w = o.call("reader", http.MethodPost, "/v1/operator/ticket", "{}")
	if err := json.Unmarshal(w.Body.Bytes(), &ticket); err != nil || ticket.Name != "console.example.org" {
		t.Errorf("links lead to %q: %v", ticket.Name, err)
	}
	if w := o.call("admin", http.MethodPut, path, `{"chain":"x","key":"y"}`); w.Code != http.StatusBadRequest {
		t.Errorf("what is no certificate: %d", w.Code)
	}
	if w := o.call("admin", http.MethodDelete, path, ""); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	until("console.example.org", "Roost site lab")
}
