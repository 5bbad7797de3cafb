package cephtest

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"

	"roost/appliance/component/ceph/cephx"
)

// makeUser is radosgw-admin.
func (w *World) makeUser(input []byte, args []string) error {
	if line := strings.Join(args, " "); line != "metadata put user:site" {
		return fmt.Errorf("unknown command %s", line)
	}
	if err := w.act("radosgw-admin"); err != nil {
		return err
	}
	var put struct {
		Data struct {
			Keys []struct {
				Access string `json:"access_key"`
				Secret string `json:"secret_key"`
			} `json:"keys"`
		} `json:"data"`
	}
	if err := json.Unmarshal(input, &put); err != nil || put.Data.Keys[0].Secret != "AQ-secret" {
		return fmt.Errorf("cannot read user %s: %w", input, err)
	}
	w.objects[put.Data.Keys[0].Access] = true
	return nil
}

// ServeHTTP is the gateway.
func (w *World) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	signed := r.Header.Get("Authorization")
	found := regexp.MustCompile(
		"^AWS4-HMAC-SHA256 Credential=([A-Z]+)/20[0-9]{6}/default/s3/aws4_request, SignedHeaders=[a-z0-9;-]+, Signature=[0-9a-f]{64}$").FindStringSubmatch(signed)
	if signed != "" && (found == nil || !w.objects[found[1]]) {
		out.WriteHeader(http.StatusForbidden)
	}
}

// dial reaches the gateway where it runs, with the certificate that it was handed when it started.
func (w *World) dial(_ context.Context, network, address string) (net.Conn, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if network == "unix" {
		return w.dialMonitor()
	}
	if address == w.metricsAddress+":9283" && w.serves("ceph-mgr@one.service", cephx.ManagerUser("one")) {
		here, there := net.Pipe()
		return here, there.Close()
	}
	if !w.serves(GatewayUnit, cephx.GatewayUser("one")) || address != "10.77.0.2:7480" {
		return nil, errors.New("connection refused")
	}
	shown := w.Shown
	here, there := net.Pipe()
	go func() {
		conn := tls.Server(there, &tls.Config{Certificates: []tls.Certificate{shown}})
		defer conn.Close()
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		answer := httptest.NewRecorder()
		w.ServeHTTP(answer, request)
		answer.Result().Write(conn) // who asked says what became of it
	}()
	return here, nil
}
