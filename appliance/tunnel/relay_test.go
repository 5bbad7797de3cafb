package tunnel

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// pair returns the two ends of a TCP connection on the loopback.
func pair(t *testing.T) (near, far *net.TCPConn) {
	listener := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer listener.Close()
	near = must(net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr)))
	far = must(listener.AcceptTCP())
	t.Cleanup(func() {
		near.Close()
		far.Close()
	})
	return near, far
}

// site serves tunnels on one HTTP/2 connection, with Go's default windows.
type site struct {
	*httptest.Server
	t       *testing.T
	targets chan *net.TCPConn
}

func newSite(t *testing.T) *site {
	s := &site{t: t, targets: make(chan *net.TCPConn, 1)}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Serve(r.Context(), w, r, <-s.targets)
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close) // waits for each handler
	return s
}

type bodies struct {
	io.ReadCloser
	io.Writer
}

// open returns the two ends of a connection through the site, and a function that waits for the result of Join.
func (s *site) open() (client, server *net.TCPConn, result func() error) {
	client, local := pair(s.t)
	target, server := pair(s.t)
	s.targets <- target
	body, up := io.Pipe()
	response := must(s.Client().Post(s.URL, "", body))
	ended := make(chan error, 1)
	go func() { ended <- Join(s.t.Context(), bodies{response.Body, up}, local) }()
	result = sync.OnceValue(func() error { return <-ended })
	s.t.Cleanup(func() { result() })
	return client, server, result
}

// transfer sends many windows of data and closes that direction. The receiver must get all of it, and then its end.
func transfer(t *testing.T, from, to *net.TCPConn) {
	t.Helper()
	sent := make([]byte, 5*window*maxPayload+1)
	rand.Read(sent)
	go func() {
		from.Write(sent)
		from.CloseWrite()
	}()
	if got, err := io.ReadAll(to); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("received %d of %d bytes: %v", len(got), len(sent), err)
	}
}

func TestEachDirectionClosesByItself(t *testing.T) {
	s := newSite(t)
	client, server, result := s.open()
	transfer(t, client, server)
	transfer(t, server, client)
	if err := result(); err != nil {
		t.Error(err)
	}
	client, server, result = s.open()
	transfer(t, server, client)
	transfer(t, client, server)
	if err := result(); err != nil {
		t.Error(err)
	}
}

func TestResetIsPassedOn(t *testing.T) {
	s := newSite(t)
	for _, byServer := range []bool{true, false} {
		from, to, result := s.open()
		if byServer {
			from, to = to, from
		}
		from.SetLinger(0)
		from.Close()
		if _, err := io.ReadAll(to); !errors.Is(err, syscall.ECONNRESET) || result() == nil {
			t.Errorf("by the server: %t: the other end reads %v, and Join returns %v", byServer, err, result())
		}
	}
}

func TestLostLinkResetsBothEnds(t *testing.T) {
	s := newSite(t)
	client, server, result := s.open()
	s.CloseClientConnections()
	for _, end := range []*net.TCPConn{client, server} {
		if _, err := io.ReadAll(end); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("got %v, want a reset", err)
		}
	}
	if err := result(); !errors.Is(err, ErrReset) {
		t.Error(err)
	}
}

// TestStalledConnections fills both directions of connections with more than the window of the HTTP/2 connection.
func TestStalledConnections(t *testing.T) {
	s := newSite(t)
	var writers sync.WaitGroup
	var ends []*net.TCPConn
	for range 8 {
		client, server, _ := s.open()
		ends = append(ends, client, server)
	}
	for _, end := range ends {
		end.SetReadBuffer(4 << 10)
		end.SetWriteBuffer(4 << 10)
		writers.Go(func() {
			if n, err := io.CopyN(end, zeros{}, 64<<20); err == nil {
				t.Errorf("%d bytes were accepted, although nobody reads them", n)
			}
		})
	}
	for range 8 {
		client, server, _ := s.open()
		transfer(t, client, server)
		transfer(t, server, client)
	}
	s.CloseClientConnections()
	for _, end := range ends {
		end.Close()
	}
	writers.Wait()
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// scripted is a stream with fixed content, or a connection that is silent until it is closed.
type scripted struct {
	io.Reader
	close   func() error
	written bytes.Buffer
}

func (s *scripted) Write(p []byte) (int, error) { return s.written.Write(p) }
func (s *scripted) Close() error                { return s.close() }
func (s *scripted) CloseWrite() error           { return nil }

// replay passes frames to a relay, and returns the data that it has delivered.
func replay(frames []byte) ([]byte, error) {
	silent, _ := io.Pipe()
	conn := &scripted{Reader: silent, close: silent.Close}
	stream := &scripted{Reader: bytes.NewReader(frames), close: func() error { return nil }}
	err := Join(context.Background(), stream, conn)
	return conn.written.Bytes(), err
}

func TestViolations(t *testing.T) {
	for name, frames := range map[string]string{
		"an unknown type":      "\x03\x00\x00",
		"empty data":           "\x00\x00\x00",
		"too much data":        "\x00\x40\x01",
		"an end with data":     "\x01\x00\x01x",
		"an ack of nothing":    "\x02\x00\x00",
		"data after their end": "\x01\x00\x00\x00\x00\x01x",
	} {
		if _, err := replay([]byte(frames)); !errors.Is(err, errProtocol) {
			t.Errorf("%s: %v", name, err)
		}
	}
	flood := bytes.NewReader(bytes.Repeat([]byte("\x00\x00\x01x"), 2*window))
	if err := newRelay(&scripted{Reader: flood}, nil).receive(); !errors.Is(err, errProtocol) {
		t.Errorf("more frames than the window: %v", err)
	}
}

// FuzzFrames checks that a relay ends with its stream, and never takes that for a complete connection.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x00\x00\x02hi\x01\x00\x00"))
	f.Add([]byte("\x00\x00\x09cut"))
	f.Fuzz(func(t *testing.T, frames []byte) {
		if data, err := replay(frames); err == nil || len(data) > len(frames) {
			t.Errorf("delivered %d bytes: %v", len(data), err)
		}
	})
}
