package tlsproxy

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// TestFront leads requests to a socket, says who called whatever the caller says, and answers itself where nobody
// listens.
func TestFront(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "api.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	service := &httptest.Server{Listener: listener,
		Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			io.WriteString(w, strings.Join([]string{r.Host, r.URL.Path, r.Header.Get("X-Forwarded-Proto"),
				r.Header.Get("X-Forwarded-For"), string(body)}, " "))
		})}}
	service.Start()
	var log strings.Builder
	f := &Front{Log: slog.New(slog.NewTextHandler(&log, nil))}
	front := httptest.NewTLSServer(f.proxy(Route{Socket: socket}))
	defer front.Close()
	pool := x509.NewCertPool()
	pool.AddCert(front.Certificate())
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}}}
	ask := func() (int, string) {
		request, err := http.NewRequest(http.MethodPost, front.URL+"/v3/x", strings.NewReader("hello"))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("X-Forwarded-For", "6.6.6.6")
		answer, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode, string(text)
	}
	want := strings.TrimPrefix(front.URL, "https://") + " /v3/x https 127.0.0.1 hello"
	if status, text := ask(); status != http.StatusOK || text != want {
		t.Errorf("got %d %q, want %q", status, text, want)
	}
	service.Close()
	if status, _ := ask(); status != http.StatusServiceUnavailable {
		t.Errorf("without the service: %d", status)
	}
	ask()
	front.Close()
	if strings.Count(log.String(), "not responding") != 1 {
		t.Errorf("want one warning for two failed requests, got:\n%s", &log)
	}
}

func TestReadOnlyFront(t *testing.T) {
	h := &deployment.Part{Root: t.TempDir()}
	f := &Front{ReadOnly: filepath.Join(h.Root, deployment.ReadOnlyFlag)}
	passes := func(request string) bool {
		words := strings.Fields(request)
		port, _ := strconv.Atoi(words[0])
		r := httptest.NewRequest(words[1], words[2], nil)
		w := httptest.NewRecorder()
		r.Header.Set("User-Agent", words[3]+" gophercloud")
		f.guard(Route{Port: port}, http.NotFoundHandler()).ServeHTTP(w, r)
		return w.Code == http.StatusNotFound
	}
	if !passes("8774 POST /v2.1/servers client") {
		t.Error("a change is refused without a migration")
	}
	openstacktest.WriteFile(t, h.Root, deployment.ReadOnlyFlag, "")
	for request, want := range map[string]bool{
		"8774 POST /v2.1/servers client": false, "8774 GET /v2.1/servers client": true,
		"5000 POST /v3/auth/tokens client": true, "5000 DELETE /v3/users/a client": false,
		"8774 POST /v2.1/flavors roost": true, "8774 POST /v2.1/servers/a/action roost": false,
		"443 POST /auth/login/ browser": true,
	} {
		if passes(request) != want {
			t.Errorf("%s passes: %v", request, !want)
		}
	}
}
