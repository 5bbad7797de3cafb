package forward

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/tunnel"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// cloud is a site whose port 5000 returns what it receives. It denies port 1, and refuses all others.
type cloud struct{ *httptest.Server }

type bodies struct {
	io.ReadCloser
	io.Writer
}

type echo struct {
	*io.PipeReader
	w *io.PipeWriter
}

func (e echo) Write(p []byte) (int, error) { return e.w.Write(p) }
func (e echo) CloseWrite() error           { return e.w.Close() }

func newCloud(t *testing.T) cloud {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		out, in := io.Pipe()
		tunnel.Serve(r.Context(), w, r, echo{out, in})
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	return cloud{server}
}

func (c cloud) Open(_ context.Context, target tunnel.Target) (io.ReadWriteCloser, error) {
	switch target {
	case tunnel.Target{Kind: tunnel.OpenStack, Port: 5000}:
		body, up := io.Pipe()
		return bodies{must(c.Client().Post(c.URL, "", body)).Body, up}, nil
	case tunnel.Target{Kind: tunnel.OpenStack, Port: 1}:
		return nil, api.Denied.Errorf("no longer an operator")
	}
	return nil, api.Invalid.Errorf("no API at %s", target)
}

// exchange sends a text, closes that direction, and returns the response.
func exchange(address net.Addr, text string) string {
	conn := must(net.DialTCP("tcp", nil, address.(*net.TCPAddr)))
	defer conn.Close()
	io.WriteString(conn, text)
	conn.CloseWrite()
	response, _ := io.ReadAll(conn) // the callers check it
	return string(response)
}

func TestProxy(t *testing.T) {
	listener := must(Listen(0))
	var warnings bytes.Buffer
	ended := make(chan error)
	handler := Proxy(newCloud(t), "192.0.2.1:5000")
	go func() { ended <- Serve(t.Context(), listener, &warnings, handler) }()
	connect := func(to string) string { return fmt.Sprintf("CONNECT %s HTTP/1.0\r\n\r\n", to) }
	long := strings.Repeat("x", 3*maxRequest)
	for _, test := range [][3]string{
		{connect("192.0.2.1:5000") + long, "HTTP/1.1 200 ", "\r\n\r\n" + long},
		{connect("192.0.2.2:5000"), "HTTP/1.1 403 ", "reaches only OpenStack at 192.0.2.1"},
		{connect("192.0.2.1:0"), "HTTP/1.1 403 ", "want a port"},
		{connect("192.0.2.1:22"), "HTTP/1.1 502 ", "no API at openstack:22"},
		{"GET http://192.0.2.1:5000/ HTTP/1.0\r\n\r\n", "HTTP/1.1 403 ", "set https_proxy"},
		{connect("192.0.2.1:1"), "HTTP/1.1 502 ", "no longer an operator"},
	} {
		got := exchange(listener.Addr(), test[0])
		if !strings.HasPrefix(got, test[1]) || !strings.Contains(got, test[2]) {
			t.Errorf("%.50q: got %.300q", test[0], got)
		}
	}
	if err := <-ended; !api.Denied.In(err) || !strings.Contains(warnings.String(), "warning: no API at openstack:22") {
		t.Errorf("it ends with %v, after the warnings %q", err, &warnings)
	}
}

func TestEqualFailuresAreReportedOnce(t *testing.T) {
	var warnings bytes.Buffer
	r := &reporter{to: &warnings}
	for _, err := range []error{io.EOF, io.EOF, io.ErrShortWrite, nil, io.ErrShortWrite} {
		r.report(err)
	}
	if want := "warning: EOF\nwarning: short write\nwarning: short write\n"; warnings.String() != want {
		t.Errorf("got %q", &warnings)
	}
}
