package ceph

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
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images/durable"
)

// makeUser is radosgw-admin.
func (w *world) makeUser(input []byte, args []string) error {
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
func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	signed := r.Header.Get("Authorization")
	found := regexp.MustCompile(
		"^AWS4-HMAC-SHA256 Credential=([A-Z]+)/20[0-9]{6}/default/s3/aws4_request, SignedHeaders=[a-z0-9;-]+, Signature=[0-9a-f]{64}$").FindStringSubmatch(signed)
	if signed != "" && (found == nil || !w.objects[found[1]]) {
		out.WriteHeader(http.StatusForbidden)
	}
}

// dial reaches the gateway where it runs, with the certificate that it was handed when it started.
func (w *world) dial(_ context.Context, network, address string) (net.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if network == "unix" {
		return w.dialMonitor()
	}
	if address == w.figures+":9283" && w.serves("ceph-mgr@one.service", manager("one")) {
		here, there := net.Pipe()
		return here, there.Close()
	}
	if !w.serves(gatewayUnit, gateway("one")) || address != "10.77.0.2:7480" {
		return nil, errors.New("connection refused")
	}
	shown := w.shown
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

// interruptedUser is a gateway's user whose last write has ended before its keys were indexed.
type interruptedUser struct {
	Machine
	keys  []objectKey
	index []string
}

func (u *interruptedUser) Run(_ context.Context, input []byte, program string, _ ...string) ([]byte, error) {
	if program == "rados" {
		return []byte(strings.Join(u.index, "\n")), nil
	}
	if input == nil {
		return json.Marshal(map[string]any{"data": map[string]any{"keys": u.keys}})
	}
	var put struct{ Data struct{ Keys []objectKey } }
	err := json.Unmarshal(input, &put)
	for _, k := range put.Data.Keys {
		if !slices.Contains(u.keys, k) {
			u.index = append(u.index, k.Access)
		}
	}
	u.keys = put.Data.Keys
	return nil, err
}

func TestInterruptedGatewayKeys(t *testing.T) {
	want := []objectKey{{gatewayUser, "FOREIGN", "a"}, {gatewayUser, "SHARED", "b"}}
	user := &interruptedUser{keys: want, index: []string{"FOREIGN"}}
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err == nil {
		err = dir.Write(keysFile, fmt.Appendf(nil, `{%q: "SHARED", %q: "b"}`, secretAccess, secretSecret))
	}
	if err != nil {
		t.Fatal(err)
	}
	p := plan{placement: &api.Placement{}}
	b := &gatewayDaemon{plan: p, Machine: user, issued: &issuedKeys{plan: p, Files: dir}}
	err = b.syncGatewayKeys(t.Context())
	if err != nil || !slices.Equal(user.keys, want) || !slices.Equal(user.index, []string{"FOREIGN", "SHARED"}) {
		t.Errorf("the user has %v, and the index %v: %v", user.keys, user.index, err)
	}
}
