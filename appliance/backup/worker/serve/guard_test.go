package serve

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/backup/worker"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// TestTargetsAreGuarded also shows that kopia still takes its dialer from the default transport.
func TestTargetsAreGuarded(t *testing.T) {
	original := http.DefaultTransport
	http.DefaultTransport = original.(*http.Transport).Clone()
	defer func() { http.DefaultTransport = original }()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	address := listener.Addr().String()
	for _, target := range []*spec.BackupTarget{
		{S3: &spec.S3Bucket{Endpoint: "http://" + address, Bucket: "bucket", AccessKey: "a", Password: "b"}},
		{SMB: &spec.SMBShare{Server: address, Share: "share", Username: "a", Password: "b"}},
	} {
		config, _ := json.Marshal(worker.Config{Target: target, Password: "c", ReadOnly: true, Wait: true})
		request, _ := json.Marshal(worker.Request{List: true})
		open, end := io.Pipe()
		responses, out := io.Pipe()
		ended := make(chan error)
		in := io.MultiReader(bytes.NewReader(append(config, request...)), open)
		go func() { ended <- Serve(t.Context(), egress.Guard{}, in, out) }()
		var response json.RawMessage
		if err := json.NewDecoder(responses).Decode(&response); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(response), egress.ErrForbidden.Error()) {
			t.Errorf("%s: got %s", target, response)
		}
		end.Close()
		responses.Close()
		<-ended
	}
}
