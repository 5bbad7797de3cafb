package uplink

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/coder/websocket"
)

// TestProxy checks that both kinds pass a WebSocket, which carries the link to a hub.
func TestProxy(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if socket, err := websocket.Accept(w, r, nil); err == nil {
			kind, text, _ := socket.Read(t.Context())
			socket.Write(t.Context(), kind, text)
			socket.CloseNow()
		}
	}))
	defer server.Close()
	for _, proxy := range []Proxy{Tunnel, Inspect} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go proxy.Serve(listener, slog.New(slog.DiscardHandler))
		socket, _, err := websocket.Dial(t.Context(), server.URL, &websocket.DialOptions{HTTPClient: &http.Client{
			Transport: &http.Transport{
				Proxy:           http.ProxyURL(&url.URL{Scheme: "http", Host: listener.Addr().String()}),
				TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			},
		}})
		if err != nil {
			t.Fatalf("%s: %v", proxy, err)
		}
		defer socket.CloseNow()
		socket.Write(t.Context(), websocket.MessageBinary, []byte("hello"))
		if _, text, err := socket.Read(t.Context()); string(text) != "hello" {
			t.Errorf("%s: got %q, %v", proxy, text, err)
		}
	}
}
